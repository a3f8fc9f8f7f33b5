# A hardened cluster, as an administrator keeps it. Its servers are at 127.0.0.2, so a request to them stays in its node.
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
bootstrapTokens: [{token: abcdef.0123456789abcdef}]
localAPIEndpoint: {advertiseAddress: 127.0.0.2}
patches: {directory: /etc/kubernetes/patches}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
controlPlaneEndpoint: 127.0.0.2:6443
imageRepository: 127.0.0.2:5000/kubernetes
networking:
  dnsDomain: shop.internal
apiServer:
  extraArgs:
    - {name: anonymous-auth, value: "false"}
    - {name: encryption-provider-config, value: /etc/kubernetes/security/encryption.yaml}
    - {name: admission-control-config-file, value: /etc/kubernetes/security/admission.yaml}
    - {name: audit-policy-file, value: /etc/kubernetes/security/audit.yaml}
    - {name: audit-log-path, value: /var/log/audit/api.log}
    - {name: authorization-config, value: /etc/kubernetes/security/authorization.yaml}
    - {name: kubelet-certificate-authority, value: /etc/kubernetes/pki/ca.crt}
    - {name: oidc-issuer-url, value: "https://127.0.0.2"}
    - {name: oidc-client-id, value: kubernetes}
  extraVolumes:
    - {name: security, hostPath: /etc/kubernetes/security, mountPath: /etc/kubernetes/security, readOnly: true}
    - {name: audit-log, hostPath: /var/log/audit, mountPath: /var/log/audit, pathType: DirectoryOrCreate}
controllerManager:
  extraArgs: &long-leases
    - {name: leader-elect-lease-duration, value: 60s}
    - {name: leader-elect-renew-deadline, value: 40s}
    - {name: leader-elect-retry-period, value: 5s}
scheduler:
  extraArgs: *long-leases
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: systemd
serverTLSBootstrap: true
maxPods: 60
evictionHard: {nodefs.available: 15%}
