# One person's Terraform module: IPv6 first, and no subnet for pods, which a network plugin of its own assigns.
# After tibordp/terraform-hcloud-dualstack-k8s: templates/kubeadm.yaml.tpl.
daemonSets: [kube-proxy, wigglenet]
cluster:
  controlPlaneEndpoint: "[2001:db8::10]:6443"
  networking: {serviceSubnet: "fd00:db8::/112,172.16.0.0/16"}
  apiServer:
    certSANs: ["2001:db8::10", 203.0.113.10]
  controllerManager:
    extraArgs: {allocate-node-cidrs: "false"}
proxy:
  mode: ipvs
