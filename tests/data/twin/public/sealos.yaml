# One person's dual-stack cluster of sealos, which lists each volume twice. After the Clusterfile in
# mogody/mogody.github.io: source/_posts/hello-world.md.
daemonSets: [calico-node, kube-proxy]
cluster:
  controlPlaneEndpoint: apiserver.example.com:6443
  networking: {podSubnet: "100.64.0.0/10,fd00:db8::1:0/112", serviceSubnet: "10.96.0.0/22,fd00:db8::1000/116"}
  apiServer:
    extraArgs:
      audit-log-format: json
      audit-log-maxage: "7"
      audit-log-path: /var/log/kubernetes/audit.log
      audit-policy-file: /etc/kubernetes/audit-policy.yml
      enable-aggregator-routing: "true"
      feature-gates: ""
      service-cluster-ip-range: 10.96.0.0/22,fd00:db8::1000/116
    extraVolumes:
    - &audit {name: audit, hostPath: /etc/kubernetes, mountPath: /etc/kubernetes, pathType: DirectoryOrCreate}
    - &log {name: audit-log, hostPath: /var/log/kubernetes, mountPath: /var/log/kubernetes, pathType: DirectoryOrCreate}
    - &time {name: localtime, hostPath: /etc/localtime, mountPath: /etc/localtime, pathType: File, readOnly: true}
    - *audit
    - *log
    - *time
  controllerManager:
    extraArgs:
      bind-address: 0.0.0.0
      cluster-signing-duration: 876000h
      feature-gates: ""
      node-cidr-mask-size-ipv4: "24"
      node-cidr-mask-size-ipv6: "120"
    extraVolumes: [*time, *time]
  scheduler:
    extraArgs: {bind-address: 0.0.0.0, feature-gates: ""}
    extraVolumes: [*time, *time]
  etcd:
    local:
      extraArgs: {listen-metrics-urls: "http://0.0.0.0:2381"}
kubelet:
  eventBurst: 10
  eventRecordQPS: 5
  healthzBindAddress: 0.0.0.0
  kubeAPIBurst: 10
  kubeAPIQPS: 5
  memoryThrottlingFactor: 0.8
  nodeStatusReportFrequency: 10s
proxy:
  mode: ipvs
  ipvs: {excludeCIDRs: [10.103.97.2/32], syncPeriod: 30s}
  iptables: {masqueradeBit: 14, minSyncPeriod: 1s, syncPeriod: 30s}
  conntrack: {maxPerCore: 32768, min: 131072}
  healthzBindAddress: 0.0.0.0:10256
  metricsBindAddress: 0.0.0.0:10249
