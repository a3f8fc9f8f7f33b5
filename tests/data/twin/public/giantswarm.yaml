# Giant Swarm's chart for Cluster API, with an issuer of its own and a patch of the kubelet. After giantswarm/cluster:
# _helpers_clusterconfiguration_apiserver.tpl and files/etc/kubernetes/patches/kubeletconfiguration.yaml.
daemonSets: [cilium]
cluster:
  controlPlaneEndpoint: api.shop.example.com:443
  networking: {podSubnet: 100.64.0.0/12, serviceSubnet: 172.31.0.0/16}
  apiServer:
    extraArgs:
      api-audiences: sts.example.com
      audit-log-maxage: "30"
      audit-log-path: /var/log/apiserver/audit.log
      audit-policy-file: /etc/kubernetes/policies/audit-policy.yaml
      cloud-provider: external
      enable-admission-plugins: DefaultStorageClass,DefaultTolerationSeconds,LimitRanger,MutatingAdmissionWebhook,NamespaceLifecycle,PersistentVolumeClaimResize,Priority,ResourceQuota,ServiceAccount,ValidatingAdmissionWebhook
      enable-priority-and-fairness: "true"
      encryption-provider-config: /etc/kubernetes/encryption/config.yaml
      etcd-prefix: shop.example.com
      kubelet-preferred-address-types: InternalIP
      max-mutating-requests-inflight: "200"
      max-requests-inflight: "400"
      oidc-ca-file: /etc/ssl/certs/oidc.pem
      oidc-client-id: dex-k8s-authenticator
      oidc-groups-claim: groups
      oidc-issuer-url: https://dex.example.com
      oidc-username-claim: email
      runtime-config: api/all=true
      service-account-issuer: https://irsa.shop.example.com
      service-account-lookup: "true"
      service-cluster-ip-range: 172.31.0.0/16
      tls-cipher-suites: TLS_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
    extraVolumes:
    - {name: auditlog, hostPath: /var/log/apiserver, mountPath: /var/log/apiserver, pathType: DirectoryOrCreate}
    - {name: policies, hostPath: /etc/kubernetes/policies, mountPath: /etc/kubernetes/policies, pathType: DirectoryOrCreate}
    - {name: encryption, hostPath: /etc/kubernetes/encryption, mountPath: /etc/kubernetes/encryption, pathType: DirectoryOrCreate}
proxy: null
kubeletEdits:
  allowedUnsafeSysctls: [net.*]
  evictionHard: {imagefs.available: 15%, memory.available: 200Mi}
  evictionMaxPodGracePeriod: 60
  evictionSoft: {memory.available: 500Mi}
  evictionSoftGracePeriod: {memory.available: 5s}
  healthzBindAddress: 0.0.0.0
  kernelMemcgNotification: true
  kubeReserved: {cpu: 350m, memory: 1280Mi}
  kubeReservedCgroup: /kubereserved.slice
  protectKernelDefaults: true
  serializeImagePulls: false
  shutdownGracePeriod: 5m0s
  shutdownGracePeriodCriticalPods: 1m0s
  streamingConnectionIdleTimeout: 1h0m0s
  systemReserved: {cpu: 250m, memory: 384Mi}
  systemReservedCgroup: /system.slice
