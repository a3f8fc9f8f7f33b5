# Kubespray, hardened for the CIS benchmark. After kubernetes-sigs/kubespray: docs/operations/hardening.md, and
# what the templates kubeadm-config.v1beta4.yaml.j2 and kubelet-config.v1beta1.yaml.j2 make of it.
daemonSets: [calico-node, kube-proxy]
cluster:
  clusterName: cluster.local
  certificatesDir: /etc/kubernetes/ssl
  networking: {podSubnet: 10.233.64.0/18, serviceSubnet: 10.233.0.0/18}
  apiServer:
    extraArgs:
      admission-control-config-file: /etc/kubernetes/admission-controls.yaml
      audit-log-maxage: "30"
      audit-log-maxbackup: "10"
      audit-log-maxsize: "100"
      audit-log-path: /var/log/kube-apiserver-log.json
      audit-policy-file: /etc/kubernetes/audit-policy/apiserver-audit-policy.yaml
      authorization-mode: Node,RBAC
      enable-admission-plugins: EventRateLimit,AlwaysPullImages,ServiceAccount,NamespaceLifecycle,NodeRestriction,LimitRanger,ResourceQuota,MutatingAdmissionWebhook,ValidatingAdmissionWebhook,PodNodeSelector,PodSecurity
      encryption-provider-config: /etc/kubernetes/ssl/secrets_encryption.yaml
      kubelet-certificate-authority: /etc/kubernetes/ssl/ca.crt
      profiling: "False"
      request-timeout: 120s
      service-account-lookup: "True"
      tls-cipher-suites: &ciphers TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305
      tls-min-version: VersionTLS12
    extraVolumes:
    - {name: audit-policy, hostPath: /etc/kubernetes/audit-policy, mountPath: /etc/kubernetes/audit-policy}
    - {name: audit-logs, hostPath: /var/log/kubernetes/audit, mountPath: /var/log}
    - {name: admission-control-configs, hostPath: /etc/kubernetes/admission-controls, mountPath: /etc/kubernetes, pathType: DirectoryOrCreate}
  controllerManager:
    extraArgs:
      bind-address: 127.0.0.1
      feature-gates: RotateKubeletServerCertificate=true
      terminated-pod-gc-threshold: "50"
      tls-cipher-suites: *ciphers
      tls-min-version: VersionTLS12
  scheduler:
    extraArgs: {bind-address: 127.0.0.1, tls-cipher-suites: *ciphers, tls-min-version: VersionTLS12}
proxy:
  mode: ipvs
  ipvs: {scheduler: rr}
kubeletEdits:
  eventRecordQPS: 1
  featureGates: {RotateKubeletServerCertificate: true}
  protectKernelDefaults: true
  seccompDefault: true
  serverTLSBootstrap: true
  streamingConnectionIdleTimeout: 5m0s
  tlsCipherSuites: [TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256]
  tlsMinVersion: VersionTLS12
