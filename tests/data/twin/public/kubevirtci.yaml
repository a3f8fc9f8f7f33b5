# KubeVirt's dual-stack cluster for tests, after kubevirt/kubevirtci: cluster-provision/k8s/1.33/manifests/
# kubeadm_kindnet.conf. The hand edits are those of a hardening exercise, after dissacloud/sims: Q02_SolutionNotes.bash.
daemonSets: [kindnet, kube-proxy]
cluster:
  networking: {podSubnet: "10.244.0.0/16,fd10:244::/56", serviceSubnet: "10.96.0.0/12,fd10:96::/108"}
  apiServer:
    extraArgs:
      admission-control-config-file: /etc/kubernetes/psa.yaml
      allow-privileged: "true"
      audit-log-format: json
      audit-log-path: /var/log/k8s-audit/k8s-audit.log
      audit-policy-file: /etc/kubernetes/audit/adv-audit.yaml
      enable-admission-plugins: NamespaceLifecycle,LimitRanger,ServiceAccount,DefaultStorageClass,DefaultTolerationSeconds,NodeRestriction,MutatingAdmissionWebhook,ValidatingAdmissionWebhook,ResourceQuota
    extraVolumes:
    - {name: psa, hostPath: /etc/kubernetes/psa.yaml, mountPath: /etc/kubernetes/psa.yaml}
    - {name: audit-conf, hostPath: /etc/kubernetes/audit, mountPath: /etc/kubernetes/audit, readOnly: true}
    - {name: audit-log, hostPath: /var/log/k8s-audit, mountPath: /var/log/k8s-audit}
  controllerManager:
    extraArgs: {node-cidr-mask-size-ipv6: "72"}
apiServerEdits:
  anonymous-auth: "false"
  enable-admission-plugins: NodeRestriction,NamespaceLifecycle,ServiceAccount,DefaultStorageClass,ResourceQuota
