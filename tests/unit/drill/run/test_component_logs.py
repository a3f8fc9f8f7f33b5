"""A long log is cut between the faults, for each program alone. The node's script really runs."""

import gzip
import os
import time
from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from kubedrill.drill.probes.in_pod import POD_LOGS_DIRECTORY
from kubedrill.drill.results.observed import LogLine
from kubedrill.drill.results.run import FaultSpan
from kubedrill.drill.run.recording import component_logs
from kubedrill.system import shell

RUN_SECONDS = 3000
# Ten lines a second, for the whole run.
FLOOD = [tenth / 10 for tenth in range(10 * RUN_SECONDS)]


class LoggingNode:
    """A node whose journal and pods' logs are files in a directory."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._started = time.time() - RUN_SECONDS
        (root / "journal").touch()
        journalctl = root / "journalctl"
        journalctl.write_text(f"#!/bin/sh\ncat {root}/journal\n")
        journalctl.chmod(0o755)

    def log(self, program: str, moments: Iterable[float]) -> None:
        with (self._root / "journal").open("a") as journal:
            for moment in moments:
                journal.write(f"{self._started + moment:.6f} {program}[7]: level=error {moment}\n")

    def log_in_pod(self, file: str, moments: Iterable[float]) -> None:
        lines = []
        for moment in moments:
            stamp = datetime.fromtimestamp(self._started + moment, UTC)
            lines.append(f"{stamp:%FT%T.%f}Z stderr F level=error {moment}\n")
        content = "".join(lines).encode()
        path = self._root / "kube-system_etcd-a_1" / "etcd" / file
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(gzip.compress(content) if file.endswith(".gz") else content)

    def read(self) -> list[LogLine]:
        def run(argv: list[str], **_: Any) -> shell.Result:
            words = [word.replace(POD_LOGS_DIRECTORY, str(self._root)) for word in argv]
            return shell.run(["env", "TZ=UTC", f"PATH={self._root}:{os.environ['PATH']}", *words])

        node: Any = SimpleNamespace(name="a", role="etcd", state=lambda: "running", run=run)
        fault = FaultSpan("kill", "b", "", injected=1500, healed=2000)
        return component_logs.read([node], lambda: time.time() - self._started, [fault])


def require_cut_between_faults(lines: list[LogLine]) -> None:
    kept = {line.text.split()[-1] for line in lines if not line.omitted}
    assert kept >= {"0.0", "1490.0", "1510.0", "1990.0", "2010.0", "2999.9"}
    assert len(kept) < 10_000
    cuts = [line for line in lines if line.omitted]
    assert len(kept) + sum(cut.omitted for cut in cuts) == len(FLOOD)
    middles = (1000, 1750, 2500)
    assert all(cut.time < middle < cut.until for cut, middle in zip(cuts, middles, strict=True))


def test_a_flood_in_the_journal_hides_neither_the_faults_nor_another_program(
    tmp_path: Path,
) -> None:
    node = LoggingNode(tmp_path)
    node.log("containerd", FLOOD)
    node.log("kubelet", [1000.0])
    lines = node.read()
    require_cut_between_faults([line for line in lines if line.source == "containerd"])
    assert [line.text for line in lines if line.source == "kubelet"] == ["level=error 1000.0"]


def test_a_flood_in_a_container_is_cut_in_the_same_way(tmp_path: Path) -> None:
    node = LoggingNode(tmp_path)
    node.log_in_pod("0.log", FLOOD)
    lines = node.read()
    assert {line.source for line in lines} == {"etcd"}
    require_cut_between_faults(lines)


def test_rotated_parts_count_from_the_start_of_the_run(tmp_path: Path) -> None:
    node = LoggingNode(tmp_path)
    node.log_in_pod("0.log.20270101-000000.gz", [-60, 1])
    node.log_in_pod("0.log.20270101-000010", [2])
    node.log_in_pod("0.log", [3])
    assert [line.text.split()[-1] for line in node.read()] == ["1", "2", "3"]
