"""Install the user's network plugin, from a Helm chart or from manifests."""
