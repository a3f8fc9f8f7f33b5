apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery:
  file:
    kubeConfigPath: /etc/kubernetes/discovery.conf
  tlsBootstrapToken: abcdef.0123456789abcdef
nodeRegistration:
  name: all-worker-2
  criSocket: unix:///var/run/containerd/containerd.sock
  imagePullPolicy: IfNotPresent
  ignorePreflightErrors:
  - SystemVerification
  - Swap
  - NumCPU
  - Mem
  - FileContent--proc-sys-net-bridge-bridge-nf-call-iptables
  kubeletExtraArgs:
  - name: node-ip
    value: 172.28.7.102
  - name: max-pods
    value: '40'
  - name: node-labels
    value: disk=ssd,zone=b
  taints:
  - key: only
    value: batch
    effect: NoSchedule
  - key: slow
    effect: PreferNoSchedule
  - key: empty
    value: ''
    effect: NoExecute
