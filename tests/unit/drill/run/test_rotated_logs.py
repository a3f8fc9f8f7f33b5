"""Samples survive the rotation of a probe pod's log, or the run says that they are lost."""

import gzip
import io
import json
import tarfile
from pathlib import Path
from typing import Any, cast

import pytest
from fake_kubernetes import FakeKubernetes
from monitor_world import ProbeBench, log_line
from monitor_world import bench as bench

from kubedrill.cluster.nodes.base import Node
from kubedrill.drill.probes import in_pod
from kubedrill.drill.probes.pod_logs import PodLogs
from kubedrill.drill.run.sampling.pod_samples import list_lost_periods
from kubedrill.drill.run.sampling.rotated_logs import RotatedLogs
from kubedrill.system import shell

DIRECTORY = f"{in_pod.POD_LOGS_DIRECTORY}/kubedrill_probe_1-2/probe"


def build_log(start: int, end: int) -> str:
    """Return the log of some seconds, of a probe that began at second 0."""
    lines = [log_line("pod-service", tenth / 10) for tenth in range(10 * start, 10 * end)]
    cost = {"cpu": 0.1, "began": 0, "at": end, "lanes": 1}
    return "".join([*lines, f"1970-01-01T00:00:{end}Z stdout F {json.dumps(cost)}\n"])


class LocalNode:
    """A node whose files are in a directory, so that the scripts run on real files."""

    name = "worker"

    def __init__(self, root: Path) -> None:
        self.root = root
        self.logs = root / DIRECTORY[1:]
        self.logs.mkdir(parents=True)
        self.trees_read = 0

    def run(self, argv: list[str], **_: Any) -> shell.Result:
        result = shell.run([word.replace("/var/log", f"{self.root}/var/log") for word in argv])
        return shell.Result(result.status, result.stdout.replace(str(self.root), ""), "")

    def read_tree(self, path: str) -> bytes:
        self.trees_read += 1
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w") as tar:
            tar.add(self.root / path[1:], Path(path).name)
        return buffer.getvalue()


def test_a_part_is_copied_once_and_outlasts_its_file(tmp_path: Path) -> None:
    local = LocalNode(tmp_path)
    node = cast(Node, local)
    rotated = RotatedLogs()
    rotated.copy_new_parts(node)
    first = local.logs / "0.log.20270101-000010"
    first.write_text(build_log(0, 9))
    rotated.copy_new_parts(node)
    first.write_text(build_log(0, 10))  # the runtime had not yet reopened the log
    rotated.copy_new_parts(node)
    Path(f"{first}.gz").write_bytes(gzip.compress(first.read_bytes()))
    first.unlink()
    rotated.copy_new_parts(node)
    assert local.trees_read == 2

    Path(f"{first}.gz").unlink()
    (local.logs / "0.log.20270101-000020").write_text(build_log(10, 20))
    (local.logs / "0.log.20270101-000020.tmp").write_bytes(b"\x1f\x8b half compressed\n")
    (local.logs / "0.log").write_text(build_log(20, 30))
    (lines,) = in_pod.process_logs(rotated.read_all(node), "probe")
    pod = in_pod.parse(lines, 0)
    assert (len(pod.probes["pod-service"]), pod.noise) == (300, ())
    assert list_lost_periods([pod], 30, 1.1) == []


def test_a_file_that_is_seen_under_both_its_names_counts_once() -> None:
    files = {f"{DIRECTORY}/0.log": b"a\n", f"{DIRECTORY}/0.log.20270101-000010": b"a\nb\n"}
    assert in_pod.process_logs(files, "probe") == [[in_pod.SEAM, "a\n", "b\n"]]


@pytest.mark.parametrize("has_new_file", [True, False])
def test_the_newest_samples_reach_back_across_a_rotation(
    tmp_path: Path, has_new_file: bool
) -> None:
    node = LocalNode(tmp_path)
    (node.logs / "0.log.20270101-000010").write_text('":"pod-old\n')
    if has_new_file:
        (node.logs / "0.log").write_text('":"pod-new\n')
    lines = node.run(in_pod.tail_command("probe")).stdout.splitlines()
    assert lines == ['":"pod-old', '":"pod-new'][: 1 + has_new_file]


@pytest.mark.parametrize(
    ("starts", "lost"),
    [((0, 10, 20), ""), ((10, 20), "from 0.0 s to 10.0 s"), ((0, 20), "from 9.9 s to 20.0 s")],
)
def test_a_missing_part_is_a_doubt_about_the_pods_probes(
    bench: ProbeBench, starts: tuple[int, ...], lost: str
) -> None:
    monitor = bench.create_monitor()
    node = bench.provider.node("lab-worker-1")
    for start in starts:
        name = "0.log" if start == 20 else f"0.log.20270101-0000{start + 10}"
        FakeKubernetes.put(node, f"{DIRECTORY}/{name}", build_log(start, start + 10))
    monitor.start(node.name)
    bench.clock.time = 30
    monitor.stop()
    monitor.complete()
    doubt = f"samples are lost {lost}: the kubelet removed them from the probe pod's log"
    assert monitor.doubts() == ([doubt] if lost else [])
    assert monitor.doubted_probes == ({doubt: {"pod-service", "pod-dns"}} if lost else {})


@pytest.mark.parametrize(("second_pod_keeps", "lost"), [(4, []), (8, [(4.9, 8.0)])])
def test_on_a_shared_cluster_only_what_all_pods_have_lost_is_lost(
    second_pod_keeps: int, lost: list[tuple[float, float]]
) -> None:
    texts = {"a": build_log(0, 5), "b": build_log(0, 5)}
    logs = PodLogs(
        lambda: dict.fromkeys(texts, "node"),
        lambda pod, _: "".join(texts[pod].splitlines(True)[:-1]).replace(" stdout F", ""),
        clock=lambda: 10,
    )
    logs.look()
    texts.update(a=build_log(8, 10), b=build_log(second_pod_keeps, 10))
    logs.look()
    assert list_lost_periods(logs.samples(0), 10, 1.1) == lost
