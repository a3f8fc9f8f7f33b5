"""The declarations of all commands, with their flags and help texts."""

# Invoke finds tasks among the attributes of this package. The lines below collect every task that a
# module of the package declares, so that none can be forgotten.

# Importing `invoke` adapts Invoke's parser to these tasks.
from kubedrill.cli import catalogue, invoke  # noqa: F401

_COMMANDS = catalogue.collect(__name__, __path__)
globals().update(_COMMANDS)
__all__ = sorted(_COMMANDS)
