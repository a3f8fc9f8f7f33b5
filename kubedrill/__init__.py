"""kubedrill: a laboratory for real Kubernetes clusters on one host.

The command line starts in `cli/main.py`, and `api.py` lists the stable names for other programs.
"""

# Imported for its side effect: it keeps the module paths of earlier releases importable.
from kubedrill import _moved as _moved

# pyproject.toml reads the version from here. Raise it in each release.
__version__ = "0.11.0"
