"""How a cluster comes to be, and how it is operated. Begin with `operate/up.py`.

`config` and `loading` give its settings, `host` checks your machine, `images` builds what nodes are
made of, `nodes` starts them, and `kubeadm` makes a cluster of them. `kube` is the API client, and
`manifests` the model of a user's objects. `twin` and `firewall` copy and confine.
"""
