"""Rows of the manual's tables, built from the code that they describe."""

from __future__ import annotations

import re
from pathlib import Path

from invoke.collection import Collection

from kubedrill.cli import help as help_texts
from kubedrill.cli import tasks
from kubedrill.config.spec import ClusterSpec
from kubedrill.scenario import discovery
from kubedrill.system import paths

DOCS = paths.repository() / "docs"


def tasks_table() -> list[str]:
    """A row for each command, in the order of `kubedrill --help`."""
    found = Collection.from_module(tasks).tasks
    names = [name for group in help_texts.group_commands(found).values() for name in group]
    return [f"| `{name}` | {help_texts.summary(found[name])} |" for name in names]


def drills_table() -> list[str]:
    """The beginning of a row for each drill: its name, its cluster, its title."""
    found = discovery.drills(paths.repository() / "scenarios")
    return [f"| `{drill.name}` | {discovery.needs(drill)} | {drill.title} |" for drill in found]


def configuration_keys() -> list[str]:
    """The keys of a configuration file."""
    return [field.alias or name for name, field in ClusterSpec.model_fields.items()]


def table(page: Path, heading: str) -> list[str]:
    """The rows of the table whose first column has this heading."""
    lines = page.read_text().splitlines()
    begin = next(number for number, line in enumerate(lines) if line.startswith(f"| {heading} |")) + 2
    end = next((number for number in range(begin, len(lines)) if not lines[number].startswith("|")), len(lines))
    return lines[begin:end]


def links(text: str) -> list[str]:
    """Where a page links to, but for other sites."""
    return [link for link in re.findall(r"\]\(([^)]+)\)", text) if not link.startswith("http")]
