"""Install add-ons in a cluster: volumes, network policies, metrics, and simulated nodes."""
