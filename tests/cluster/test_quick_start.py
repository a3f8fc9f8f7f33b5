"""The quick start does what it says."""

from __future__ import annotations

import os
import re
from pathlib import Path

import pytest
from documented import DOCS
from manual import followed
from verdicts import demand

from kubedrill.clusters import down
from kubedrill.clusters.cluster import Platform
from kubedrill.results import run
from kubedrill.terminal.console import Console

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]


def test_the_drill_fails_and_passes_after_the_fix(
    place: Platform, console: Console, user_config: Path, tmp_path: Path
) -> None:
    name, verdicts = f"quick-{os.getpid()}", ["failed", "passed"]
    try:
        for command in re.findall(r"^    (.+)", (DOCS / "quick-start.md").read_text(), flags=re.MULTILINE):
            may_fail = " || true" if re.match("kubedrill (scenario|checkup)", command) else ""
            said = followed(name, command.replace("--name lab", f"--name {name}") + may_fail, tmp_path)
            if drilled := re.search(r"^report: (.+)/index.html$", said, flags=re.MULTILINE):
                demand(run.load(Path(drilled[1])), verdicts.pop(0))
        assert verdicts == []
        assert name not in place.provider.clusters()
    finally:
        down.down(place.provider, name, console)
