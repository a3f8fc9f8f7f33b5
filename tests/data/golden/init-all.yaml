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
  name: all-control-plane-1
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
    value: 172.28.7.11
  - name: max-pods
    value: '40'
  taints:
  - key: node-role.kubernetes.io/control-plane
    effect: NoSchedule
patches:
  directory: /etc/kubernetes/patches
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
clusterName: all
kubernetesVersion: VERSION
encryptionAlgorithm: ECDSA-P256
controlPlaneEndpoint: 172.28.7.2:6443
networking:
  podSubnet: 10.32.0.0/16
  serviceSubnet: 10.33.0.0/20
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
  extraArgs:
  - name: feature-gates
    value: InPlacePodVerticalScaling=true,SomethingOld=false
  - name: audit-log-path
    value: /var/log/audit.log
  - name: v
    value: '4'
controllerManager:
  extraArgs:
  - name: cert-dir
    value: /etc/kubernetes/serving
  - name: kube-api-burst
    value: '200'
  - name: feature-gates
    value: InPlacePodVerticalScaling=true,SomethingOld=false
  - name: node-monitor-grace-period
    value: 16s
  extraVolumes:
  - name: serving
    hostPath: /etc/kubernetes/serving
    mountPath: /etc/kubernetes/serving
    pathType: DirectoryOrCreate
scheduler:
  extraArgs:
  - name: cert-dir
    value: /etc/kubernetes/serving
  - name: feature-gates
    value: InPlacePodVerticalScaling=true,SomethingOld=false
  - name: v
    value: '2'
  extraVolumes:
  - name: serving
    hostPath: /etc/kubernetes/serving
    mountPath: /etc/kubernetes/serving
    pathType: DirectoryOrCreate
etcd:
  local:
    dataDir: /var/lib/etcd
    extraArgs:
    - name: heartbeat-interval
      value: '200'
dns: {}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: systemd
failCgroupV1: false
failSwapOn: false
resolvConf: /etc/kubedrill/resolv.conf
evictionHard:
  imagefs.available: 0%
  nodefs.available: 0%
  nodefs.inodesFree: 0%
imageGCHighThresholdPercent: 100
featureGates:
  InPlacePodVerticalScaling: true
  SomethingOld: false
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: nftables
clusterCIDR: 10.32.0.0/16
conntrack:
  maxPerCore: 7
featureGates:
  InPlacePodVerticalScaling: true
  SomethingOld: false
metricsBindAddress: 0.0.0.0:10249
