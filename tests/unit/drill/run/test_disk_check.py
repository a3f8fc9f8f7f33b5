"""A step of `slow-disk` reports a stall, and a controller manager that has exited."""

from collections.abc import Callable
from types import SimpleNamespace
from unittest.mock import MagicMock

import lab_world
import pytest

from kubedrill.api import DiskCheck
from kubedrill.cluster.kube.components.etcd_metrics import EtcdMetrics
from kubedrill.drill.results.run import Sample
from kubedrill.drill.run.checks import disk_check, disk_steps
from kubedrill.production.endpoint import directory, layout, running
from kubedrill.system.errors import TimedOut

make = lab_world.make  # a fixture
NODE = "control-plane-1"


class DiskLab(MagicMock):
    """A lab with a clock, in which API servers stay ready."""

    time = 0.0

    def now(self) -> float:
        return self.time

    def hold(self, seconds: float) -> None:
        self.time += seconds

    def read(self, function: Callable[[], object], **_: object) -> object:
        return function()


@pytest.fixture
def lab(monkeypatch: pytest.MonkeyPatch) -> DiskLab:
    for module in ("etcd_metrics", "targets", "baseline"):
        monkeypatch.setattr(disk_check, module, MagicMock())
    disk_check.etcd_metrics.read.return_value = EtcdMetrics(100, 1, 1000, 1, 1)
    disk_check.targets.lease_holder.return_value.node = NODE
    disk_check.baseline.create_api_clients.return_value = {NODE: None}
    lab = DiskLab(record=MagicMock(readings=[]), node=MagicMock())
    lab.cluster.slowdown, lab.cluster.limit = 1, float
    lab.control_planes = lambda: [SimpleNamespace(name=NODE, address="192.0.2.11")]
    lab.poll.side_effect = TimedOut("it stays ready")
    lab.node.return_value.run.return_value.stdout = "100"
    return lab


def begin(lab: DiskLab) -> DiskCheck:
    check = DiskCheck(lab)
    check.calibrate()
    check.choose_leader()
    return check


@pytest.mark.parametrize(("state", "causes"), [("not met", 1), ("undecided", 0), ("met", 0)])
def test_only_a_dead_endpoint_gets_a_cause(lab: DiskLab, state: str, causes: int) -> None:
    running.attach(lab).swapped = layout.arrange(directory.read("kubeadm"))
    lab.requirements = [SimpleNamespace(state=state)]
    check = DiskCheck(lab)
    check.watch_endpoint()
    check.require_endpoint(3)
    lab.require_downtime.assert_called_once_with(lab.monitor.add_ping.call_args_list[0].args[0], 3)
    assert str(lab.note.mock_calls).count("haproxy.cfg:17: a slow etcd") == causes


@pytest.mark.parametrize(("third", "state"), [("ok", "not met"), ("failed", "undecided")])
def test_no_load_excuses_an_endpoint_whose_servers_all_respond(
    make: lab_world.Make, third: str, state: str
) -> None:
    lab = make().lab
    lab.monitor.gaps = ((10, 30),)
    lab.monitor.starve(0, 40)
    pings = [Sample(second, second, "ok" if second % 3 else third) for second in range(40)]
    lab.probe_limits.explanations_by_probe["api-read"] = disk_steps.list_reachable_periods(pings, 3)
    lab.require_downtime("api-read", 3)
    assert lab.requirements[-1].state == state


def test_one_stalled_write_among_quick_ones_is_the_figure(lab: DiskLab) -> None:
    check, seconds = begin(lab), [12]

    def write(_: object) -> None:
        lab.hold(seconds.pop() if seconds else 0.02)

    lab.cluster.open_api.return_value.replace_config_map = write
    check.play("the leader", [NODE], 3000)
    assert check.steps[0].write == pytest.approx(12)
    assert check.steps[0].harms == ["a write took over 1 s"]


@pytest.mark.parametrize(("process", "is_lost"), [("100", False), ("200", True), ("", True)])
def test_a_manager_that_exits_has_lost_its_lease(lab: DiskLab, process: str, is_lost: bool) -> None:
    check = begin(lab)
    lab.node.return_value.run.return_value.stdout = process
    check.play("the leader", [NODE], 100)
    assert check.steps[0].lost_lease is is_lost
