"""kubedrill: a laboratory for real Kubernetes clusters on one host."""

from kubedrill import _moved as _moved

# pyproject.toml reads the version from here. Raise it in each release.
__version__ = "0.9.0"
