"""The versions of Ansible that a runbook can get, and the one that the user has."""
