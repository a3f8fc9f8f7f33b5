"""Let a user's playbook or script upgrade a test cluster as it would upgrade real servers.

This implements `invoke scenario maintenance --runbook FILE --upgrade-to VERSION`. `offer.py`
chooses the old and the new version. `repository.py` serves their apt packages, and `images.py`
their container images. Afterwards, `node_packages.py` reads what apt has done, and `problems.py`
says what went wrong.
"""
