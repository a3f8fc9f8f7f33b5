controlPlanes: 1
workers: 1
extraArgs:
  apiserver:
    audit-policy-file: /etc/kubernetes/audit/policy.yaml
    audit-log-path: /var/log/audit/api.log
extraVolumes:
  apiserver:
    - {name: audit, hostPath: /etc/kubernetes/audit, mountPath: /etc/kubernetes/audit}
    - {name: audit-log, hostPath: /var/log/audit, mountPath: /var/log/audit, pathType: DirectoryOrCreate}
