"""The plan of a CI run, with the tests of this repository and with made-up ones."""

from __future__ import annotations

from collections.abc import Sequence

import deadline
import pytest
import yaml
from planning import estimates, plan, plugin, tables, times
from planning.names import matches, shorten
from planning.plan import Turn

from kubedrill.cli.commands import testing
from kubedrill.scenario import discovery
from kubedrill.system import paths

pytest_plugins = ["pytester"]
ROOT = paths.repository()
# Tests that take too long for CI. docs/contributing.md has their commands.
ELSEWHERE = ("host/", "test_vms", "contract/*[vagrant")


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
    turns = plan.group_tests(planned, times.load())

    assert [test for test in set(collected) - set(planned) if not matches(test, ELSEWHERE)] == []
    assert_that_each_test_runs_in_time(turns, planned)
    assert_that_the_tables_mean_tests(planned)
    assert_that_the_required_tests_surely_fit(turns)


def assert_that_each_test_runs_in_time(turns: Sequence[Turn], planned: Sequence[str]) -> None:
    ran = set()
    for number in range(plan.SLICES):
        run = plan.make_plan(turns, number, [])
        assert run.no_time == [], f"slice {number} does not fit: split a turn, or add slices"
        now = estimates.PREPARATION
        for turn in run.turns:
            for test, seconds in turn.tests.items():
                assert deadline.lacking(str(82 * 60), now, seconds) == "", test
                now += seconds
                ran.add(test)
        assert now <= 70 * 60
    assert ran == set(planned)


def assert_that_the_tables_mean_tests(planned: Sequence[str]) -> None:
    patterns = [*tables.ALWAYS, *tables.BUILDER, *tables.BASICS]
    patterns += [*estimates.BUILDS, *estimates.TESTS]
    for row in (*tables.CHANGES.values(), *tables.PARTS.values()):
        patterns += row
    for pattern in patterns:
        assert any(matches(test, [pattern]) for test in planned), f"{pattern} means no test"


def assert_that_the_required_tests_surely_fit(turns: Sequence[Turn]) -> None:
    required = plan.make_plan(turns, 0, ["images/base.sh"]).required
    assert plan.total(required) <= plan.FIRST_BUDGET
    assert {shorten(test) for test in testing.FIRST_DRILLS} <= set(required[0].tests)


def test_the_paths_in_the_tables_exist() -> None:
    for start in (*tables.BUILDER_PATHS, *tables.CHANGES):
        assert list(ROOT.glob(f"{start}*")), start


def test_each_package_asks_for_tests() -> None:
    for module in (ROOT / "kubedrill").glob("*/__init__.py"):
        package = f"kubedrill/{module.parent.name}/"
        assert any(start.startswith(package) for start in tables.CHANGES), package


def test_each_drill_on_containers_asks_for_tests() -> None:
    for drill in discovery.drills(ROOT / "scenarios"):
        if drill.needs.get("provider") != "vagrant":
            file = drill.body.__globals__["__file__"].removeprefix(f"{ROOT}/")
            assert file in tables.CHANGES, drill.name


def test_every_slice_runs_each_night() -> None:
    workflow = yaml.safe_load((ROOT / ".github/workflows/nightly.yml").read_text())
    assert workflow["jobs"]["slow"]["strategy"]["matrix"]["slice"] == list(range(plan.SLICES))


ALWAYS = {
    "test_drills.py::test_the_drill_passes[hello]": 3,
    "test_rehearse_verdicts.py::test_a": 3,
    "test_checkup.py::test_a_rule[one-replica]": 3,
}
ALWAYS_NAMES = ["hello and ha-failover", "test_rehearse_verdicts.py", "one patch of checkup"]


def make_turns(**minutes_of_files: float) -> list[Turn]:
    """Return the 10 minutes that always run, and a file with one test for each argument."""
    minutes = dict(ALWAYS)
    for file, length in minutes_of_files.items():
        minutes[f"test_{file}.py::test_a"] = length
    return plan.group_tests(minutes, {test: 60 * length for test, length in minutes.items()})


def names(turns: Sequence[Turn]) -> list[str]:
    return [turn.name.removeprefix("test_").removesuffix(".py") for turn in turns]


def test_without_changes_the_basics_and_one_slice_follow_what_always_runs() -> None:
    turns = make_turns(long_pause=9, down=1, manual=8)
    first, second = plan.make_plan(turns, 0, []), plan.make_plan(turns, plan.SLICES + 1, [])
    assert [turn.name for turn in first.first_choices] == ALWAYS_NAMES
    assert names(first.later) == ["down", "long_pause"]
    assert names(second.later) == ["down", "manual"]


@pytest.mark.parametrize(
    ("path", "changed"),
    [
        ("kubedrill/faults/delay.py", ["faults_on_nodes"]),
        ("kubedrill/rehearsal/events.py", ["rehearse"]),
        ("tests/cluster/test_long_pause.py", ["long_pause"]),
        ("tests/cluster/test_rehearse.py", ["rehearse"]),
        ("tests/cluster/test_deleted.py", []),
        ("docs/kubedrill/faults/a.md", []),
    ],
)
def test_a_changed_path_makes_its_tests_first_choices(path: str, changed: list[str]) -> None:
    run = plan.make_plan(make_turns(faults_on_nodes=1, rehearse=1, long_pause=1), 0, [path])
    assert names(run.changed) == changed
    assert len(set(names(run.turns))) == len(run.turns)


def test_first_choices_fit_a_slow_machine_and_the_rest_goes_before_the_slice() -> None:
    turns = make_turns(long_pause=20, rehearse=15, addon_drill=14, bench_peer=2, down=5)
    changed = ["kubedrill/bench/a.py", "kubedrill/addons/a.py", "kubedrill/rehearsal/a.py"]
    run = plan.make_plan(turns, 0, changed)
    assert names(run.changed) == ["rehearse", "bench_peer"]
    assert names(run.later) == ["down", "addon_drill"]
    assert names(run.no_time) == ["long_pause"]


def test_first_choices_leave_time_for_the_basics() -> None:
    run = plan.make_plan(make_turns(rehearse=15, down=40), 0, ["kubedrill/rehearsal/a.py"])
    assert (names(run.changed), names(run.later)) == ([], ["down"])
    assert names(run.no_time) == ["rehearse"]


def test_changed_tests_that_do_not_fit_together_take_turns() -> None:
    turns = make_turns(manual=31, long_pause=30)
    changed = ["tests/cluster/test_manual.py", "tests/cluster/test_long_pause.py"]
    assert names(plan.make_plan(turns, 0, changed).later) == ["manual"]
    assert names(plan.make_plan(turns, 1, changed).later) == ["long_pause"]


@pytest.mark.parametrize("path", ["images/base.sh", "tests/cluster/test_stock_kernel.py"])
def test_a_changed_builder_requires_its_tests_however_long_they_take(path: str) -> None:
    turns = make_turns(containerd_store=20, stock_kernel=20)
    required = plan.make_plan(turns, 5, [path]).required
    assert names(required)[3:] == ["stock_kernel", "containerd_store"]
    assert len(plan.make_plan(turns, 5, ["docs/images/a.png"]).required) == 3


def test_a_required_test_must_be_collected() -> None:
    with pytest.raises(plan.MissingTests, match=r"test_containerd_store\.py"):
        plan.make_plan(make_turns(stock_kernel=1), 0, ["images/base.sh"])


def test_a_file_is_one_turn_but_for_its_parts() -> None:
    drain, hello = "test_drills.py::test_passes[drain]", "test_drills.py::test_passes[hello]"
    control, saved = "test_drills.py::test_fails[hello: a]", "test_drills.py::test_a_saved_run"
    turns = plan.group_tests([drain, hello, control, saved], {})
    assert [list(turn.tests) for turn in turns] == [[drain, control], [hello, saved]]


def test_a_measured_time_replaces_the_estimate_but_not_the_builds() -> None:
    first, second = "test_shop.py::test_a", "test_shop.py::test_b"
    (measured,) = plan.group_tests([first, second], {first: 7, second: 9})
    assert measured.tests == {first: 7 + estimates.BUILDS["test_shop.py"], second: 9}
    assert not measured.estimated
    (mixed,) = plan.group_tests([first, second], {first: 7})
    assert mixed.tests[second] == estimates.TESTS["test_shop.py"]
    assert mixed.estimated
