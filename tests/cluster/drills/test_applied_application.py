"""`scenario --apply` on a real cluster."""

import json
import sys
from pathlib import Path

import annotations
import pytest

from kubedrill.drill.results import run_files
from kubedrill.drill.results.run import Run
from kubedrill.system import paths, shell

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
LEDGER = paths.repository() / "examples" / "ledger.yaml"


def run_drill(*arguments: str) -> Run:
    command = [sys.executable, "-m", "kubedrill", "scenario", *arguments, "--json"]
    result = shell.run(command, check=False, timeout=900)
    sys.stdout.write(result.stderr)
    (drill,) = json.loads(result.stdout)["drills"]
    if drill["cause"] == "busy":
        pytest.skip(f"{annotations.NO_VERDICT}: {drill['reason']}")
    return run_files.load(Path(drill["page"]).parent)


def test_a_drain_tests_only_the_pod_on_its_node() -> None:
    three_nodes = ("--setting", "workers=3")
    run = run_drill("drain", "--apply", str(LEDGER), *three_nodes, "--within", "default/ledger 2s")
    assert run.verdict == "passed", run.reason
    fates = [line.partition(": ")[2] for line in run.facts["pods of the application"].splitlines()]
    assert sorted(fates) == ["drained", *["not hit, and so not tested"] * 2]
    assert run.facts["nodes and pods reach"] == "only the cluster"
