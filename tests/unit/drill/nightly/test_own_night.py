"""`matrix --config`: the user's file of drills, from its text to the requests of its jobs."""

import inspect
import json
import os
import textwrap
from dataclasses import replace
from pathlib import Path
from typing import Any

import jsonschema
import pytest
import yaml
from command_lines import status_of
from drill_child import FakeChild
from source_cluster import SourceCluster

from kubedrill.cli.commands import host, matrix
from kubedrill.cli.commands import scenario as scenario_command
from kubedrill.cli.declaration import CLUSTER_SECTION, DrillSection
from kubedrill.cli.drill_runs.request import DrillRequest
from kubedrill.cli.own_night import flags, jobs
from kubedrill.cli.task import CommandTask
from kubedrill.cli.tasks.drills import scenario
from kubedrill.cluster.twin.saved import twin_directory
from kubedrill.cluster.twin.saved.twin_directory import Twin, TwinNode
from kubedrill.drill.nightly import drill_file
from kubedrill.drill.nightly.plan import MatrixPlan
from kubedrill.drill.results.outcomes import DrillOutcome
from kubedrill.drill.run.output import repeat_command
from kubedrill.production.runbook import loading
from kubedrill.production.runbook.runbook import Runbook
from kubedrill.system import paths
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.masking.masks import PRIVATE, SECRETS
from kubedrill.system.terminal.command_line import CommandLine
from kubedrill.system.terminal.console import Console

EXAMPLE = paths.repository() / "examples" / "drills.yaml"
SECRET = "hunter2: 'x' #$HOME"
OWN_DRILL = '''
from kubedrill.api import scenario

@scenario()
def mine(lab):
    """Do nothing."""
'''


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The directory of the file, which is not the current one."""
    directory = tmp_path / "project"
    (directory / "ops").mkdir(parents=True)
    (directory / "ops" / "patch.sh").write_text("#!/bin/sh\nkubectl drain one\n")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(host, "setup", lambda *_: pytest.fail("a night has changed the host"))
    return directory


@pytest.fixture(autouse=True)
def loaded(monkeypatch: pytest.MonkeyPatch) -> list[Runbook]:
    """The runbooks that were loaded. Loading a playbook would need Docker."""
    runbooks: list[Runbook] = []
    load = loading.load

    def load_as_script(runbook: Runbook, files: Any, *others: Any) -> Any:
        runbooks.append(runbook)
        return load(replace(runbook, file=runbook.file.with_suffix(".sh")), files, *others)

    monkeypatch.setattr(loading, "load", load_as_script)
    return runbooks


def write(text: str) -> Path:
    file = Path("project/drills.yaml")
    file.write_text(textwrap.dedent(text).lstrip("\n"))
    return file


def plan(text: str) -> MatrixPlan:
    return jobs.build_plan(Console(), write(text), scenario)


def list_requests(text: str) -> dict[str, DrillRequest]:
    return {job.name: job.groups[0].request for job in plan(text).jobs}


def refuse(text: str) -> str:
    with pytest.raises(InvalidSpec) as refused:
        plan(text)
    return "\n".join(refused.value.evidence)


def run(text: str, arguments: str = "--run") -> int:
    return status_of(f"matrix --config {write(text)} {arguments}")


def add_flag(name: str, section: str) -> CommandTask:
    """Return `scenario` as it would be with one more flag."""

    def body(*_: Any, **__: Any) -> None: ...

    signature = inspect.signature(scenario.body)
    parameter = inspect.Parameter(name, inspect.Parameter.KEYWORD_ONLY, default="")
    body.__signature__ = signature.replace(parameters=[*signature.parameters.values(), parameter])
    sections = dict(scenario.declaration.sections)
    sections[section] = [*sections[section], name]
    return CommandTask(
        body,
        word="drill",
        declaration=scenario.declaration._replace(sections=sections),
        help={**scenario.help, name: "a new flag"},
        iterable=scenario.iterable,
    )


class TestFlags:
    def test_an_entry_is_the_request_of_the_same_command_line(
        self, project: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        child = FakeChild(monkeypatch)
        text = """
            axes: {kubernetes: [1.34]}
            within: service 2s
            drills:
              patch:
                drill: maintenance
                runbook: ops/patch.sh
                report-output: true
                variable: [A=1, B=2]
                within: [service 1%]
                setting: controlPlanes=1
        """
        assert run(text) == 0
        monkeypatch.chdir(project)
        status_of(
            "scenario maintenance --fresh --runbook ops/patch.sh --report-output --variable A=1 "
            "--variable B=2 --within 'service 2s' --within 'service 1%' "
            "--setting controlPlanes=1 --setting kubernetes=1.34"
        )
        from_file, from_line = child.requests
        assert from_file.working_directory == project
        assert from_file.runbook == from_line.runbook
        for name in ("names", "directories", "settings", "watching", "fresh", "cluster"):
            assert getattr(from_file, name) == getattr(from_line, name)
        assert from_file.command_line.flags == from_line.command_line.flags

    def test_the_request_is_built_from_every_flag(self) -> None:
        """ruff cannot see an unused flag, since `scenario` passes on all of them."""
        read = set()

        class Arguments(dict):
            def __getitem__(self, name: str) -> Any:
                read.add(name)
                return super().__getitem__(name)

        arguments = Arguments(flags.collect_arguments(scenario, []))
        scenario_command.build_request(arguments, CommandLine())
        assert arguments.keys() - read == {"all", "list", "json", "like"}

    def test_a_new_flag_is_a_key_of_the_file_and_of_the_schema(self) -> None:
        task = add_flag("new_flag", "Your runbook")
        (job,) = jobs.build_plan(Console(), write("drills: {drain: {new-flag: x}}"), task).jobs
        assert job.groups[0].request.command_line.flags["new_flag"] == "x"
        assert flags.build_schema(task)["properties"]["new-flag"]["description"] == "a new flag"

    @pytest.mark.parametrize("section", [CLUSTER_SECTION, DrillSection.OTHER_CLUSTER])
    def test_a_new_flag_that_chooses_a_cluster_is_refused(self, section: str) -> None:
        task = add_flag("adopt", section)
        with pytest.raises(InvalidSpec, match="a night takes no 'adopt'"):
            jobs.build_plan(Console(), write("drills: {drain: {adopt: lab}}"), task)
        assert "adopt" not in flags.build_schema(task)["properties"]

    @pytest.mark.parametrize(
        "key",
        ["name", "context", "kubeconfig", "keep", "from-checkpoint", "like", "repeat", "all"],
    )
    def test_a_flag_that_needs_somebody_to_watch_is_refused(self, key: str) -> None:
        assert f"line 1: a night takes no '{key}'" in refuse(f"{key}: x\ndrills: {{drain: }}")
        assert f"line 3: a night takes no '{key}'" in refuse(f"drills:\n drain:\n  {key}: x")

    def test_the_variable_for_the_default_cluster_is_ignored(
        self, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setenv("KUBEDRILL_NAME", "precious")
        child = FakeChild(monkeypatch)
        assert run("drills: {drain: }") == 0
        (request,) = child.requests
        assert (request.cluster, request.fresh, request.keep) == ("", True, False)

    def test_an_entry_replaces_or_removes_a_shared_flag(self) -> None:
        requests = list_requests("""
            endpoint: kubeadm
            drills:
              ha-failover:
              maintenance: {endpoint: keepalived}
              drain: {endpoint: null}
        """)
        assert [request.endpoint for request in requests.values()] == ["kubeadm", "keepalived", ""]


class TestPaths:
    def test_they_begin_at_the_file(self, project: Path) -> None:
        SourceCluster().save(project / "twin")
        (project / "scenarios").mkdir()
        (project / "scenarios" / "mine.py").write_text(OWN_DRILL)
        requests = list_requests("""
            config: twin/
            setting: [workers=2]
            drills:
              mine:
              maintenance: {runbook: ops/patch.sh}
        """)
        assert requests["mine"].config == project / "twin"
        assert requests["mine"].directories[-1] == project / "scenarios"
        assert requests["maintenance"].runbook.file == project / "ops" / "patch.sh"
        assert Path.cwd() == project.parent

    @pytest.mark.thorough
    def test_the_drills_run_in_the_directory_of_the_file(self, project: Path) -> None:
        (project / "scenarios").mkdir()
        (project / "scenarios" / "mine.py").write_text(OWN_DRILL)
        # Only the real child process calls this hook, and so ends before any cluster.
        (project / "scenarios" / "conftest.py").write_text(
            "import os\ndef pytest_configure(): open('child-was-here', 'w').close(); os._exit(7)\n"
        )
        assert run("drills: {mine: }") == 2
        assert (project / "child-was-here").exists()


class TestSecrets:
    TEXT = """
        drills:
          maintenance:
            runbook: ops/patch.sh
            variable: ["TOKEN=${TOKEN}", "PRICE=$5 $TOKEN $${TOKEN} ${a b} $$"]
    """

    def test_they_reach_the_runbook_as_they_are_and_nothing_else(
        self, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
    ) -> None:
        monkeypatch.setenv("TOKEN", SECRET)
        child = FakeChild(monkeypatch)
        for arguments in ("", "--json", "--run --dry", "--run --json"):
            assert run(self.TEXT, arguments) == 0
        (request,) = child.requests
        assert request.runbook.variables == {
            "TOKEN": SECRET,
            "PRICE": "$5 $TOKEN ${TOKEN} ${a b} $$",
        }
        texts = [*capsys.readouterr(), repeat_command.describe(request.command_line, "maintenance")]
        texts += [file.read_text() for file in paths.state().rglob("*") if file.is_file()]
        assert not any("hunter2" in text for text in texts)

    @pytest.mark.parametrize("environment", [{}, {"TOKEN": ""}])
    def test_a_missing_one_is_an_error(self, environment: dict[str, str]) -> None:
        with pytest.raises(InvalidSpec, match="line 4: the variable TOKEN is not set"):
            drill_file.read(write(self.TEXT), flags.list_flags(scenario), environment)

    def test_one_that_breaks_the_yaml_gets_advice(self) -> None:
        with pytest.raises(InvalidSpec, match=r"(?s)line 2: .*in quotes"):
            plan("drills:\n  maintenance: {variable: [TOKEN=${TOKEN}]}")

    def test_the_source_of_a_twin_is_a_host_unless_it_names_an_entry(self) -> None:
        for source in ("eu1", "staging"):
            twin = Twin(format=2, source=source, controlPlanes=[TwinNode()] * 3)
            kubeadm = "{apiVersion: kubeadm.k8s.io/v1beta4, kind: ClusterConfiguration}"
            texts = {"twin.yaml": twin_directory.render(twin), "kubeadm.yaml": kubeadm}
            twin_directory.write(write("").with_name(source), texts)
        plan("drills: {a: {drill: hello, config: eu1}, staging: {drill: hello, config: staging}}")
        assert PRIVATE.in_text("like eu1, like staging") == "like <host>, like staging"

    def test_an_error_does_not_quote_one(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setenv("TOKEN", "hunter2-x")
        evidence = refuse("drills: {maintenance: {runbook: ops/patch.sh, variable: '${TOKEN}'}}")
        assert "--variable <secret>" in SECRETS.in_text(evidence)


class TestMistakes:
    @pytest.mark.parametrize(
        ("text", "problem"),
        [
            ("", "line 1: the file has no drills"),
            ("config: ''\ndrills: {drain: }", "line 1: config has no value"),
            ("axes: {ipFamily: [ipv6]}\ndrills:\n maintenance:", "line 3: maintenance: a runbook"),
            ("drills: [drain]", "line 1: drills takes keys and values"),
            ("drills:\n a: drain", "line 2: a takes keys and values"),
            ("drills:\n a/b: {drill: drain}", "line 2: the name 'a/b' must have"),
            ("drills:\n a:\n  drill: drian", "line 3: there is no drill 'drian'"),
            ("drills:\n a:\n  drill: [drain, dns]", "line 3: drill takes one text"),
            ("drills:\n drain:\n drain:", "the key 'drain' appears twice"),
            ("drills:\n\tdrain:", "line 2: indent with spaces"),
            ("drills:\n drain:\n  withn: x", "line 3: there is no key 'withn'"),
            ("drills:\n drain:\n  proxyMode: none", "line 3: 'proxyMode' is a cluster setting"),
            ("drills:\n drain:\n  slow: maybe", "line 3: slow takes true or false"),
            ("drills:\n maintenance:\n  runbook:", "line 3: runbook has no value"),
            ("drills:\n drain:\n  header:\n  - A: b", "line 4: header takes a text"),
            ("drills:\n drain:\n  within:\n  - service 1s\n  - x\n  - service 1%", "line 5: "),
            ("drills:\n drain:\n  slow: true\n  setting: wrkers=3", "line 4: drain: invalid"),
            ("drills:\n drain:\n  runbook: ops/patch.sh", "line 3: drain: --runbook works only"),
            ("drills:\n maintenance:\n  slow: true\n  runbook: gone.sh", "line 4: maintenance: "),
            ("drills:\n ha-failover:\n  endpoint: ./gone", "line 3: ha-failover: there is no"),
            ("\nconfig: gone\ndrills:\n drain:", "line 1: drain: cannot read"),
            ("axes:\n wrkers: [2]\ndrills: {drain: }", "line 2: an axis is a key of --setting"),
            ("axes:\n workers: []\ndrills: {drain: }", "line 2: workers has no values"),
            ("axes:\n workers: [2, 2]\ndrills: {drain: }", "line 2: workers has the value '2' tw"),
            ("axes:\n workers: ['${N}']\ndrills: {drain: }", "line 2: an axis takes no variable"),
            ("axes:\n kubernetes:\n - 1.34\n - 1.30\ndrills: {drain: }", "line 4: kubernetes 1.30"),
            ("axes:\n proxyMode:\n - iptables\n - nft\ndrills: {drain: }", "line 4: proxyMode nft"),
            ("drills:\n drain:\n  only: {workers: 2}", "line 3: there is no axis 'workers'"),
            (
                "axes: {workers: [2]}\ndrills:\n drain:\n  only: {workers: 3}",
                "line 4: the axis workers has no value '3'",
            ),
            (
                "axes: {proxy-mode: [iptables]}\ndrills:\n drain:\n  setting: proxyMode=nftables",
                "line 4: proxyMode is both set and an axis",
            ),
            (
                "axes: {controlPlanes: [1]}\ndrills:\n drain:\n  control-planes: 3",
                "line 4: controlPlanes is both set and an axis",
            ),
            (
                "axes: {controlPlanes: [1]}\ndrills:\n drain:\n ha-failover:",
                "line 4: ha-failover: ha-failover needs controlPlanes 3",
            ),
            (
                "drills:\n drain:\n  setting: [provider=kubernetes, hostCluster.context=big]",
                "line 3: drain: a night puts no nodes",
            ),
        ],
    )
    def test_each_has_its_line(self, text: str, problem: str) -> None:
        assert problem in refuse(text)

    def test_entries_with_similar_names_keep_their_lines(self) -> None:
        assert "line 2: there is no drill" in refuse("drills:\n a-b:\n ab: {drill: drain}")

    def test_all_are_listed_at_once(self) -> None:
        evidence = refuse("drills:\n drian:\n dns: {within: x}")
        assert "line 2" in evidence
        assert "line 3" in evidence

    @pytest.mark.parametrize("part", ["--shard 1/2", "--shard 2/2", "--job drain"])
    def test_one_in_another_shard_stops_this_one(
        self, part: str, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        child = FakeChild(monkeypatch)
        assert run("drills: {drain: , maintenance: {within: x}}", f"--run {part}") == 2
        assert not child.requests

    @pytest.mark.parametrize(("job", "status"), [("drain", 0), ("maintenance", 2)])
    def test_only_the_chosen_jobs_are_prepared(
        self, job: str, status: int, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        FakeChild(monkeypatch)
        text = "drills: {drain: , maintenance: {runbook: gone.sh}}"
        assert run(text, f"--run --job {job}") == status

    def test_too_many_combinations_are_never_listed(self) -> None:
        values = list(range(200))
        axes = {f"extraArgs.etcd.flag-{number}": values for number in range(9)}
        assert "more than 256 combinations" in refuse(f"axes: {axes}\ndrills: {{drain: }}")

    @pytest.mark.parametrize(("count", "parts"), [(256, 50), (129, 2)])
    def test_each_part_of_a_runbook_counts_as_a_job(self, count: int, parts: int) -> None:
        axes = f"axes: {{rebootSeconds: {list(range(count))}}}"
        refusal = refuse(f"{axes}\ndrills: {{cuts: {{drill: drain, interrupt: each/{parts}}}}}")
        assert "line 2: with cuts, the file has more than 256 combinations" in refusal

    @pytest.mark.parametrize("arguments", ["--run --night 1", "--run --plan x", "--run --schema"])
    def test_flags_of_the_own_matrix_are_refused(self, arguments: str) -> None:
        assert run("drills: {drain: }", arguments) == 2

    @pytest.mark.parametrize(
        ("name", "problem"),
        [("''", "is empty"), ("-", "takes a file"), ("project", "takes a file")],
    )
    def test_a_name_that_is_no_file_starts_nothing(
        self, name: str, problem: str, capsys: pytest.CaptureFixture[str]
    ) -> None:
        assert status_of(f"matrix --config {name} --run") == 2
        assert problem in capsys.readouterr().err


class TestCombinations:
    def test_one_that_cannot_run_is_listed_with_its_reason(self) -> None:
        planned = plan("axes: {controlPlanes: [1, 3]}\ndrills: {failover: {drill: ha-failover}}")
        assert [job.name for job in planned.jobs] == ["failover-3"]
        (skipped,) = planned.skipped
        assert (skipped.entry, skipped.cell) == ("failover", {"controlPlanes": "1"})
        assert "needs controlPlanes 3" in skipped.why

    def test_an_upgrade_runs_only_from_the_version_before(self) -> None:
        planned = plan("""
            axes: {kubernetes: [1.32, 1.33, 1.34, 1.35]}
            drills: {maintenance: {runbook: ops/patch.sh, upgrade-to: 1.34}}
        """)
        assert [(job.name, job.upgrade_to) for job in planned.jobs] == [
            ("maintenance-1.33", "1.34")
        ]
        assert len(planned.skipped) == 3

    def test_an_axis_overrides_the_version_of_a_twin(self, project: Path) -> None:
        SourceCluster().save(project / "twin")
        planned = plan("config: twin\naxes: {kubernetes: [1.33, 1.34, 1.35]}\ndrills: {hello: }")
        assert [job.cell["kubernetes"] for job in planned.jobs] == ["1.33", "1.34", "1.35"]

    def test_a_runbook_is_loaded_once_for_all_versions(self, loaded: list[Runbook]) -> None:
        plan("axes: {kubernetes: [1.33, 1.34]}\ndrills: {maintenance: {runbook: ops/patch.sh}}")
        assert len(loaded) == 1

    def test_jobs_have_distinct_names_that_files_can_have(self) -> None:
        planned = plan("""
            axes: {podSubnet: [10.1.0.0/16]}
            drills: {a: {drill: drain}, A: {drill: dns}}
        """)
        assert [job.name for job in planned.jobs] == ["a-10.1.0.0_16", "A-10.1.0.0_16-2"]

    def test_shards_have_each_job_once_whatever_the_history(
        self, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(matrix.history, "read", lambda: pytest.fail("read the history"))
        planned = plan("axes: {kubernetes: [1.33, 1.34]}\ndrills: {drain: , dns: , hello: }")
        shards = [matrix.planning.select_shard(planned.jobs, part, 2) for part in (1, 2)]
        assert sorted(job.name for shard in shards for job in shard) == sorted(
            job.name for job in planned.jobs
        )

    def test_a_failed_drill_does_not_stop_the_others(self, monkeypatch: pytest.MonkeyPatch) -> None:
        child = FakeChild(monkeypatch, drain=DrillOutcome("drain", "failed"))
        assert run("drills: {drain: , hello: }") == 1
        assert len(child.requests) == 2

    def test_ci_learns_the_jobs_and_builds(self, capsys: pytest.CaptureFixture[str]) -> None:
        text = """
            drills:
              hello:
              drain: {setting: kubernetes=~1.35.1}
              upgrade: {setting: kubernetes=1.33}
        """
        assert run(text, "--json") == 0
        printed = capsys.readouterr().out
        data = json.loads(printed)
        assert [job["entry"] for job in data["jobs"]] == ["hello", "drain", "upgrade"]
        builds = [build["kubernetes"] for build in data["builds"]]
        assert builds == ["1.33", "1.34", "default", "~1.35.1"]
        # That plan lacks the flags of the entries.
        Path("plan.json").write_text(printed)
        assert status_of("matrix --run --plan plan.json") == 2


class TestForms:
    TEXT = "axes:\n  kubernetes: [1.33]\ndrills:\n  drain:\n    show-commands: true\n"

    @pytest.mark.parametrize(
        "data",
        [
            TEXT.encode("utf-8-sig"),
            TEXT.encode("utf-16"),
            TEXT.replace("\n", "\r\n").encode(),
            TEXT.replace(": ", ":\t").encode(),
            TEXT.replace("show-commands: true", "showCommands: True").encode(),
            TEXT.replace("[1.33]", "1.33").encode(),
            json.dumps(yaml.safe_load(TEXT)).encode(),
            b"x-loud: &loud {show-commands: true}\n"
            b"axes: {kubernetes: [1.33]}\ndrills: {drain: {<<: *loud}}",
        ],
    )
    def test_a_file_may_be_saved_as_people_do(self, data: bytes) -> None:
        expected = plan(self.TEXT)
        file = write("")
        file.write_bytes(data)
        assert jobs.build_plan(Console(), file, scenario) == expected

    def test_the_example_can_run_everywhere(self) -> None:
        planned = jobs.build_plan(Console(), EXAMPLE, scenario)
        assert {job.entry for job in planned.jobs} == {"failover", "patch-night", "empty-a-worker"}
        assert not planned.skipped

    def test_the_schema_accepts_the_example_and_finds_mistakes(
        self, capsys: pytest.CaptureFixture[str]
    ) -> None:
        assert status_of("matrix --schema") == 0
        schema = json.loads(capsys.readouterr().out)
        jsonschema.Draft7Validator.check_schema(schema)
        validator = jsonschema.Draft7Validator(schema)
        validator.validate(yaml.safe_load(EXAMPLE.read_text()))
        for entry in ({"withn": "x"}, {"keep": True}, {"slow": "x"}, {"runbook": ["a", "b"]}):
            assert not validator.is_valid({"drills": {"drain": entry}})

    @pytest.mark.parametrize("page", ["README.md", "README.zh-CN.md", "docs/guides/nights.md"])
    def test_the_files_in_the_manual_have_the_right_form(self, page: str) -> None:
        text = (paths.repository() / page).read_text().split("```yaml\n")[1].split("```")[0]
        file = drill_file.read(write(text), flags.list_flags(scenario), os.environ)
        assert file.entries


def test_the_check_warns_of_an_untested_version(capsys: pytest.CaptureFixture[str]) -> None:
    plan('{axes: {kubernetes: ["1.34", "1.99"]}, drills: {hello: {}, drain: {}}}')
    assert capsys.readouterr().out.count("and not with 1.99") == 1


def test_each_part_of_the_cuts_is_a_job(project: Path) -> None:
    (project / "ops" / "patch.sh").write_text("kubectl drain one\n")
    text = "drills: {patch: {drill: maintenance, runbook: ops/patch.sh, interrupt: each/%d}}"
    parts = {name: str(request.each_cut) for name, request in list_requests(text % 2).items()}
    assert parts == {"patch-1-of-2": "each:1/2", "patch-2-of-2": "each:2/2"}
    assert "names no part of the cuts" in refuse(text % 0)


class TestApplications:
    LEDGER = paths.repository() / "examples" / "ledger.yaml"

    def test_a_service_needs_an_application(self, project: Path) -> None:
        entry = "drills:\n  drain:\n    service: [default/ledger]\n"
        assert "line 3: drain: the drills get a new cluster, on which nothing" in refuse(entry)
        (project / "k8s.yaml").write_text(self.LEDGER.read_text())
        assert list_requests(f"apply: k8s.yaml\n{entry}")["drain"].application
        other = entry.replace("ledger", "other")
        assert "have no Service default/other" in refuse(f"apply: k8s.yaml\n{other}")

    @pytest.mark.parametrize(("job", "count"), [("drain", 0), ("patch", 1), ("", 1)])
    def test_only_the_runbooks_of_chosen_jobs_are_loaded(
        self, loaded: list[Runbook], job: str, count: int
    ) -> None:
        file = write("drills: {drain: null, patch: {drill: maintenance, runbook: ops/patch.sh}}")
        planned = jobs.build_plan(Console(), file, scenario, job=job)
        assert (len(planned.jobs), len(loaded)) == (2, count)
