apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery:
  file:
    kubeConfigPath: /etc/kubernetes/discovery.conf
  tlsBootstrapToken: abcdef.0123456789abcdef
nodeRegistration:
  name: lab-worker-2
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
    value: 172.28.7.102
