"""How jobs are shared out, and the released module `kubedrill.matrix.run`."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from kubedrill.matrix.run import DrillResult

from kubedrill.cli.commands import matrix
from kubedrill.errors import InvalidSpec
from kubedrill.matrix import plan, run
from kubedrill.matrix.plan import Group, Job
from kubedrill.system import paths
from kubedrill.system.shell import TerminalExit
from kubedrill.terminal.console import Console


def told(verdict: str, reason: str, cause: str = "") -> str:
    """What the plugin says of a drill in a JUnit file."""
    found = {"verdict": verdict, "cause": cause, "reason": reason}
    items = "".join(f'<property name="{name}" value="{value}"/>' for name, value in found.items())
    tag = "failure" if verdict == "failed" else "error"
    return f"<properties>{items}</properties><{tag}>in other words</{tag}>"


# What pytest writes of drills that end in some way.
KINDS = {
    "failed": told("failed", "it was bad"),
    "inconclusive": told("inconclusive", "it was bad"),
    "skipped": '<skipped message="it was bad">x.py:1: it was bad</skipped>',
    "bug": (
        '<failure message="IndexError: it was bad">self = the item\n\n'
        "    def runtest(self)</failure>"
    ),
    "error": '<error message="failed on setup with OSError">setup_module\nOSError</error>',
}


class TestShards:
    JOBS = tuple(
        Job(f"j{number}", {}, (), minutes) for number, minutes in enumerate([10, 50, 20, 30, 40])
    )

    @pytest.mark.parametrize("of", [1, 2, 3, 5, 7])
    def test_every_job_is_in_one(self, of: int) -> None:
        parts = [plan.select_shard(self.JOBS, part, of) for part in range(1, of + 1)]
        assert sorted(job.name for part in parts for job in part) == ["j0", "j1", "j2", "j3", "j4"]

    def test_they_take_about_equally_long(self) -> None:
        sums = [
            sum(job.minutes for job in plan.select_shard(self.JOBS, part, 2)) for part in (1, 2)
        ]
        assert sorted(sums) == [70, 80]

    @pytest.mark.parametrize("typed", ["0/2", "3/2", "1", "1/0", "a/b", "1/2/3", "-1/2"])
    def test_mistyped(self, typed: str, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(plan, "build_plan", lambda *_: plan.MatrixPlan(self.JOBS, ()))
        with pytest.raises(InvalidSpec, match="not a part of the matrix"):
            matrix.show(Console(), shard=typed, job="", as_json=False)


class TestRun:
    JOBS = (
        Job(
            "one",
            {"provider": "docker"},
            (Group({"workers": 2}, ("a", "b")), Group({"workers": 1}, ("c",))),
            9,
        ),
        Job("two", {"provider": "vagrant"}, (Group({}, ("a",)),), 9),
    )

    class Terminal:
        """What stands for the user's terminal: pytest that ends each drill as told."""

        def __init__(self, **ends: str) -> None:
            self.ends = ends
            self.setups: list[list[str]] = []
            self.runs: list[list[str]] = []

        def __call__(self, argv: Sequence[str]) -> TerminalExit:
            if "pytest" not in argv:
                self.setups.append(list(argv)[argv.index("setup") + 1 :])
                return TerminalExit(int(self.ends.get("setup", "0")))
            names = [word.removeprefix("--drill=") for word in argv if word.startswith("--drill=")]
            self.runs.append(names)
            ended = next(
                (
                    self.ends[name]
                    for name in names
                    if self.ends.get(name, "").startswith("status ")
                ),
                "0",
            )
            status, interrupted = (
                int(ended.split()[-1]),
                any(self.ends.get(name) == "ctrl-c" for name in names),
            )
            cases = "".join(self.case(name) for name in names if not status and not interrupted)
            file = next(
                word.removeprefix("--junitxml=") for word in argv if word.startswith("--junitxml=")
            )
            Path(file).write_text(f"<testsuites><testsuite>{cases}</testsuite></testsuites>")
            return TerminalExit(2 if interrupted else status, interrupted)

        def case(self, name: str) -> str:
            if self.ends.get(name) == "gone":
                return ""
            inside = KINDS.get(self.ends.get(name, ""), "")
            return f'<testcase name="{name}" time="12.5">{inside}</testcase>'

    def results(self, **ends: str) -> list[tuple[str, str, str, str]]:
        found = run.run(self.JOBS, lambda _: None, self.Terminal(**ends))
        return [(one.job, one.drill, one.outcome, one.reason) for one in found]

    def test_it_goes_on_after_a_failure(self) -> None:
        assert self.results(a="failed", b="inconclusive", c="skipped") == [
            ("one", "a", "failed", "it was bad"),
            ("one", "b", "inconclusive", "it was bad"),
            ("one", "c", "inconclusive", "it was bad"),
            ("two", "a", "failed", "it was bad"),
        ]

    def test_a_crash_is_a_failure(self) -> None:
        """Only a drill that says itself that it says nothing is inconclusive."""
        assert self.results(a="bug", b="error")[:2] == [
            ("one", "a", "failed", "IndexError: it was bad"),
            ("one", "b", "failed", "failed on setup with OSError"),
        ]

    def test_one_that_left_no_result_is_a_failure(self) -> None:
        assert self.results(b="gone")[1] == (
            "one",
            "b",
            "failed",
            "did not run: pytest ended with status 0",
        )

    @pytest.mark.parametrize("status", [2, 3, 4, 5, -9, -11])
    def test_pytest_that_ends_without_results_is_a_failure_and_ends_nothing_else(
        self, status: int
    ) -> None:
        """2: a file cannot be imported; 3: a crash; 4: a wrong flag; 5: no such drill;
        out of memory, SIGSEGV.
        """
        why = f"did not run: pytest ended with status {status}"
        assert self.results(c=f"status {status}") == [
            ("one", "a", "passed", ""),
            ("one", "b", "passed", ""),
            ("one", "c", "failed", why),
            ("two", "a", "passed", ""),
        ]

    def test_a_setup_that_fails_is_a_failure(self) -> None:
        """What is never tried is never red, else."""
        assert {outcome for _, _, outcome, _ in self.results(setup="1")} == {"failed"}

    @pytest.mark.parametrize("status", ["130", "143", "-2", "-15"])
    def test_a_setup_that_is_interrupted_ends_all(self, status: str) -> None:
        found = self.results(setup=status)
        assert {(outcome, why) for _, _, outcome, why in found} == {("inconclusive", "interrupted")}
        assert len(found) == 4

    def test_ctrl_c_ends_all(self) -> None:
        terminal = self.Terminal(c="ctrl-c")
        found = run.run(self.JOBS, lambda _: None, terminal)
        assert terminal.runs == [["a", "b"], ["c"]]
        assert [(one.drill, one.outcome, one.reason) for one in found] == [
            ("a", "passed", ""),
            ("b", "passed", ""),
            ("c", "inconclusive", "interrupted"),
            ("a", "inconclusive", "interrupted"),
        ]

    def test_one_that_is_told_to_end_ends_all(self) -> None:
        assert [outcome for _, _, outcome, _ in self.results(a="status -15")] == [
            "inconclusive"
        ] * 4

    def test_each_provider_is_set_up(self) -> None:
        terminal = self.Terminal()
        run.run(self.JOBS, lambda _: None, terminal)
        assert terminal.setups == [[], ["--provider", "vagrant"]]

    @pytest.mark.parametrize(
        ("outcomes", "status"),
        [
            ([], 0),
            (["passed"], 0),
            (["passed", "inconclusive"], 3),
            (["inconclusive", "failed", "passed"], 1),
        ],
    )
    def test_exit_status(self, outcomes: list[Any], status: int) -> None:
        assert (
            run.exit_status([DrillResult("j", "d", outcome, 1) for outcome in outcomes]) == status
        )

    @pytest.mark.slow
    def test_pytest_itself_understands_the_command(
        self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        """Real pytest, a real drill file: no cluster fits 3 control planes within 1,
        and that is inconclusive.
        """
        (tmp_path / "scenarios").mkdir()
        (tmp_path / "scenarios" / "it.py").write_text(
            "from kubedrill.scenario import scenario\n\n@scenario(control_planes=3)\ndef it(lab):\n"
            "    '''It.'''\n"
        )
        monkeypatch.setattr(paths, "repository", lambda: tmp_path)
        job = Job(
            "j", {}, (Group({"controlPlanes": 1, "proxyMode": "nftables"}, ("it", "gone")),), 1
        )

        def terminal(argv: Sequence[str]) -> TerminalExit:
            return TerminalExit(
                0 if "setup" in argv else run.shell.run(argv, check=False, timeout=60).status
            )

        it, gone = run.run([job], lambda _: None, terminal)
        assert it.outcome == "inconclusive"
        assert it.reason == "no cluster to run it on: it needs controlPlanes 3 or more"
        assert (gone.outcome, gone.reason) == ("failed", "did not run: pytest ended with status 3")
        # A file that cannot be imported: pytest ends as after Ctrl-C, but nobody has interrupted
        # it.
        (tmp_path / "scenarios" / "other.py").write_text("import there_is_no_such_module\n")
        assert {(one.outcome, one.reason) for one in run.run([job], lambda _: None, terminal)} == {
            ("failed", "did not run: pytest ended with status 2")
        }

    @pytest.mark.parametrize(
        ("cause", "outcome"), [("busy", "inconclusive"), ("", "inconclusive"), ("other", "failed")]
    )
    def test_only_busy_cores_excuse_a_drill_without_a_verdict(
        self, tmp_path: Path, cause: str, outcome: str
    ) -> None:
        case = told("inconclusive", "why", cause)
        (tmp_path / "it.xml").write_text(
            f'<testsuite><testcase name="it" time="1">{case}</testcase></testsuite>'
        )
        (found,) = run.read("j", ["it"], tmp_path / "it.xml", TerminalExit(3))
        assert (found.outcome, found.reason) == (outcome, "why")
