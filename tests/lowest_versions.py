"""Print constraints for pip: each dependency at the lowest version that pyproject.toml allows."""

from __future__ import annotations

import re
import sys
import tomllib
from pathlib import Path

PYPROJECT = Path(__file__).resolve().parents[1] / "pyproject.toml"
_LOWER_BOUND = re.compile(r"(?P<name>[\w-]+).*>=(?P<version>[\d.]+)")


def pin_lowest(dependency: str) -> str:
    """Turn 'invoke<4,>=2.2' into 'invoke==2.2'."""
    bound = _LOWER_BOUND.match(dependency)
    if bound is None:
        sys.exit(f"{dependency} has no lower bound in {PYPROJECT.name}")
    return f"{bound['name']}=={bound['version']}"


if __name__ == "__main__":
    project = tomllib.loads(PYPROJECT.read_text())["project"]
    for dependency in project["dependencies"]:
        sys.stdout.write(f"{pin_lowest(dependency)}\n")
