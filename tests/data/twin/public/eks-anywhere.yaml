# EKS Anywhere on Bottlerocket, where kubeadm's files are in /var/lib/kubeadm, with login through IAM.
# After aws/eks-anywhere: pkg/providers/vsphere/config/template-cp.yaml. The template leaves the cipher suite and the
# webhook's flag to variables; these two values are assumed.
daemonSets: [cilium, kube-proxy]
cluster:
  certificatesDir: /var/lib/kubeadm/pki
  controlPlaneEndpoint: 198.51.100.10:6443
  imageRepository: registry.example.com/eks-distro/kubernetes
  networking: {podSubnet: 192.168.0.0/16, serviceSubnet: 10.96.0.0/12}
  apiServer:
    extraArgs:
      audit-log-maxage: "30"
      audit-log-maxbackup: "10"
      audit-log-maxsize: "512"
      audit-log-path: /var/log/kubernetes/api-audit.log
      audit-policy-file: /etc/kubernetes/audit-policy.yaml
      authentication-token-webhook-config-file: /etc/kubernetes/aws-iam-authenticator/kubeconfig.yaml
      cloud-provider: external
      profiling: "false"
      tls-cipher-suites: &cipher TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
    extraVolumes:
    - {name: audit-policy, hostPath: /var/lib/kubeadm/audit-policy.yaml, mountPath: /etc/kubernetes/audit-policy.yaml, pathType: File, readOnly: true}
    - {name: audit-log-dir, hostPath: /var/log/kubernetes, mountPath: /var/log/kubernetes, pathType: DirectoryOrCreate}
    - {name: authconfig, hostPath: /var/lib/kubeadm/aws-iam-authenticator/, mountPath: /etc/kubernetes/aws-iam-authenticator/}
    - {name: awsiamcert, hostPath: /var/lib/kubeadm/aws-iam-authenticator/pki/, mountPath: /var/aws-iam-authenticator/}
  controllerManager:
    extraArgs: {cloud-provider: external, profiling: "false", tls-cipher-suites: *cipher}
    extraVolumes:
    - {name: kubeconfig, hostPath: /var/lib/kubeadm/controller-manager.conf, mountPath: /etc/kubernetes/controller-manager.conf, pathType: File, readOnly: true}
  scheduler:
    extraArgs: {profiling: "false", tls-cipher-suites: *cipher}
    extraVolumes:
    - {name: kubeconfig, hostPath: /var/lib/kubeadm/scheduler.conf, mountPath: /etc/kubernetes/scheduler.conf, pathType: File, readOnly: true}
  etcd:
    local:
      imageRepository: registry.example.com/eks-distro/etcd-io
      extraArgs: {cipher-suites: *cipher}
kubeletEdits:
  tlsCipherSuites: [*cipher]
