"""Drills of a released version, unchanged, run on a cluster of today."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from kubedrill.clusters.cluster import Cluster
from kubedrill.system import paths, shell

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
SPEC = {"controlPlanes": 3, "workers": 2}
RELEASED = paths.repository() / "tests" / "data" / "drills-400d4fa.tar.gz"


@pytest.mark.parametrize("drill", ["hello", "drain", "ha-failover"])
def test_it_passes(lab: Cluster, tmp_path: Path, drill: str) -> None:
    shell.run(["tar", "--extract", "--no-same-owner", "--file", str(RELEASED)], cwd=tmp_path)
    ask = [
        sys.executable,
        "-m",
        "pytest",
        "scenarios",
        f"--drill={drill}",
        f"--drill-cluster={lab.spec.name}",
    ]
    result = shell.run([*ask, "-p", "no:cacheprovider"], cwd=tmp_path, check=False, timeout=900)
    assert result.status == 0, result.output[-3000:]
