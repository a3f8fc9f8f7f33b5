"""Faults of the control plane: etcd, API servers, certificates, settings and self-hosting."""
