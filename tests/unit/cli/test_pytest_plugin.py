"""Drills as pytest items: which are collected, what their verdicts become,
and sessions that have none.
"""

import json
from typing import Any
from xml.etree import ElementTree

import drill_session
import pytest
import stored_data
from drill_session import HEADER, Fakes, drills, write
from fake_node import Call, FakeNode
from fake_provider import FakeProvider

from kubedrill.cli.drill_runs import pytest_plugin
from kubedrill.cli.drill_runs.pytest_plugin import DrillItem
from kubedrill.cluster.operate.data import node_files
from kubedrill.drill.faults import user_data
from kubedrill.drill.probes import own_service
from kubedrill.drill.run import discovery, runner
from kubedrill.drill.run.user_services.watching import Watching
from kubedrill.system.shell import Result

pytestmark = pytest.mark.signals

pytest_plugins = ["pytester"]

fakes = drill_session.fakes  # a fixture


@pytest.mark.parametrize("options", [[], ["--drill-delete-emptydir-data"]])
def test_only_an_option_lets_drills_delete_empty_dirs(
    pytester: pytest.Pytester, fakes: Fakes, monkeypatch: pytest.MonkeyPatch, options: list[str]
) -> None:
    def answer(_node: FakeNode, call: Call) -> Result:
        pod = stored_data.pod("shop/redis-0", "lab-worker-1", {"emptyDir": {}})
        is_survey = call.argv[0] == "kubectl"
        return Result(0, json.dumps({"items": [pod]}) if is_survey else node_files.FILES, "")

    cluster = FakeProvider(script=answer).lab(1, 1)
    refusals = []

    def run(*arguments: Any, **named: Any) -> Any:
        refusals.append(user_data.find_refusal(cluster, "lab-worker-1"))
        return fakes.run(*arguments, **named)

    monkeypatch.setattr(runner, "run", run)
    write(pytester, scenarios__a=drills(one="passed"))
    pytester.runpytest("--drill-cluster=lab", *options).assert_outcomes(passed=1)
    assert (refusals == [None]) == bool(options)


class TestCollection:
    def test_only_folders_named_scenarios(self, pytester: pytest.Pytester, fakes: Fakes) -> None:
        write(
            pytester,
            scenarios__a=drills(one="passed"),
            deep__scenarios__b=drills(two="passed"),
            other__c=drills(three="passed"),
            other__test_d=drills(four="passed") + "def test_it(): pass\n",
            scenarios__sub__e=drills(five="passed"),
        )
        result = pytester.runpytest()
        assert sorted(fakes.names()) == ["one", "two"]
        result.assert_outcomes(passed=3)  # with test_it

    @pytest.mark.parametrize("argument", [".", "scenarios", "scenarios/a.py"])
    def test_each_once_however_it_is_asked_for(
        self, pytester: pytest.Pytester, fakes: Fakes, argument: str
    ) -> None:
        write(pytester, scenarios__a=drills(one="passed", two="passed"))
        pytester.runpytest(argument).assert_outcomes(passed=2)
        assert fakes.names() == ["one", "two"]

    def test_a_drill_imports_a_module_beside_it(
        self, pytester: pytest.Pytester, fakes: Fakes
    ) -> None:
        write(
            pytester,
            scenarios__a="from shared_limits import A\n" + drills(one="passed"),
            scenarios__shared_limits="A = 1",
        )
        pytester.runpytest("--import-mode=importlib").assert_outcomes(passed=1)

    def test_by_its_id(self, pytester: pytest.Pytester, fakes: Fakes) -> None:
        write(pytester, scenarios__a=drills(one="passed", two_three="passed"))
        pytester.runpytest("scenarios/a.py::two-three").assert_outcomes(passed=1)
        assert fakes.names() == ["two-three"]

    def test_a_file_that_pytest_takes_by_itself_is_not_taken_twice(
        self, pytester: pytest.Pytester, fakes: Fakes
    ) -> None:
        write(
            pytester,
            scenarios__one_test=drills(one="passed"),
            scenarios__test_two=drills(two="passed"),
        )
        pytester.runpytest().assert_outcomes(passed=2)

    def test_conftest_and_init_hold_no_drills(
        self, pytester: pytest.Pytester, fakes: Fakes
    ) -> None:
        write(
            pytester,
            scenarios__conftest=drills(one="passed"),
            scenarios____init__=drills(two="passed"),
            scenarios__a=drills(three="passed"),
        )
        pytester.runpytest()
        assert fakes.names() == ["three"]

    def test_imported_ones_are_not_collected_again(
        self, pytester: pytest.Pytester, fakes: Fakes
    ) -> None:
        write(
            pytester,
            scenarios__a=drills(one="passed"),
            scenarios__b="from a import one\n" + drills(two="passed"),
        )
        pytester.runpytest().assert_outcomes(passed=2)
        assert fakes.names() == ["one", "two"]

    @pytest.mark.parametrize(
        ("arguments", "ran"),
        [
            ([], ["one", "two", "three-four"]),
            (["--drill=two"], ["two"]),
            (["--drill=three-four", "--drill", "one"], ["one", "three-four"]),
            (["--drill=nonsense"], []),
        ],
    )
    def test_filter(
        self, pytester: pytest.Pytester, fakes: Fakes, arguments: list[str], ran: list[str]
    ) -> None:
        write(
            pytester,
            scenarios__a=drills(one="passed", two="passed"),
            scenarios__b=drills(three_four="passed"),
        )
        result = pytester.runpytest("scenarios", *arguments)
        assert fakes.names() == ran
        assert result.ret == (pytest.ExitCode.OK if ran else pytest.ExitCode.NO_TESTS_COLLECTED)

    @pytest.mark.thorough
    @pytest.mark.parametrize("package", [False, True])
    @pytest.mark.parametrize("mode", ["prepend", "importlib"])
    def test_a_copied_drill_runs_instead_of_ours(
        self, pytester: pytest.Pytester, fakes: Fakes, mode: str, package: bool
    ) -> None:
        """Its file has the same name; the other drills of that file stay ours."""
        write(
            pytester,
            scenarios__node_failure=drills(node_failure="passed"),
            scenarios__dns=drills(one="passed"),
        )
        if package:
            write(pytester, scenarios____init__="")
        result = pytester.runpytest(
            discovery.built_in_directory(),
            "scenarios",
            f"--import-mode={mode}",
            "--drill=node-failure",
            "--drill=one",
        )
        result.assert_outcomes(passed=2, deselected=1)
        assert sorted(fakes.names()) == ["node-failure", "one"]
        shown = pytester.runpytest(
            discovery.built_in_directory(),
            "scenarios",
            f"--import-mode={mode}",
            "--collect-only",
            "-q",
        ).outlines
        assert sum("::node-failure-default" in line for line in shown) == 1
        assert sum("::dns" in line for line in shown) == 1

    def test_those_with_hollow_nodes_come_last(
        self, pytester: pytest.Pytester, fakes: Fakes
    ) -> None:
        """Their cluster stays until the end of the session."""
        many = '\n@scenario(hollow=9)\ndef many(lab):\n    """passed"""\n'
        write(
            pytester,
            scenarios__a=HEADER + many + drills(one="passed"),
            scenarios__b=drills(two="passed"),
        )
        pytester.runpytest("scenarios").assert_outcomes(passed=3)
        assert fakes.names() == ["one", "two", "many"]

    def test_a_file_that_cannot_be_imported_is_no_pass(
        self, pytester: pytest.Pytester, fakes: Fakes
    ) -> None:
        write(
            pytester,
            scenarios__a=drills(one="passed"),
            scenarios__b="import there_is_no_such_module\n",
        )
        assert pytester.runpytest("scenarios").ret == pytest.ExitCode.INTERRUPTED
        assert fakes.names() == []

    def test_slow_ones_run_where_they_are_asked_for(
        self, pytester: pytest.Pytester, fakes: Fakes
    ) -> None:
        write(pytester, scenarios__a=drills(one="passed", slow_one="passed"))
        pytester.runpytest("scenarios").assert_outcomes(passed=1, skipped=1)
        assert fakes.ran == ["one"]
        fakes.ran.clear()
        pytester.runpytest("scenarios", "--drill-slow").assert_outcomes(passed=2)
        assert fakes.ran == ["one", "slow-one"]

    def test_a_runbook_runs_only_if_named_and_after_all_others(
        self, pytester: pytest.Pytester, fakes: Fakes
    ) -> None:
        """It changes its cluster for good."""
        with_runbook = '\n@scenario(runbook=True)\ndef one(lab):\n    """passed"""\n'
        write(pytester, scenarios__a=drills() + with_runbook, scenarios__b=drills(two="passed"))
        pytester.runpytest("scenarios", "--drill-slow", "--drill-cluster=mine").assert_outcomes(
            passed=1, skipped=1
        )
        fakes.ran.clear()
        pytester.runpytest("scenarios", "--drill=one", "--drill=two")
        assert fakes.names() == ["two", "one"]

    def test_those_in_vms_run_where_they_are_named(
        self, pytester: pytest.Pytester, fakes: Fakes
    ) -> None:
        """Whoever has containers alone is not bothered by them."""
        in_vms = '\n@scenario(provider="vagrant")\ndef two(lab):\n    """passed"""\n'
        write(pytester, scenarios__a=drills(one="passed") + in_vms)
        pytester.runpytest("scenarios").assert_outcomes(passed=1, skipped=1)
        for arguments in (["--drill=two"], ["--drill-cluster=vms"]):
            fakes.ran.clear()
            pytester.runpytest("scenarios", *arguments)
            assert "two" in fakes.ran


class TestADrillThatTheHostCannotPlay:
    FILE = drills(one="passed", two="unsupported", three="passed")

    def test_all_skips_it(self, pytester: pytest.Pytester, fakes: Fakes) -> None:
        write(pytester, scenarios__a=self.FILE)
        result = pytester.runpytest("scenarios", "-rs")
        result.assert_outcomes(passed=2, skipped=1)
        assert (result.ret, fakes.names()) == (0, ["one", "three"])
        assert "cannot run on this host: no NFQUEUE" in result.stdout.str()

    def test_the_junit_file_names_it_and_loses_no_other(
        self, pytester: pytest.Pytester, fakes: Fakes
    ) -> None:
        write(pytester, scenarios__a=self.FILE)
        names, junit = ["one", "two", "three"], pytester.path / "junit.xml"
        result = pytester.runpytest(
            "scenarios", f"--junitxml={junit}", *(f"--drill={name}" for name in names)
        )
        assert result.ret == pytest_plugin.INCONCLUSIVE
        cases = ElementTree.parse(junit).iter("testcase")
        properties = {
            case.get("name"): {
                item.get("name"): item.get("value") for item in case.iter("property")
            }
            for case in cases
        }
        assert [properties[name].get("verdict") for name in names] == [None, "inconclusive", None]
        result.assert_outcomes(passed=2, errors=1)
        assert properties["two"]["reason"].split() == [
            "not",
            "on",
            "this",
            "host",
            "no",
            "NFQUEUE",
            "->",
            "use",
            "another",
        ]


class TestVerdicts:
    @pytest.mark.parametrize(
        ("titles", "status"),
        [
            ({"a": "passed", "b": "passed"}, 0),
            ({"a": "passed", "b": "failed"}, 1),
            ({"a": "passed", "b": "inconclusive"}, 3),
            ({"a": "inconclusive", "b": "failed"}, 1),
            ({"a": "failed", "b": "inconclusive"}, 1),
            ({"a": "no cluster"}, 3),
            ({"a": "no kubeconfig", "b": "passed"}, 3),
            ({"a": "full disk", "b": "passed"}, 3),
            ({"a": "bug", "b": "inconclusive"}, 1),
            ({"a": "bug", "b": "failed"}, 1),
            ({"slow_one": "failed"}, 0),
            ({"a": "passed", "b": "ctrl-c", "c": "passed"}, 2),
            ({"a": "SIGTERM", "b": "passed"}, 2),
            ({"a": "SIGHUP", "b": "passed"}, 2),
        ],
        ids=lambda value: ",".join(value.values()) if isinstance(value, dict) else str(value),
    )
    def test_exit_status(
        self, pytester: pytest.Pytester, fakes: Fakes, titles: dict[str, str], status: int
    ) -> None:
        write(pytester, scenarios__x=drills(**titles))
        # in this process, with Ctrl-C left to pytest
        result = pytester.runpytest_inprocess("scenarios", no_reraise_ctrlc=True)
        assert result.ret == status
        assert fakes.closed == 1

    def test_junit(self, pytester: pytest.Pytester, fakes: Fakes) -> None:
        write(
            pytester,
            scenarios__x=drills(
                good="passed",
                bad="failed",
                unclear="inconclusive",
                nowhere="no cluster",
                wrong="bug",
                slow_one="passed",
            ),
        )
        result = pytester.runpytest("scenarios", "--junitxml=out.xml")
        result.assert_outcomes(passed=1, failed=2, errors=2, skipped=1)
        root = ElementTree.parse(pytester.path / "out.xml").getroot()
        cases = {case.get("name"): case for case in root.iter("testcase")}
        assert {name: [part.tag for part in case] for name, case in cases.items()} == {
            "good": [],
            "bad": ["properties", "failure"],
            "unclear": ["properties", "error"],
            "nowhere": ["properties", "error"],
            "wrong": ["failure"],
            "slow-one": ["skipped"],
        }
        properties = {
            name: {one.get("name"): one.get("value") for one in case.iter("property")}
            for name, case in cases.items()
        }
        assert (properties["bad"]["verdict"], properties["unclear"]["verdict"]) == (
            "failed",
            "inconclusive",
        )
        assert (properties["unclear"]["cause"], properties["nowhere"]["cause"]) == ("", "other")
        assert properties["bad"]["reason"] == "why bad\nreport: /runs/one/index.html"
        for name, expected in {
            "bad": [
                "the cluster did not do what it requires",
                "why bad",
                "report: /runs/one/index.html",
            ],
            "unclear": [
                "says nothing about the cluster",
                "why unclear",
                "report: /runs/one/index.html",
            ],
            "nowhere": [
                "says nothing about the cluster",
                "no usable cluster: the cluster 'mine' cannot",
            ],
            "wrong": ["IndexError", "a bug of the drill"],
        }.items():
            text = cases[name][-1].text or ""
            assert not [part for part in expected if part not in text], text
        suite = next(root.iter("testsuite"))
        assert (suite.get("failures"), suite.get("errors"), suite.get("skipped")) == ("2", "2", "1")
        silent = {name for name in cases if properties[name].get("verdict") == "inconclusive"}
        assert silent == {"unclear", "nowhere"}

    def test_a_verdict_is_reported_without_a_traceback(
        self, pytester: pytest.Pytester, fakes: Fakes
    ) -> None:
        write(pytester, scenarios__x=drills(bad="failed", unclear="inconclusive"))
        shown = pytester.runpytest("scenarios").stdout.str()
        assert "why bad" in shown
        assert "why unclear" in shown
        assert "Traceback" not in shown
        assert "pytest_plugin.py" not in shown

    def test_what_to_do_is_shown(self, pytester: pytest.Pytester, fakes: Fakes) -> None:
        """On the terminal, and in the JUnit file that `matrix --run` reads."""
        write(pytester, scenarios__x=drills(nowhere="no cluster", broken="no kubeconfig"))
        outputs = [pytester.runpytest("scenarios", "--junitxml=out.xml").stdout.str()]
        outputs.append((pytester.path / "out.xml").read_text())
        for text in outputs:
            assert "see `kubedrill status`" in text
            assert "run: kubedrill down" in text

    def test_a_set_up_that_crashes_is_no_drill_without_a_verdict(
        self, pytester: pytest.Pytester, fakes: Fakes
    ) -> None:
        broken = "import pytest\n@pytest.fixture\ndef x(): raise OSError\ndef test_it(x): pass\n"
        write(pytester, scenarios__x=drills(a="inconclusive"), test_y=broken)
        assert pytester.runpytest().ret == 1

    @pytest.mark.parametrize("hook", ["pytest_runtest_logstart", "pytest_collection"])
    def test_a_crash_of_pytest_is_no_drill_without_a_verdict(
        self, pytester: pytest.Pytester, fakes: Fakes, hook: str
    ) -> None:
        """pytest itself ends with 3 then."""
        write(pytester, scenarios__x=drills(a="passed"))
        pytester.makeconftest(f"def {hook}():\n    raise OSError('a bug')\n")
        result = pytester.runpytest_inprocess("scenarios", "--drill=a")
        assert "INTERNALERROR" in result.stdout.str() + result.stderr.str()
        assert result.ret == 1

    def test_a_failing_test_beside_drills_stays_a_failure(
        self, pytester: pytest.Pytester, fakes: Fakes
    ) -> None:
        write(
            pytester,
            scenarios__x=drills(a="inconclusive"),
            test_y="def test_it():\n    assert False\n",
        )
        assert pytester.runpytest().ret == 1


class TestBuilds:
    def test_before_there_is_a_cluster(self, pytester: pytest.Pytester, fakes: Fakes) -> None:
        text = drills(a="passed", b="passed").replace(
            "slow=False", "builds=['registry', 'kwok']", 1
        )
        write(pytester, scenarios__x=text)
        pytester.runpytest("scenarios").assert_outcomes(passed=2)
        assert (fakes.built, fakes.clusters) == ([("registry", 0), ("kwok", 0)], ["a", "b"])

    def test_one_that_cannot_be_built(self, pytester: pytest.Pytester, fakes: Fakes) -> None:
        write(pytester, scenarios__x=drills(a="passed").replace("slow=False", "builds=['broken']"))
        result = pytester.runpytest_inprocess("scenarios")
        assert result.ret == 3
        assert (
            "a binary that the drill uses could not be built: broken could not be built"
            in result.stdout.str()
        )
        assert (fakes.clusters, fakes.ran) == ([], [])


class TestPool:
    @pytest.mark.parametrize("flags", [[], ["--drill-cluster=mine"], ["--drill-fresh"]])
    def test_services_of_the_user_need_a_named_cluster(
        self, pytester: pytest.Pytester, fakes: Fakes, flags: list[str]
    ) -> None:
        write(
            pytester,
            scenarios__a=drills(one="passed").replace("@scenario(", "@scenario(reuse=False, "),
        )
        watching = Watching((own_service.parse_service_flag("shop/web:80/", "", (), ""),))
        result = pytester.runpytest("scenarios", f"--drill-watching={watching.dumps()}", *flags)
        assert fakes.clusters == (["one"] if flags else [])
        assert ("add --name CLUSTER" in result.stdout.str()) == (not flags)

    @pytest.mark.parametrize(
        ("service", "is_needed"),
        [("shop/web:80/", True), ("default/kubernetes:443", False), ("kube-system/dns:53", False)],
    )
    def test_it_learns_whether_a_new_cluster_would_lack_a_service(
        self, pytester: pytest.Pytester, fakes: Fakes, service: str, is_needed: bool
    ) -> None:
        write(pytester, scenarios__a=drills(one="passed"))
        pytester.runpytest("scenarios", f"--drill-watching={Watching.of([], [service]).dumps()}")
        assert [pool["needs_services"] for pool in fakes.pools] == [is_needed]

    @pytest.mark.parametrize(
        ("arguments", "settings"),
        [
            ([], {}),
            (["--drill-cluster=mine"], {"name": "mine"}),
            (["--drill-fresh", "--drill-keep"], {"fresh": True, "keep": True}),
            (["--drill-show-commands"], {"show_commands": True}),
            (["--drill-verbose"], {"verbose": True}),
            (
                ["--drill-cluster=mine", "--drill-from-checkpoint=clean"],
                {"name": "mine", "checkpoint": "clean"},
            ),
        ],
    )
    def test_one_for_the_session_with_the_options(
        self,
        pytester: pytest.Pytester,
        fakes: Fakes,
        arguments: list[str],
        settings: dict[str, Any],
    ) -> None:
        write(pytester, scenarios__a=drills(one="passed"), scenarios__b=drills(two="passed"))
        pytester.runpytest("scenarios", *arguments)
        usual = {
            "name": "",
            "fresh": False,
            "keep": False,
            "show_commands": False,
            "verbose": False,
            "checkpoint": "",
            "needs_services": False,
        }
        usual |= {"has_consent": False, "measures_urls": False, "rewinds": False}
        assert fakes.pools == [{**usual, "instead": "", "plane_files": None, **settings}]
        assert fakes.closed == 1


class Watch:
    """A plugin that looks at the end of a session."""

    def __init__(self) -> None:
        self.stash: list[bool] = []
        self.drills = 0

    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        self.stash.append(pytest_plugin._POOLS in session.stash)
        self.drills = sum(isinstance(item, DrillItem) for item in session.items)


class TestWithoutDrills:
    @pytest.mark.parametrize(
        ("text", "status"),
        [
            ("def test_it(): pass\n", 0),
            ("def test_it(): assert False\n", 1),
            ("import pytest\n@pytest.fixture\ndef x(): raise OSError\ndef test_it(x): pass\n", 1),
            ("", 5),
        ],
    )
    def test_nothing_is_touched(
        self, pytester: pytest.Pytester, fakes: Fakes, text: str, status: int
    ) -> None:
        write(pytester, test_it=text)
        watch = Watch()
        assert pytester.inline_run(plugins=[watch]).ret == status
        assert (watch.stash, watch.drills) == ([False], 0)
        assert (fakes.pools, fakes.closed) == ([], 0)

    def test_with_drills_it_is(self, pytester: pytest.Pytester, fakes: Fakes) -> None:
        write(pytester, scenarios__a=drills(one="passed"))
        watch = Watch()
        assert pytester.inline_run("scenarios", plugins=[watch]).ret == 0
        assert (watch.stash, watch.drills) == ([True], 1)
