"""What runs in a cluster besides the API: etcd, static pods, load balancers,
storage and network policies.
"""
