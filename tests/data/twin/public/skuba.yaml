# SUSE's installer, whose Dex has a certificate from the cluster's own CA. After SUSE/skuba:
# pkg/skuba/actions/cluster/init/manifests.go.
daemonSets: [cilium, kube-proxy]
cluster:
  clusterName: shop
  controlPlaneEndpoint: api.example.com:6443
  imageRepository: registry.example.com/caasp
  networking: {podSubnet: 10.244.0.0/16, serviceSubnet: 10.96.0.0/12}
  dns: {imageRepository: registry.example.com/caasp, imageTag: 1.12.1}
  apiServer:
    certSANs: [api.example.com]
    extraArgs:
      oidc-ca-file: /etc/kubernetes/pki/ca.crt
      oidc-client-id: oidc
      oidc-groups-claim: groups
      oidc-issuer-url: https://api.example.com:32000
      oidc-username-claim: email
