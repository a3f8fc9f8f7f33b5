"""The settings with which the components of a kubeadm cluster really run, and their defaults."""
