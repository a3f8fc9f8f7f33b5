"""The plan of a CI run, with the tests of this repository and with made-up ones."""

from collections.abc import Sequence

import deadline
import pytest
from planning import estimates, plan, plugin, tables
from planning.names import matches, shorten
from planning.plan import Turn

from kubedrill.drill.nightly import config
from kubedrill.drill.run import discovery
from kubedrill.system import paths

pytest_plugins = ["pytester"]
ROOT = paths.repository()
# Seconds for a slice. A longer turn is a slice by itself.
SLICE_BUDGET = 20 * 60
# Tests that take too long for CI. CONTRIBUTING.md has their commands.
ELSEWHERE = ("host/", "cilium/", "test_vms", "contract/*[vagrant")


class Collector:
    """A plugin that keeps the tests before any is left out."""

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]):
        self.items = list(items)
        return (yield)


def test_the_plans_of_this_repository(pytester: pytest.Pytester) -> None:
    """One test, since collecting takes seconds."""
    collector = Collector()
    options = ["--collect-only", "-qq", "--assert=plain", "-p", "no:cacheprovider"]
    tests = [ROOT / "tests", "--ignore", ROOT / "tests" / "unit"]
    assert pytester.inline_run(*options, *tests, plugins=[collector]).ret == 0
    collected = [shorten(item.nodeid) for item in collector.items]
    planned = [shorten(item.nodeid) for item in collector.items if plugin.has_turn(item)]
    turns = plan.group_tests(planned)

    assert [test for test in set(collected) - set(planned) if not matches(test, ELSEWHERE)] == []
    everything = [*tables.CHANGES, *(f"tests/{test.partition('::')[0]}" for test in planned)]
    for changed_paths in ([], everything):
        assert_that_each_test_runs_in_time(turns, planned, changed_paths)
    assert_that_the_tables_mean_tests(planned)
    assert_that_each_drill_on_containers_asks_for_tests(turns)
    assert_that_the_required_tests_surely_fit(turns)
    slow = {shorten(item.nodeid) for item in collector.items if item.get_closest_marker("slow")}
    assert_that_nights_count_each_slice(turns, slow)


def assert_that_nights_count_each_slice(turns: Sequence[Turn], slow: set[str]) -> None:
    drills = discovery.drills(ROOT / "scenarios")
    night = config.load(drills=[drill.name for drill in drills]).night
    assert night.slices == plan.SLICES
    for number in range(plan.SLICES):
        seconds = 0
        for turn in plan.make_plan(turns, number, []).turns:
            seconds += sum(took for test, took in turn.tests.items() if test in slow)
        assert seconds <= 60 * night.minutes.slice, "raise night.minutes.slice in matrix.toml"


def assert_that_each_test_runs_in_time(
    turns: Sequence[Turn], planned: Sequence[str], changed_paths: Sequence[str]
) -> None:
    ran = set()
    for number in range(plan.SLICES):
        run = plan.make_plan(turns, number, changed_paths)
        fits = plan.sum_seconds(run.slice) <= SLICE_BUDGET or len(run.slice) == 1
        assert fits, f"slice {number} does not fit: add slices"
        now = estimates.PREPARATION
        for turn in run.turns:
            for test, seconds in turn.tests.items():
                assert deadline.lacking(str(82 * 60), now, seconds) == "", test
                now += seconds
                ran.add(test)
        assert round(now) <= 70 * 60
    assert ran == set(planned)


def assert_that_the_tables_mean_tests(planned: Sequence[str]) -> None:
    patterns = [*tables.ALWAYS, *tables.BUILDER, *tables.BASICS]
    patterns += [*estimates.BUILDS, *estimates.TESTS]
    for row in (*tables.CHANGES.values(), *tables.PARTS.values()):
        patterns += row
    for pattern in patterns:
        assert any(matches(test, [pattern]) for test in planned), f"{pattern} means no test"


def assert_that_each_drill_on_containers_asks_for_tests(turns: Sequence[Turn]) -> None:
    for drill in discovery.drills(ROOT / "scenarios"):
        if drill.needs.get("provider") != "vagrant":
            file = drill.body.__globals__["__file__"].removeprefix(f"{ROOT}/")
            patterns = plan.find_patterns([file])
            has_tests = any(matches(test, patterns) for test in plan.list_tests(turns))
            assert has_tests, f"enter {file} in CHANGES"


def assert_that_the_required_tests_surely_fit(turns: Sequence[Turn]) -> None:
    required = plan.make_plan(turns, 0, ["images/base.sh"]).required
    assert 2 * (estimates.PREPARATION + plan.sum_seconds(required)) <= 70 * 60
    for drill in ("[ha-failover]", "[node-failure]", "[drain]", "it_fails["):
        assert any(drill in test for test in required[0].tests), drill
    assert required[1].name == "selfhosting-single"
    assert (
        shorten("cluster/drills/test_drills.py::test_the_drill_passes[ha-failover]")
        in required[0].tests
    )


def test_the_paths_in_the_tables_exist() -> None:
    for start in (*tables.BUILDER_PATHS, *tables.CHANGES):
        assert list(ROOT.glob(f"{start}*")), start


def test_each_package_asks_for_tests() -> None:
    wings = (ROOT / "kubedrill").glob("*/__init__.py")
    rooms = (ROOT / "kubedrill").glob("*/*/__init__.py")
    for module in (*wings, *rooms):
        package = f"{module.parent.relative_to(ROOT)}/"
        assert any(
            start.startswith(package) or package.startswith(start) for start in tables.CHANGES
        ), package


ALWAYS = {
    **{pattern.replace("*", "::"): 1 for pattern in tables.MISSION},
    "test_selfhosting_single.py::test_the_drill_passes": 1.5,
    "test_rehearse_verdicts.py::test_a": 3,
}
ALWAYS_NAMES = ["the drills of the mission", "selfhosting-single", "test_rehearse_verdicts.py"]


def make_turns(**minutes_of_files: float) -> list[Turn]:
    """Return the 8.5 minutes that always run, and a file with one test for each argument."""
    minutes = dict(ALWAYS)
    for file, length in minutes_of_files.items():
        minutes[f"test_{file}.py::test_a"] = length
    turns = []
    for turn in plan.group_tests(minutes):
        turns.append(Turn(turn.name, {test: 60 * minutes[test] for test in turn.tests}))
    return turns


def names(turns: Sequence[Turn]) -> list[str]:
    return [turn.name.removeprefix("test_").removesuffix(".py") for turn in turns]


def test_one_slice_and_the_basics_follow_what_always_runs() -> None:
    turns = make_turns(long_pause=9, down=1, manual=8)
    first, second = plan.make_plan(turns, 0, []), plan.make_plan(turns, plan.SLICES + 1, [])
    assert [turn.name for turn in first.required] == ALWAYS_NAMES
    assert names(first.turns[3:]) == ["long_pause", "down"]
    assert names(second.turns[3:]) == ["manual", "down"]


@pytest.mark.parametrize(
    ("path", "changed"),
    [
        ("kubedrill/learn/addons/manager.py", ["addon_drill"]),
        ("kubedrill/apps/rehearsal/play/events.py", ["rehearse"]),
        ("tests/cluster/operations/test_long_pause.py", ["long_pause"]),
        ("tests/cluster/rehearsal/test_rehearse.py", ["rehearse"]),
        ("scenarios/long_pause.py", ["long_pause"]),
        ("tests/cluster/test_deleted.py", []),
        ("docs/kubedrill/addons/a.md", []),
    ],
)
def test_a_changed_path_asks_for_its_tests(path: str, changed: list[str]) -> None:
    run = plan.make_plan(make_turns(addon_drill=2, rehearse=1, long_pause=1), 9, [path])
    assert names(run.extra) == changed


def test_the_slice_goes_before_changed_paths_and_those_before_the_basics() -> None:
    turns = make_turns(long_pause=20, rehearse=19, addon_drill=14, bench_peer=2, down=11)
    changed = [
        "kubedrill/bench/a.py",
        "kubedrill/learn/addons/a.py",
        "kubedrill/apps/rehearsal/a.py",
    ]
    run = plan.make_plan(turns, 0, changed)
    assert names(run.turns[3:]) == ["long_pause", "rehearse", "bench_peer"]
    assert names(run.left_out) == ["addon_drill", "down"]


def test_no_turn_is_planned_twice() -> None:
    turns = make_turns(stock_kernel=3, containerd_store=2, faults_on_nodes=1)
    for number in range(3):
        run = plan.make_plan(
            turns, number, ["images/base.sh", "kubedrill/drill/faults/node/nodes.py"]
        )
        assert names(run.turns[3:]) == ["stock_kernel", "containerd_store", "faults_on_nodes"]


@pytest.mark.parametrize("path", ["images/base.sh", "tests/cluster/builds/test_stock_kernel.py"])
def test_a_changed_builder_requires_its_tests_however_long_they_take(path: str) -> None:
    turns = make_turns(containerd_store=20, stock_kernel=20)
    required = plan.make_plan(turns, 5, [path]).required
    assert names(required)[3:] == ["stock_kernel", "containerd_store"]
    assert len(plan.make_plan(turns, 5, ["docs/images/a.png"]).required) == 3


def test_a_required_test_must_be_collected() -> None:
    with pytest.raises(pytest.UsageError, match=r"test_containerd_store\.py"):
        plan.make_plan(make_turns(stock_kernel=1), 0, ["images/base.sh"])


def test_a_file_is_one_turn_but_for_its_parts() -> None:
    network, drain = (
        "test_drills.py::test_passes[pod-network]",
        "test_drills.py::test_passes[drain]",
    )
    control, saved = "test_drills.py::test_fails[hello: a]", "test_drills.py::test_a_saved_run"
    turns = plan.group_tests([network, drain, control, saved])
    assert [list(turn.tests) for turn in turns] == [[network, control], [drain, saved]]


def test_the_first_test_of_a_turn_includes_the_cluster_and_the_builds() -> None:
    first, second = "test_shop.py::test_a", "test_shop.py::test_b"
    seconds = estimates.TESTS["test_shop.py"]
    preparation = estimates.CLUSTER + estimates.BUILDS["test_shop.py"]
    (turn,) = plan.group_tests([first, second])
    assert turn.tests == {first: seconds + preparation, second: seconds}


def test_an_unknown_test_outside_tests_cluster_gets_the_usual_seconds() -> None:
    (turn,) = plan.group_tests(["new/test_a.py::test_a"])
    assert turn.seconds == estimates.USUAL
