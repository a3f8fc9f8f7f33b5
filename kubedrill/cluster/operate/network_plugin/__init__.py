"""Install the user's network plugin, from a Helm chart or from manifests.

To "fit" a plugin means to put the cluster's own API address and pod subnet into its settings.
"""
