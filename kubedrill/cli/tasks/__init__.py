"""The tasks with their flags and help. The modules in `commands/` do the work."""

# Invoke takes the commands that are attributes of this package. Each one that a module of the
# package declares is put here, so none can be forgotten.

from kubedrill.cli import catalogue, invoke  # noqa: F401  # `invoke` fits Invoke's parser to them

_COMMANDS = catalogue.collect(__name__, __path__)
catalogue.require_known_to_hints(_COMMANDS.values())
globals().update(_COMMANDS)
__all__ = sorted(_COMMANDS)
