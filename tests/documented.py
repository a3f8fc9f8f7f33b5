"""Rows of the manual's tables, built from the code that they describe."""

import re
from itertools import takewhile
from pathlib import Path

from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.system import paths

DOCS = paths.repository() / "docs"
CONTRIBUTING = paths.repository() / "CONTRIBUTING.md"


def configuration_keys() -> list[str]:
    """The keys of a configuration file."""
    return [
        field.alias or name
        for name, field in ClusterSpec.model_fields.items()
        if name != "imported"
    ]


def table(page: Path, heading: str) -> list[str]:
    """The rows of the first table whose first column has this heading."""
    return tables(page, heading)[0]


def tables(page: Path, heading: str) -> list[list[str]]:
    """The rows of each table whose first column has this heading."""
    lines = page.read_text().splitlines()
    found = []
    for number, line in enumerate(lines):
        if line.startswith(f"| {heading} |"):
            found.append(list(takewhile(lambda row: row.startswith("|"), lines[number + 2 :])))
    return found


def links(text: str) -> list[str]:
    """Where a page links to, but for other sites."""
    return [link for link in re.findall(r"\]\(([^)]+)\)", text) if not link.startswith("http")]
