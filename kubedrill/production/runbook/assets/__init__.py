"""Scripts that kubedrill copies into nodes, or into the container that runs a user's runbook.

They are read as text and run there. kubedrill imports none of them.
"""

from importlib import resources


def read_asset(name: str) -> str:
    """Return the text of a file in this directory."""
    return resources.files(__name__).joinpath(name).read_text("utf-8")
