"""kubedrill: a laboratory for real Kubernetes clusters on one host.

The command line starts in `cli/main.py`, and `api.py` lists the stable names for other programs.
"""

# pyproject.toml reads the version from here. Raise it in each release.
__version__ = "0.12.0"
