"""Let a runbook upgrade its cluster as it would on servers, and find out what became of that.

`offer.py` chooses the versions. `repository.py` serves their packages, and `images.py` their
images. `node_packages.py` reads what apt has done, and `problems.py` says what went wrong.
"""
