"""Released parameters and members that kubedrill no longer uses do what they did."""

from __future__ import annotations

import itertools
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock

import pytest
import report_demo
from kubedrill.scenario.demands import Demands
from kubedrill.trends import chance, noise
from trend_records import SCATTERED, values

from kubedrill.bench.kind import clusters as kind_clusters
from kubedrill.bench.kind import image as kind_image
from kubedrill.bootstrap.steps.first_control_plane import FirstControlPlane
from kubedrill.bootstrap.steps.joins import Joins
from kubedrill.config import parts, versions
from kubedrill.config.spec import ClusterSpec
from kubedrill.images.builder import Builder
from kubedrill.images.nodes import rootfs, store
from kubedrill.probes.sampler import Recording
from kubedrill.remote import doctor
from kubedrill.report import changes
from kubedrill.report.figures import headline
from kubedrill.report.index import IndexEntry, entry
from kubedrill.results import run
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.sampling.monitor import Monitor
from kubedrill.system.parallel import Future
from kubedrill.system.shell import Result

OVERTAKEN = '"applied snapshot"'
SERVES = '"published local member to cluster through raft"'


def test_kinds_image_is_named_by_a_minor_version(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(store, "name", lambda minor, *_: f"kubedrill-store-{minor}")
    minor = versions.newest_minor()
    suite = rootfs.choose()
    tag = kind_image.compute_node_image_name(f"kubedrill-store-{minor}", suite, "go")
    assert kind_image.compute_node_image_name(minor, suite, "go") == tag
    assert kind_image.compute_node_image_name(kubernetes=minor, suite=suite, compiler="go") == tag
    assert tag in kind_image.list_image_names(suite, "go")
    assert kind_image.ensure(MagicMock(), minor, suite, "go", print) == tag


def test_kinds_image_is_built_from_a_minor_version(monkeypatch: pytest.MonkeyPatch) -> None:
    planned = SimpleNamespace(kubernetes="v1.37.2")
    image = SimpleNamespace(name="etcd:1")
    binaries = {"kubeadm": Path("kubeadm")}
    monkeypatch.setattr(Builder, "contents", lambda _: (planned, [image], binaries))
    ensure_as_released = kind_image.ensure
    monkeypatch.setattr(kind_image, "ensure", ensure := MagicMock())
    docker = SimpleNamespace(has_image=lambda _: False)
    ensure_as_released(docker, versions.newest_minor(), rootfs.choose(), "go", print)
    _, given_store, bundle, *_ = ensure.call_args.args
    assert given_store is planned
    assert (bundle.programs, bundle.images) == (binaries, {"etcd:1": image})


def test_docker_may_name_the_binary_that_pulls_envoy() -> None:
    engine = SimpleNamespace(has_image=lambda _: False)
    assert kind_clusters.has_envoy(engine=engine, docker="true")
    assert not kind_clusters.has_envoy(engine, docker="false")


@pytest.mark.parametrize(("source", "has_volumes"), [("packages", False), ("modules", True)])
def test_a_source_decides_about_volumes(source: str, has_volumes: bool) -> None:
    by_position = FirstControlPlane(None, "flannel", "host", 1, "", source)
    by_keyword = FirstControlPlane(None, "flannel", "host", 1, source=source)
    assert by_position == by_keyword
    assert by_position.source == source
    assert bool(parts.find(by_position.parts, parts.VOLUMES)) is has_volumes


def test_the_source_follows_from_the_parts() -> None:
    kubernetes = parts.NodePart(parts.KUBERNETES, "1.34.3", parts.CONDA_FORGE)
    assert FirstControlPlane(None, "flannel", "host", 1, "", (kubernetes,)).source == "conda-forge"


def test_an_entry_of_the_index_has_its_figure(tmp_path: Path) -> None:
    report = report_demo.failover()[0]
    run.save(report, tmp_path)
    assert entry(tmp_path / "report.json", tmp_path).figure == headline(report)
    assert entry(tmp_path / "report.json", tmp_path).figure != ""
    assert IndexEntry(datetime.now(UTC), "run", "link", figure="3 s down").figure == "3 s down"


def test_a_recording_takes_missed_requests_before_its_errors() -> None:
    assert Recording((), 0.1, 3, ("broke",)) == Recording((), 0.1, ("broke",), missed=3)


def test_the_doctor_needs_no_list_of_hindered_drills() -> None:
    rows = doctor.judge([], [], "--context prod", on_nodes=False)
    assert rows == doctor.judge([], [], {}, "--context prod", on_nodes=False)


def test_a_call_that_fits_no_release_is_a_type_error() -> None:
    with pytest.raises(TypeError, match="hindered"):
        doctor.judge([], [])


def test_a_monitor_names_probes_with_too_few_samples(tmp_path: Path) -> None:
    cluster = MagicMock(slow=1.0, slowdown=1.0, limit=float, proxy="")
    monitor = Monitor(cluster, "run", lambda: 0.0, 0.0, tmp_path, print)
    assert monitor.late() == []
    for name, count in (("enough", 30), ("few", 2)):
        probe = run.ProbeInfo(name, name, 0.1, "read", "new")
        samples = [run.Sample(number / 10, number / 10 + 0.01, "ok", "") for number in range(count)]
        monitor._samplers[name] = SimpleNamespace(probe_info=probe)
        monitor._recordings[name] = Recording(tuple(samples), 0.0, ())
    assert monitor.late() == ["few: 2 samples, the sampler used 0% of a core"]


def test_every_lab_has_the_demands_of_the_first_release() -> None:
    assert issubclass(Lab, Demands)


def poll(read: Callable[[], Any], check: Callable[[Any], tuple[bool, str]], **_: object) -> None:
    assert any(check(read())[0] for _ in range(5))


def make_joins() -> Joins:
    context = MagicMock(spec=["addresses", "console", "has_joined", "has_slow_nodes"])
    context.spec = ClusterSpec()
    context.wait = poll
    context.has_slow_nodes.return_value = False
    context.has_joined.return_value = False
    context.addresses.node.return_value = "10.0.0.2"
    return Joins(context)


def make_node(*logs: str) -> MagicMock:
    """Return a node whose commands print these texts, and then the last one again and again."""
    outputs = itertools.chain(logs, itertools.repeat(logs[-1]))
    return MagicMock(run=MagicMock(side_effect=(Result(0, output, "") for output in outputs)))


def test_members_of_etcd_can_be_announced() -> None:
    leader = make_node("")
    assert make_joins().announce(leader, ["control-plane-2"])
    assert "10.0.0.2" in leader.run.call_args.args[0][-1]


def test_the_start_of_a_member_can_be_awaited() -> None:
    node = MagicMock(run=MagicMock(side_effect=[Result(2, "", ""), Result(0, "", "")]))
    make_joins().until_it_begins(node, Future())
    assert node.run.call_count == 2


def test_only_a_member_that_missed_its_registration_is_restarted() -> None:
    stuck = make_node(OVERTAKEN, OVERTAKEN, SERVES)
    sound = make_node(OVERTAKEN, SERVES)
    make_joins().hasten_etcd([(stuck, Future()), (sound, Future())])
    assert "pkill" in str(stuck.run.mock_calls)
    assert "pkill" not in str(sound.run.mock_calls)


def test_the_first_rule_for_trends_names_one_outlier_with_its_spread() -> None:
    records = values(*SCATTERED, 10.0, 20.0)
    (change,) = noise.changes(records)
    assert (change.now, change.median) == (20.0, 10.0)
    assert change.spread == chance.spread_of(SCATTERED)
    assert noise.changes(values(*SCATTERED, 10.0, 11.2)) == []
    assert changes.changes(records) == [], "the current rule wants two values"


@pytest.mark.parametrize(("t", "degrees"), [(12.706, 1), (2.228, 10), (2.201, 11)])
def test_the_tail_is_that_of_the_tables(t: float, degrees: int) -> None:
    assert chance.tail(t, degrees) == pytest.approx(0.05, abs=1e-4)
