# KubeOne with Cilium in place of kube-proxy, whose API server verifies the kubelets. After kubermatic/kubeone:
# pkg/templates/kubeadm/v1beta4/kubeadm.go and pkg/templates/kubernetesconfigs/kubelet.go.
daemonSets: [cilium, node-local-dns]
cluster:
  clusterName: shop
  certificateValidityPeriod: 17520h0m0s
  controlPlaneEndpoint: api.example.com:6443
  networking: {podSubnet: 10.244.0.0/16, serviceSubnet: 10.96.0.0/12}
  proxy: {disabled: true}
  apiServer:
    extraArgs:
      admission-control-config-file: /etc/kubernetes/admission/admission-config.yaml
      enable-admission-plugins: NodeRestriction,PodNodeSelector
      encryption-provider-config: /etc/kubernetes/encryption-providers/custom-encryption-providers.yaml
      endpoint-reconciler-type: lease
      kubelet-certificate-authority: /etc/kubernetes/pki/ca.crt
      profiling: "false"
      request-timeout: 1m
      service-node-port-range: 30000-32767
    extraVolumes:
    - {name: admission-conf, hostPath: /etc/kubernetes/admission, mountPath: /etc/kubernetes/admission, pathType: DirectoryOrCreate, readOnly: true}
    - {name: encryption-providers-conf, hostPath: /etc/kubernetes/encryption-providers, mountPath: /etc/kubernetes/encryption-providers, pathType: DirectoryOrCreate, readOnly: true}
    - {name: kms-endpoint, hostPath: /run/kms/kms.sock, mountPath: /run/kms/kms.sock, pathType: Socket}
  controllerManager:
    extraArgs: {flex-volume-plugin-dir: /var/lib/kubelet/volumeplugins, profiling: "false", terminated-pod-gc-threshold: "1000"}
  scheduler:
    extraArgs: {profiling: "false"}
  etcd:
    local:
      extraArgs:
        auto-compaction-mode: periodic
        auto-compaction-retention: 8h0m0s
        experimental-compact-hash-check-enabled: "true"
        experimental-corrupt-check-time: 240m
        quota-backend-bytes: "4294967296"
      extraEnvs:
      - {name: ETCDCTL_CACERT, value: /etc/etcd/pki/ca/ca.crt}
kubelet:
  clusterDNS: [169.254.20.10]
  containerLogMaxSize: 100Mi
  evictionHard: {memory.available: 100Mi, nodefs.available: 5%}
  kubeReserved: {cpu: 200m, memory: 200Mi}
  serverTLSBootstrap: true
  systemReserved: {cpu: 200m, memory: 200Mi}
proxy: null
