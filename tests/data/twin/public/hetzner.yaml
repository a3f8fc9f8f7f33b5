# Cluster API on Hetzner, which spells out kubeadm's own files. After syself/cluster-api-provider-hetzner:
# templates/cluster-templates/bases/hcloud-kcp-ubuntu.yaml.
daemonSets: [cilium, kube-proxy]
cluster:
  controlPlaneEndpoint: 203.0.113.7:443
  networking: {podSubnet: 10.244.0.0/16, serviceSubnet: 10.96.0.0/12}
  apiServer:
    extraArgs:
      authorization-mode: Node,RBAC
      client-ca-file: /etc/kubernetes/pki/ca.crt
      cloud-provider: external
      default-not-ready-toleration-seconds: "45"
      default-unreachable-toleration-seconds: "45"
      enable-aggregator-routing: "true"
      etcd-cafile: /etc/kubernetes/pki/etcd/ca.crt
      etcd-certfile: /etc/kubernetes/pki/etcd/server.crt
      etcd-keyfile: /etc/kubernetes/pki/etcd/server.key
      kubelet-client-certificate: /etc/kubernetes/pki/apiserver-kubelet-client.crt
      kubelet-client-key: /etc/kubernetes/pki/apiserver-kubelet-client.key
      kubelet-preferred-address-types: ExternalIP,Hostname,InternalDNS,ExternalDNS
      profiling: "false"
      proxy-client-cert-file: /etc/kubernetes/pki/front-proxy-client.crt
      proxy-client-key-file: /etc/kubernetes/pki/front-proxy-client.key
      requestheader-allowed-names: front-proxy-client
      requestheader-client-ca-file: /etc/kubernetes/pki/front-proxy-ca.crt
      service-account-key-file: /etc/kubernetes/pki/sa.pub
      service-account-lookup: "true"
      tls-cert-file: /etc/kubernetes/pki/apiserver.crt
      tls-cipher-suites: &ciphers TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_RSA_WITH_AES_256_GCM_SHA384
      tls-private-key-file: /etc/kubernetes/pki/apiserver.key
  controllerManager:
    extraArgs:
      allocate-node-cidrs: "true"
      authentication-kubeconfig: /etc/kubernetes/controller-manager.conf
      authorization-kubeconfig: /etc/kubernetes/controller-manager.conf
      bind-address: 0.0.0.0
      cloud-provider: external
      cluster-signing-cert-file: /etc/kubernetes/pki/ca.crt
      cluster-signing-duration: 6h0m0s
      cluster-signing-key-file: /etc/kubernetes/pki/ca.key
      kubeconfig: /etc/kubernetes/controller-manager.conf
      root-ca-file: /etc/kubernetes/pki/ca.crt
      secure-port: "10257"
      service-account-private-key-file: /etc/kubernetes/pki/sa.key
      terminated-pod-gc-threshold: "10"
  scheduler:
    extraArgs: {bind-address: 0.0.0.0, kubeconfig: /etc/kubernetes/scheduler.conf, secure-port: "10259"}
  etcd:
    local:
      extraArgs:
        auto-tls: "false"
        cert-file: /etc/kubernetes/pki/etcd/server.crt
        cipher-suites: *ciphers
        client-cert-auth: "true"
        key-file: /etc/kubernetes/pki/etcd/server.key
        peer-auto-tls: "false"
        trusted-ca-file: /etc/kubernetes/pki/etcd/ca.crt
# These are flags of the kubelet, which the API shows as fields.
kubeletEdits:
  eventRecordQPS: 5
  maxPods: 120
  providerID: hcloud://1
  resolvConf: /etc/kubernetes/resolv.conf
  serverTLSBootstrap: true
  tlsCipherSuites: [TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256]
