"""Scripts that run in nodes, or in the container of a runbook. kubedrill imports none of them."""

from importlib import resources


def read_asset(name: str) -> str:
    """Return the text of a file in this directory."""
    return resources.files(__name__).joinpath(name).read_text("utf-8")
