apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
bootstrapTokens:
- token: abcdef.0123456789abcdef
  ttl: 1h0m0s
  usages:
  - signing
  - authentication
certificateKey: c0ffeec0ffeec0ffeec0ffeec0ffeec0ffeec0ffeec0ffeec0ffeec0ffeebeef
localAPIEndpoint:
  advertiseAddress: 172.28.7.11
  bindPort: 6443
nodeRegistration:
  name: lab-control-plane-1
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
    value: 172.28.7.11
  taints:
  - key: node-role.kubernetes.io/control-plane
    effect: NoSchedule
patches:
  directory: /etc/kubernetes/patches
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
clusterName: lab
kubernetesVersion: VERSION
encryptionAlgorithm: ECDSA-P256
controlPlaneEndpoint: 172.28.7.2:6443
networking:
  podSubnet: 10.244.0.0/16
  serviceSubnet: 10.96.0.0/16
  dnsDomain: cluster.local
apiServer:
  certSANs:
  - 127.0.0.1
  - 172.28.7.11
  - 172.28.7.12
  - 172.28.7.13
  - 172.28.7.2
  - 172.28.7.40
  - localhost
  extraArgs: []
controllerManager:
  extraArgs:
  - name: cert-dir
    value: /etc/kubernetes/serving
  - name: kube-api-burst
    value: '200'
  extraVolumes:
  - name: serving
    hostPath: /etc/kubernetes/serving
    mountPath: /etc/kubernetes/serving
    pathType: DirectoryOrCreate
scheduler:
  extraArgs:
  - name: cert-dir
    value: /etc/kubernetes/serving
  extraVolumes:
  - name: serving
    hostPath: /etc/kubernetes/serving
    mountPath: /etc/kubernetes/serving
    pathType: DirectoryOrCreate
etcd:
  local:
    dataDir: /var/lib/etcd
    imageTag: 3.7.3
    extraArgs: []
dns:
  imageTag: v1.15.0
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
resolvConf: /etc/kubedrill/resolv.conf
evictionHard:
  imagefs.available: 0%
  nodefs.available: 0%
  nodefs.inodesFree: 0%
imageGCHighThresholdPercent: 100
featureGates: {}
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: iptables
clusterCIDR: 10.244.0.0/16
conntrack:
  maxPerCore: 0
featureGates: {}
