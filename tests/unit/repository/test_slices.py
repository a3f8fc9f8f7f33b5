"""The slow tests that CI runs in turn: no drill is forgotten, and all tests are found."""

from __future__ import annotations

import deadline
import pytest
import slices
import yaml

from kubedrill import paths
from kubedrill.cli.commands import testing
from kubedrill.repairs import catalogue
from kubedrill.scenario import discovery

pytest_plugins = ["pytester"]

DRILLS = {drill.name: drill for drill in discovery.drills(paths.repository() / "scenarios")}
# The quick tests that run a drill each time.
ALWAYS = {
    **{
        name: f"test_drills.py::test_the_drill_passes[{name}]"
        for name in ("hello", "drain", "node-failure", "pod-network", "ha-failover")
    },
    "cold-restart": "test_stop_and_restore.py::test_the_drill_passes",
    "selfhosting": "test_drills.py::test_the_control_plane_runs_on_itself",
}
# Turns that are no drills.
OTHERS = {
    "nodes from a distribution's image",
    "a cluster in pods",
    "a long pause",
    "an external etcd",
    "an upgrade behind the load balancer",
    "an upgrade with an external etcd",
    "dual stack",
    "kind in turn",
    "zones, sizes and an older kubelet",
    "lost members of etcd",
    "rehearsals",
    "released drills",
    "the first lessons",
    "the quick start",
    "a saved build",
    "a shop behind an Ingress",
    "addresses of Services",
    "another network plugin",
    "check-ups",
    "ha-failover from another machine",
    "manifests at creation",
    "minikube",
    "official packages",
    "the lines of guides",
    "the newest version, compiled",
}
LABS = {f"lab {one.name}" for one in catalogue.repairs()} | {"an exam", "files in a lab's way"}


class Collected:
    """A plugin that keeps what pytest finds, and what it would run."""

    def __init__(self) -> None:
        self.quick: list[str] = []
        self.slow: list[str] = []
        self.chosen: list[str] = []

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Before any is left out."""
        for item in items:
            if not item.get_closest_marker("vagrant"):
                (self.slow if item.get_closest_marker("slow") else self.quick).append(self.name(item))

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """In the order in which they run."""
        self.chosen = [self.name(item) for item in session.items]

    def name(self, item: pytest.Item) -> str:
        return f"{item.path.name}::{item.name}"


def test_every_drill_on_containers_runs_each_time_or_in_turn() -> None:
    """Whoever adds a drill gives it a test and a turn."""
    turns = {turn.drill for number in range(len(slices.SLICES)) for turn in slices.of(number)}
    in_vms = {name for name, drill in DRILLS.items() if drill.needs.get("provider") == "vagrant"}
    assert turns | ALWAYS.keys() | in_vms == DRILLS.keys() | OTHERS | LABS
    assert not turns & (ALWAYS.keys() | in_vms)


def test_the_newest_version_is_compiled_with_every_fourth_commit() -> None:
    found = [number for number in range(9) if "test_newest_version.py" in {turn.test for turn in slices.of(number)}]
    assert found == [0, 4, 8]


@pytest.mark.parametrize("first", [0, 577])
def test_counts_that_follow_one_another_give_all_slices(first: int) -> None:
    count = len(slices.SLICES)
    assert count <= 8
    assert {slices.of(number) for number in range(first, first + count)} == {
        (*slices.EACH, *part) for part in slices.SLICES
    }


def test_first_the_drills_then_the_other_quick_tests_then_slow_ones_in_turn(pytester: pytest.Pytester) -> None:
    """Real pytest with this repository's tests of clusters."""
    found = Collected()
    root = paths.repository()
    arguments = ["-c", root / "pyproject.toml", "--rootdir", root, "-p", "no:cacheprovider", "--slice=0"]
    pytester.inline_run("--collect-only", "-q", *arguments, root / "tests" / "cluster", plugins=[found])
    quick = sorted(found.quick, key=lambda name: not name.startswith("test_drills.py"))
    assert found.chosen == [*quick, *(name for turn in slices.of(0) for name in found.slow if meant(turn, name))]
    assert set(ALWAYS.values()) <= set(found.quick)
    assert {name.removeprefix("cluster/") for name in testing.FIRST_DRILLS} <= set(ALWAYS.values())
    turns = {turn for number in range(len(slices.SLICES)) for turn in slices.of(number)}
    assert [turn for turn in turns if not any(meant(turn, name) for name in found.slow)] == []
    files = {name.partition("::")[0] for name in found.slow} - {name.partition("::")[0] for name in found.quick}
    assert files - {turn.test.partition("::")[0] for turn in turns} == set(), "each slow file needs a turn"


def test_every_slice_runs_each_night() -> None:
    workflow = yaml.safe_load((paths.repository() / ".github/workflows/nightly.yml").read_text())
    assert workflow["jobs"]["slow"]["strategy"]["matrix"]["slice"] == list(range(len(slices.SLICES)))


def meant(turn: slices.Turn, name: str) -> bool:
    """Whether a turn runs a test, by `Collected.name`."""
    file, _, test = name.partition("::")
    return turn.means(file, test)


def test_each_slice_can_begin_in_a_run_of_82_minutes_of_which_50_are_over() -> None:
    """On a busy machine with nothing built, the quick tests and those of each time take so long."""
    for part in slices.SLICES:
        assert deadline.lacking(str(82 * 60), 50 * 60, part[0].minutes) == ""
