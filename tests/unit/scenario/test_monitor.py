"""What a monitor could not fetch while its cluster was broken, and fetches once it is healed."""

from __future__ import annotations

import io
import itertools
import json
import tarfile
from collections.abc import Mapping
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import MagicMock

import pytest
from fake_computer import Computer, Process
from lab_world import Clock

from kubedrill.clusters.cluster import Cluster
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import KubedrillError, TimedOut
from kubedrill.host.clock import RunClock
from kubedrill.host.cpu import CpuLog
from kubedrill.judge.verdict import Inconclusive
from kubedrill.probes import own_service
from kubedrill.probes.manifest import NAMESPACE
from kubedrill.probes.sampler import Sampler
from kubedrill.results.run import ProbeInfo, Sample
from kubedrill.scenario.sampling import monitor as module
from kubedrill.scenario.sampling.monitor import Monitor
from kubedrill.scenario.sampling.trial import IdleCpu, Trial
from kubedrill.system.wait import until


class FakeProbe:
    """Asks nobody, and is always answered."""

    def __init__(self, lane: ProbeInfo, *_: object, **__: object) -> None:
        self.probe_info = lane

    def ask(self, timeout: float) -> tuple[str, str]:
        return "ok", ""

    def own_cpu(self) -> float:
        return 0.0

    def close(self) -> None:
        """Nothing."""


class FakeWriter(FakeProbe):
    """Reads back what was written, where the API is there."""

    def __init__(self) -> None:
        self.away = True
        self.reads = 0
        self.runs: list[str] = []
        self.newest = None

    def __call__(self, lane: ProbeInfo, _way: object, run: str, **_: object) -> FakeWriter:
        """Stand for the class, too."""
        self.probe_info = lane
        self.runs.append(run)
        return self

    def lists(self) -> list[str]:
        """The objects that it writes to."""
        return ["probe-0"]

    def read_back(self, timeout: float) -> Mapping[str, tuple[int, ...]]:
        self.reads += 1
        if self.away:
            raise KubedrillError("the API refuses")
        return {"probe-0": (1, 2)}


@pytest.fixture
def writer() -> FakeWriter:
    return FakeWriter()


@pytest.fixture
def monitor(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, writer: FakeWriter) -> Monitor:
    seconds = itertools.count()
    cluster = SimpleNamespace(
        slowdown=1.0,
        limit=float,
        admin_conf=lambda: "",
        spec=ClusterSpec(),
        nodes=(),
        proxy="",
        shares_kernel=True,
    )
    made = Monitor(
        cast(Cluster, cluster),
        "a-run",
        lambda: float(next(seconds)),
        0.0,
        tmp_path,
        lambda *_, **__: None,
    )
    made.cores = CpuLog(lambda: 0.0, lambda: None)
    monkeypatch.setattr(module, "access", lambda _: SimpleNamespace(endpoint=lambda url="": url))
    monkeypatch.setattr(module, "READ_BACK", 0.01)
    monkeypatch.setattr(module, "ApiWrite", writer)
    for name in ("ApiRead", "HttpService", "Watch"):
        monkeypatch.setattr(module, name, FakeProbe)
    return made


def test_what_could_not_be_read_back_is_read_once_the_cluster_is_healed(
    monitor: Monitor, writer: FakeWriter, tmp_path: Path
) -> None:
    monitor.start("")
    monitor.stop()
    assert writer.reads == 0, "who ends a drill does not wait for that"
    monitor.complete()
    (doubt,) = monitor.doubts()
    assert doubt.startswith("the writes could not be read back in 0.01 s; ")
    assert "the API refuses" in doubt
    with pytest.raises(KubedrillError, match="could not be read back"):
        monitor.writes_check()

    writer.away = False
    monitor.complete()
    assert monitor.doubts() == []
    assert json.loads((tmp_path / "writes-found.json").read_text()) == {"probe-0": [1, 2]}
    reads = writer.reads
    monitor.complete()
    assert writer.reads == reads, "what is there is not fetched again"


def test_a_write_on_slow_nodes_never_waits_for_a_hanging_one(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "Watch", FakeProbe)
    timeout = 8.0
    cluster = MagicMock(slowdown=8.0, limit=lambda _: timeout, proxy="")
    monitor = Monitor(cluster, "a-run", lambda: 0.0, 0.0, tmp_path, print)
    monitor._build_node_probes = lambda *_: []
    probes = monitor._build_probes(MagicMock(), "a-run")
    (writer,) = (probe for probe in probes if probe.probe_info.name == "api-write")
    assert len(writer.lists()) * writer.probe_info.interval > timeout


def test_a_drill_may_ask_for_fewer_samples(monitor: Monitor) -> None:
    assert monitor.start("", every=0.4).startswith("every 0.4 s: ")
    monitor.stop()


def test_the_address_of_a_load_balancer_has_a_lane(
    monitor: Monitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: dict[str, list[str]] = {}

    class Service(FakeProbe):
        """Calls URLs."""

        def __init__(self, lane: ProbeInfo, urls: list[str], _proxy: str) -> None:
            self.probe_info = lane
            asked[lane.name] = urls

    monkeypatch.setattr(module, "HttpService", Service)
    monitor.address = "172.28.0.200"
    monitor.start("")
    monitor.stop()
    assert asked["address"] == ["http://172.28.0.200/"]
    assert "address" in [lane.name for lane in monitor.list_probes()]


def test_a_lane_that_comes_later_and_ends_before_the_others(
    monitor: Monitor, monkeypatch: pytest.MonkeyPatch, writer: FakeWriter, tmp_path: Path
) -> None:
    asked: list[tuple[str, list[str]]] = []

    class Read(FakeProbe):
        """Asks at a URL."""

        def __init__(
            self, lane: ProbeInfo, endpoint: str, names: list[str], _history: object
        ) -> None:
            self.probe_info = lane
            asked.append((endpoint, names))

    writer.away = False
    monitor.start("")
    usual = monitor.names()
    monkeypatch.setattr(module, "ApiRead", Read)
    monitor.add("api-balancer", "API read through the load balancer", "https://127.0.0.1:7000")
    assert asked == [("https://127.0.0.1:7000", ["probe-0"])]
    assert monitor.names() == [*usual, "api-balancer"]
    assert monitor.find_probe("api-balancer").ended is None
    until(
        lambda: monitor.has_worked("api-balancer"),
        lambda ok: (ok, "asked"),
        within=5,
        what="a sample",
    )
    monitor.end("api-balancer")
    ended = monitor.find_probe("api-balancer").ended
    assert ended is not None
    monitor.end("api-balancer")
    monitor.end("never-began")
    assert monitor.doubts() == ["nothing was sampled"], "the others go on"
    until(
        lambda: monitor.has_worked("api-read"), lambda ok: (ok, "asked"), within=5, what="a sample"
    )
    monitor.stop()
    monitor.complete()
    assert {lane.name: lane.ended for lane in monitor.list_probes()} == {
        **dict.fromkeys(usual),
        "api-balancer": ended,
    }
    assert set(monitor.samples()) == {*usual, "api-balancer"}
    assert monitor.figures("api-balancer", ()).samples >= 1
    assert monitor.doubts() == []
    assert (tmp_path / "samples" / "api-balancer.jsonl").read_text()


@pytest.mark.parametrize(
    ("seconds", "free", "slow", "interval", "told"),
    [
        (
            0.002,
            3.0,
            1.0,
            0.1,
            "every 0.1 s: a request takes 2 ms, there are 7 probes, and 3.0 cores are free",
        ),
        (
            0.01,
            0.5,
            1.0,
            0.3,
            "every 0.3 s: a request takes 10 ms, there are 7 probes, and 0.5 cores are free",
        ),
        (
            0.01,
            0.5,
            12.0,
            1.2,
            "every 1.2 s: a request takes 10 ms, there are 7 probes, and 0.5 cores are free",
        ),
    ],
)
def test_how_often_lanes_are_asked_follows_from_the_cost_of_a_question_and_the_free_cores(
    monitor: Monitor,
    monkeypatch: pytest.MonkeyPatch,
    writer: FakeWriter,
    seconds: float,
    free: float,
    slow: float,
    interval: float,
    told: str,
) -> None:
    clock = Clock()

    def ask(_probe: FakeProbe, _timeout: float) -> tuple[str, str]:
        clock.sleep(seconds)
        return "ok", ""

    monkeypatch.setattr(FakeProbe, "ask", ask)
    monkeypatch.setattr(module, "Trial", partial(Trial, clock=clock))
    monkeypatch.setattr(module, "await_settled_cpu", lambda *_: IdleCpu(free, True))
    cast(Any, monitor._cluster).slowdown = slow
    assert monitor.start("worker-1") == told
    monitor.stop()
    assert writer.runs == ["a-run-trial", "a-run"], (
        "what the trial writes is none of what is judged"
    )
    assert [lane.interval for lane in monitor.list_probes()] == pytest.approx([interval] * 7), (
        "those in the pod, too"
    )


def test_a_lane_that_is_never_answered_ends_a_run_before_it_begins(
    monitor: Monitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    def never(_trial: Trial, _patience: float) -> float:
        raise TimedOut(
            "a response on each probe: not within 60 s", evidence=["last seen: watch: timed out"]
        )

    monkeypatch.setattr(Trial, "cost", never)
    with pytest.raises(
        Inconclusive,
        match=r"^before any fault: a response on each probe: .*last seen: watch: timed",
    ):
        monitor.start("")
    assert monitor.names() == []


@pytest.mark.parametrize(("slow", "others"), [(1, 0.5), (6, 0.6)])
def test_a_busy_host_does_not_thin_out_requests_that_fail_by_chance(
    monitor: Monitor, monkeypatch: pytest.MonkeyPatch, slow: float, others: float
) -> None:
    monkeypatch.setattr(module, "await_settled_cpu", lambda *_: IdleCpu(0, True))
    monitor.dense, monitor._cluster.slowdown = True, slow
    assert monitor.start("worker-1").startswith(f"every {others} s (the Service: 0.1 s): ")
    monitor.stop()
    assert [lane.name for lane in monitor.list_probes() if lane.interval == 0.1] == [
        "service",
        "pod-service",
    ]


@pytest.mark.parametrize("interval", [0.1, 1.0])
def test_a_lane_that_is_answered_each_time_is_never_silent_for_long(
    monitor: Monitor, interval: float
) -> None:
    class Sampled:
        """Was answered until second 10."""

        def samples(self) -> tuple[Sample, ...]:
            return (
                Sample(1, 1.1, "ok", ""),
                Sample(9.9, 10.0, "ok", ""),
                Sample(12, 12, "failed", "refused"),
            )

    now = [10.0]
    monitor._now, monitor._interval = lambda: now[0], interval
    monitor._samplers["api-read"] = cast(Sampler, Sampled())
    now[0] = 10.0 + interval
    assert monitor.silent_for("api-read") == pytest.approx(0.1), (
        "as long as it takes until the next answer"
    )
    now[0] = 13.0 + interval
    assert monitor.silent_for("api-read") == pytest.approx(3.1)


@pytest.mark.parametrize("is_api_down", [True, False])
def test_a_broken_cluster_gets_one_try_to_show_its_writes(
    monitor: Monitor, writer: FakeWriter, tmp_path: Path, is_api_down: bool
) -> None:
    writer.away = is_api_down
    monitor.start("")
    monitor.stop()
    monitor.complete(tries_once=True)
    assert writer.reads == 1
    assert (tmp_path / "writes-found.json").exists() != is_api_down


def test_writes_that_cannot_be_read_back_put_no_probe_in_doubt(monitor: Monitor) -> None:
    monitor.start("")
    monitor.stop()
    monitor.complete()
    (doubt,) = monitor.doubts()
    assert monitor.doubted_probes[doubt] == frozenset()


def test_what_can_never_be_read_back_leaves_one_doubt(monitor: Monitor) -> None:
    monitor.start("")
    monitor.stop()
    monitor.complete()
    monitor.complete()
    assert len(monitor.doubts()) == 1


def test_nothing_is_fetched_where_nothing_was_sampled(monitor: Monitor, writer: FakeWriter) -> None:
    monitor.complete()
    assert monitor.doubts() == ["nothing was sampled"]
    assert writer.reads == 0


def test_an_outage_after_a_sleep_is_seen_from_inside_a_pod(monitor: Monitor) -> None:
    """The pod began after this computer had slept for a minute; the Service was away for 10 s."""
    computer = Computer()
    clock = RunClock(computer.read)
    computer.work(5)
    clock.now()
    computer.sleep(60)
    clock.now()
    probe, log = Process(computer), ""
    for tenth in range(300):
        computer.work(0.1)
        told = probe.write()
        outcome = "failed" if 100 <= tenth < 200 else "ok"
        for lane in module.INSIDE:
            said = {
                "lane": lane,
                "start": told - 0.01,
                "end": told,
                "outcome": outcome,
                "detail": "",
            }
            log += (
                f"{datetime.fromtimestamp(computer.wall, UTC).isoformat()} stdout F "
                f"{json.dumps(said)}\n"
            )
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        member = tarfile.TarInfo(f"pods/{NAMESPACE}_{module.POD}_1-2/probe/0.log")
        member.size = len(log)
        tar.addfile(member, io.BytesIO(log.encode()))
    cast(Any, monitor._cluster).node = lambda _: SimpleNamespace(
        read_tree=lambda _: buffer.getvalue()
    )
    monitor._clock, monitor._started, monitor.pod_node, monitor._end = (
        clock,
        clock.started,
        "worker-1",
        clock.now(),
    )
    assert monitor._fetch_pod_samples() == []
    found = monitor.figures("pod-service", ())
    assert (found.samples, found.longest) == (300, pytest.approx(10, abs=0.2))
    assert found.windows[0][0] == pytest.approx(75, abs=0.2)


def test_a_second_pod_takes_over_without_a_gap_and_without_doubles(monitor: Monitor) -> None:
    def log_of(pod: str, seconds: range) -> bytes:
        log = ""
        for second in seconds:
            said = {
                "lane": "pod-service",
                "start": second,
                "end": second,
                "outcome": "ok",
                "detail": pod,
            }
            log += (
                f"{datetime.fromtimestamp(second, UTC).isoformat()} stdout F {json.dumps(said)}\n"
            )
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w") as tar:
            member = tarfile.TarInfo(f"pods/{NAMESPACE}_{pod}_1-2/probe/0.log")
            member.size = len(log)
            tar.addfile(member, io.BytesIO(log.encode()))
        return buffer.getvalue()

    logs = {
        "first": log_of(module.POD, range(13)),
        "second": log_of(module.SECOND_POD, range(6, 20)),
    }
    cast(Any, monitor._cluster).node = lambda name: SimpleNamespace(
        name=name, read_tree=lambda _: logs[name]
    )
    clock = SimpleNamespace(jumps=tuple, build_process_converter=lambda _: float)
    monitor._clock, monitor.pod_node, monitor._end = cast(RunClock, clock), "first", 20
    monitor._now = partial(next, itertools.count(10, 3))

    monitor.move_pod("second")
    logs["first"] = b""  # the pod is gone, and its log with it
    monitor.was_down("first", 15, 18)

    assert monitor._fetch_pod_samples() == []
    sent = [(sample.start, sample.detail) for sample in monitor.samples()["pod-service"]]
    assert sent == [
        (second, module.POD if second < 10 else module.SECOND_POD) for second in range(20)
    ]
    assert monitor.explain_missing_requests("pod-service") == ""


def test_a_pod_that_never_sampled_is_no_good_news(monitor: Monitor) -> None:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w"):
        pass
    cast(Any, monitor._cluster).node = lambda _: SimpleNamespace(
        read_tree=lambda _: buffer.getvalue()
    )
    monitor._clock, monitor.pod_node = RunClock(), "worker-1"
    assert monitor._fetch_pod_samples() == []
    assert monitor._doubts == ["no pod has sampled"]


@pytest.mark.parametrize(
    ("outcomes", "is_failing"),
    [("o" * 50, False), ("ox" + "o" * 41, False), ("ox" + "o" * 40, True), ("x" * 50, False)],
    ids=["unharmed", "recovered", "too few good ones", "it never worked"],
)
def test_a_users_service_is_awaited_until_its_requests_succeed(
    monitor: Monitor, monkeypatch: pytest.MonkeyPatch, outcomes: str, is_failing: bool
) -> None:
    service = own_service.parse_service_flag("shop/cart:80/")
    monitor.own_services, monitor.pod_node = [service], "worker-1"
    samples = [
        Sample(time, time, "ok" if mark == "o" else "failed") for time, mark in enumerate(outcomes)
    ]
    monkeypatch.setattr(
        monitor, "read_pod_samples", lambda: [SimpleNamespace(probes={service.probe_name: samples})]
    )
    assert monitor.list_failing_own_probes() == [service.probe_name] * is_failing
