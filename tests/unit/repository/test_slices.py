"""The slow tests that CI runs in turn: no drill is forgotten, and all tests are found."""

from __future__ import annotations

import re
import sys
from pathlib import Path

import deadline
import pytest
import slices
import yaml

from kubedrill import paths, shell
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
    "a broken first run",
    "build scripts in a stock kernel",
    "the containerd image store",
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


def history(*commits: tuple[float, str]) -> str:
    """Return a history as .ci/run writes it, from the hour and the changed file of each commit."""
    return "".join(f"\0{round(hour * 3600)}\n\nREADME.md\n{file}\n" for hour, file in commits)


@pytest.mark.parametrize(
    ("log", "changed"),
    [
        pytest.param("", True, id="shallow"),
        pytest.param(history((100, "images/base.sh")), True, id="HEAD"),
        pytest.param(history((100, "a"), (76, "kubedrill/images/oci.py")), True, id="24 hours"),
        pytest.param(history((100, "a"), (75.9, "images/base.sh")), False, id="earlier"),
        pytest.param(history((100, "a"), (1, "b"), (99, "images/a")), True, id="out of order"),
        pytest.param(history((100, "tests/cluster/test_stock_kernel.py")), True, id="the test"),
        pytest.param(history((100, "docs/images/a.png")), False, id="other files"),
        pytest.param("\x00100\n", False, id="an empty commit"),
    ],
)
def test_the_commits_of_the_last_day_count(log: str, changed: bool) -> None:
    assert slices.changed_lately(log) is changed


def test_the_paths_of_the_builder_exist() -> None:
    for prefix in slices.BUILDER:
        assert list(paths.repository().glob(f"{prefix}*")), prefix


@pytest.mark.parametrize("number", range(len(slices.SLICES)))
def test_a_changed_builder_adds_its_tests_once_before_the_slice(number: int) -> None:
    turns = slices.of(number, builder_changed=True)
    assert [turn.test.partition("::")[0] for turn in turns[:4]] == [
        "test_stock_kernel.py",
        "test_containerd_store.py",
        "test_upgrade_drill.py",
        "test_broken_first_run.py",
    ]
    assert len(set(turns)) == len(turns)
    assert set(slices.of(number)) <= set(turns)


def run_without_time(directory: Path, log: str, *files: str) -> shell.Result:
    """Run real pytest as CI does, after the deadline: no test of a cluster begins."""
    (directory / "history").write_text(log)
    environment = {slices.HISTORY: str(directory / "history"), deadline.VARIABLE: "1"}
    options = ["-p", "no:cacheprovider", "--verbose", "--slice=0"]
    command = [sys.executable, "-m", "pytest", *options, *files]
    tests = paths.repository() / "tests" / "cluster"
    return shell.run(command, env=environment, cwd=tests, check=False, timeout=300)


FILES = ("test_down.py", "test_containerd_store.py", "test_stock_kernel.py")


def test_required_tests_come_first_and_fail_if_they_are_skipped(tmp_path: Path) -> None:
    result = run_without_time(tmp_path, history((1, "images/base.sh")), *FILES)
    assert result.status == 1, result.output
    outcomes = {}
    for file, outcome in re.findall(r"^(\w+\.py)::.* (ERROR|SKIPPED)", result.stdout, re.MULTILINE):
        outcomes[file] = outcome
    assert list(outcomes.items()) == [
        ("test_stock_kernel.py", "ERROR"),
        ("test_containerd_store.py", "ERROR"),
        ("test_down.py", "SKIPPED"),
    ]
    assert "the builder has changed, but this test did not run" in result.stdout


def test_nothing_is_required_if_the_builder_is_unchanged(tmp_path: Path) -> None:
    result = run_without_time(tmp_path, history((1, "docs/builds.md")), *FILES)
    assert result.status == 0, result.output


def test_a_required_test_must_be_collected(tmp_path: Path) -> None:
    result = run_without_time(tmp_path, "", "test_stock_kernel.py")
    assert result.status != 0
    assert "test_containerd_store.py was not collected" in result.output
