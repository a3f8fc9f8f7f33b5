apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery:
  file:
    kubeConfigPath: /etc/kubernetes/discovery.conf
  tlsBootstrapToken: abcdef.0123456789abcdef
nodeRegistration:
  name: lab-control-plane-2
  criSocket: unix:///var/run/containerd/containerd.sock
  imagePullPolicy: Never
  ignorePreflightErrors:
  - SystemVerification
  - Swap
  - NumCPU
  - Mem
  - FileContent--proc-sys-net-bridge-bridge-nf-call-iptables
  kubeletExtraArgs:
  - name: node-ip
    value: 172.28.7.12
  taints:
  - key: node-role.kubernetes.io/control-plane
    effect: NoSchedule
controlPlane:
  localAPIEndpoint:
    advertiseAddress: 172.28.7.12
    bindPort: 6443
  certificateKey: c0ffeec0ffeec0ffeec0ffeec0ffeec0ffeec0ffeec0ffeec0ffeec0ffeebeef
patches:
  directory: /etc/kubernetes/patches
