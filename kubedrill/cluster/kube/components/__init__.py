"""Parts of a cluster besides the API: etcd, static pods, load balancers, storage, policies."""
