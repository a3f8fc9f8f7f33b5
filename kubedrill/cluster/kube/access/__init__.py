"""Access to an API: kubeconfigs, logins and permissions."""
