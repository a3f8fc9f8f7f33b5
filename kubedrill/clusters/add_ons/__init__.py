"""What a cluster gets beside Kubernetes: volumes, network policies, metrics and hollow nodes."""
