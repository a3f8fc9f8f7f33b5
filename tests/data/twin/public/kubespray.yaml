# Kubespray with its defaults, etcd on the hosts, and a stub zone. After kubernetes-sigs/kubespray: the templates
# kubeadm-config.v1beta4.yaml.j2, kubelet-config.v1beta1.yaml.j2 and coredns-config.yml.j2.
daemonSets: [calico-node, kube-proxy, nodelocaldns]
cluster:
  clusterName: cluster.local
  certificatesDir: /etc/kubernetes/ssl
  controlPlaneEndpoint: 192.0.2.11:6443
  networking: {podSubnet: 10.233.64.0/18, serviceSubnet: 10.233.0.0/18}
  etcd:
    external:
      endpoints: ["https://192.0.2.11:2379"]
      caFile: /etc/ssl/etcd/ssl/ca.pem
      certFile: /etc/ssl/etcd/ssl/node-a.pem
      keyFile: /etc/ssl/etcd/ssl/node-a-key.pem
  apiServer:
    certSANs: [lb.example.com, 192.0.2.11]
    extraArgs:
      allow-privileged: "true"
      anonymous-auth: "True"
      apiserver-count: "1"
      authorization-mode: Node,RBAC
      bind-address: 0.0.0.0
      default-not-ready-toleration-seconds: "300"
      default-unreachable-toleration-seconds: "300"
      enable-aggregator-routing: "False"
      endpoint-reconciler-type: lease
      event-ttl: 1h0m0s
      kubelet-preferred-address-types: InternalDNS,InternalIP,Hostname,ExternalDNS,ExternalIP
      profiling: "False"
      request-timeout: 1m0s
      service-cluster-ip-range: 10.233.0.0/18
      service-node-port-range: 30000-32767
      storage-backend: etcd3
    extraVolumes:
    - {name: usr-share-ca-certificates, hostPath: /usr/share/ca-certificates, mountPath: /usr/share/ca-certificates, readOnly: true}
  controllerManager:
    extraArgs:
      allocate-node-cidrs: "false"
      bind-address: 0.0.0.0
      cluster-cidr: 10.233.64.0/18
      configure-cloud-routes: "false"
      leader-elect-lease-duration: 15s
      leader-elect-renew-deadline: 10s
      node-monitor-grace-period: 40s
      node-monitor-period: 5s
      profiling: "False"
      service-cluster-ip-range: 10.233.0.0/18
      terminated-pod-gc-threshold: "12500"
  scheduler:
    extraArgs: {bind-address: 0.0.0.0, config: /etc/kubernetes/kubescheduler-config.yaml, profiling: "False"}
    extraVolumes:
    - {name: kubescheduler-config, hostPath: /etc/kubernetes/kubescheduler-config.yaml, mountPath: /etc/kubernetes/kubescheduler-config.yaml, readOnly: true}
proxy:
  mode: ipvs
  ipvs: {scheduler: rr, syncPeriod: 30s}
  iptables: {masqueradeBit: 14, syncPeriod: 30s}
  clientConnection: {burst: 10, qps: 5, contentType: application/vnd.kubernetes.protobuf}
  configSyncPeriod: 15m0s
  conntrack: {maxPerCore: 32768, min: 131072}
  healthzBindAddress: 0.0.0.0:10256
  metricsBindAddress: 127.0.0.1:10249
  hostnameOverride: a
  oomScoreAdj: -999
# Kubespray gives the kubelet a file of its own, so none of these fields is in the ConfigMap.
kubeletEdits:
  address: 192.0.2.11
  clusterDNS: [169.254.25.10]
  kubeletCgroups: /system.slice/kubelet.service
  kubeReserved: {cpu: 100m, memory: 256Mi}
  systemReserved: {cpu: 500m, memory: 512Mi}
  maxParallelImagePulls: 1
  protectKernelDefaults: true
  shutdownGracePeriod: 1m0s
  shutdownGracePeriodCriticalPods: 20s
corefile: |
  corp.example.com:53 {
      log
      errors {
      }
      forward . 192.0.2.53
      cache 5
  }
  .:53 {
      errors {
      }
      health {
          lameduck 5s
      }
      ready
      kubernetes cluster.local in-addr.arpa ip6.arpa {
        pods insecure
        fallthrough in-addr.arpa ip6.arpa
      }
      prometheus :9153
      forward . 192.0.2.53 192.0.2.54 {
        prefer_udp
        max_concurrent 1000
      }
      cache 30
      loop
      reload
      loadbalance
  }
