"""The one model of a user's Kubernetes objects, from files or from a cluster."""
