"""Let a runbook upgrade a test cluster as it would upgrade real servers: `--upgrade-to`.

The cluster has no internet access, so kubedrill "offers" the packages of both versions and the
images of the new one. Start with `offer.py`.
"""
