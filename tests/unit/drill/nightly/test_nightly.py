"""The nightly matrix itself: what it covers, how it is shown and run,
and what its caches are called.
"""

import functools
import json
import re
from pathlib import Path

import pytest
from drill_child import FakeChild

from kubedrill.cli.commands import host, matrix, matrix_jobs
from kubedrill.cluster.config import versions
from kubedrill.cluster.loading.spec_loader import load
from kubedrill.drill.nightly import config, plan
from kubedrill.drill.nightly.plan import Job
from kubedrill.drill.results.outcomes import DrillOutcome
from kubedrill.drill.run import discovery, settings
from kubedrill.system import paths
from kubedrill.system.errors import InvalidSpec, NotFound
from kubedrill.system.terminal.console import Console

Capture = pytest.CaptureFixture[str]


DRILLS = tuple(discovery.drills(paths.repository() / "scenarios"))


@functools.cache
def ours() -> plan.MatrixPlan:
    """Planned once, which takes half a second."""
    return plan.build_plan(config.load(drills=[one.name for one in DRILLS]), DRILLS)


@pytest.mark.thorough
class TestOurs:
    """matrix.toml itself, with the drills of scenarios/."""

    @pytest.fixture
    def plan(self) -> plan.MatrixPlan:
        return ours()

    @pytest.fixture
    def planned(self, plan: plan.MatrixPlan, monkeypatch: pytest.MonkeyPatch) -> None:
        """The command does not plan anew."""
        monkeypatch.setattr(matrix.planning, "build_plan", lambda *_: plan)

    def test_every_kubernetes_that_can_be_the_default(self) -> None:
        read = config.load(drills=[one.name for one in DRILLS])
        assert read.axes["kubernetes"] == (
            versions.FIXED[versions.DEFAULT],
            *versions.kubernetes_minors(),
        )

    def test_every_drill_runs_or_it_is_reported_why_not(self, plan: plan.MatrixPlan) -> None:
        ran = {name for job in plan.jobs for name in job.drills}
        assert {one.name for one in DRILLS} == ran | {one.drill for one in plan.skipped}
        # On containers nothing is left out but what needs VMs, and what stops Docker.
        assert {
            one.name for one in DRILLS if one.needs.get("provider", "docker") == "docker"
        } - ran == {"cold-restart-engine"}

    def test_scale_begins_with_one_control_plane(self, plan: plan.MatrixPlan) -> None:
        on = {job.cell["controlPlanes"] for job in plan.jobs if "scale" in job.drills}
        assert on == {1}
        why = {
            one.why
            for one in plan.skipped
            if one.drill == "scale" and one.cell["controlPlanes"] == 3
        }
        assert any("only add workers" in one for one in why)
        # With three workers, too, it would have nothing to add.
        sizes = [
            group.settings["workers"]
            for job in plan.jobs
            for group in job.groups
            if "scale" in group.drills
        ]
        assert max(sizes) < 3

    def test_each_job_fits_into_an_hour_and_can_be_made(self, plan: plan.MatrixPlan) -> None:
        assert plan.jobs
        drills = {one.name: one for one in DRILLS}
        for job in plan.jobs:
            assert job.minutes <= 60
            for group in job.groups:
                made = load(
                    None, {"name": "x", **group.settings, "workers": group.settings["workers"]}
                )
                assert all(
                    not drills[name].within(group.settings).conflicts(job.cell)
                    for name in group.drills
                )
                assert made.workers >= max(drills[name].needs["workers"] for name in group.drills)

    def test_the_drills_of_a_group_share_one_cluster(self, plan: plan.MatrixPlan) -> None:
        """That of whichever comes first: a second one would stay beside the first until
        the group ends.
        """
        drills = {one.name: one for one in DRILLS}
        groups = [group for job in plan.jobs for group in job.groups]
        for group in groups:
            words = settings.parse(settings.words(group.settings))
            within = [drills[name].within(words) for name in group.drills]
            specs = [first.spec("x") for first in within]
            for there in {spec.model_dump_json(): spec for spec in specs}.values():
                assert there.hollow == max(
                    drills[name].needs.get("hollow", 0) for name in group.drills
                )
                assert {one.name: one.misfits(there) for one in within} == {
                    name: [] for name in group.drills
                }
        assert [group.drills for group in groups if "hollow" in group.settings].count(
            ("many-nodes",)
        ) >= 4

    def test_as_json(self, capsys: Capture, plan: plan.MatrixPlan) -> None:
        assert matrix.show(Console(), shard="", job="", as_json=True) == 0
        data = json.loads(capsys.readouterr().out)
        assert [one["name"] for one in data["jobs"]] == [job.name for job in plan.jobs]
        assert all(re.fullmatch(r"[-.a-z0-9]+", one["name"]) for one in data["jobs"])
        caches = {one["kubernetes"]: one["cache"] for one in data["builds"]}
        assert len(set(caches.values())) == len(versions.kubernetes_minors()) + 1
        assert [one["kubernetes"] for one in data["builds"] if one["newest"]] == [
            versions.newest_minor()
        ]
        assert all(one["cache"] == caches[one["kubernetes"]] for one in data["jobs"])
        assert len(data["jobs"]) <= 256  # GitHub's limit of a matrix

    def test_who_runs_a_job_elsewhere_runs_what_was_planned(
        self,
        capsys: Capture,
        plan: plan.MatrixPlan,
        tmp_path: Path,
        monkeypatch: pytest.MonkeyPatch,
    ) -> None:
        matrix.show(Console(), shard="", job="", as_json=True)
        file = tmp_path / "matrix.json"
        file.write_text(capsys.readouterr().out)
        ran: list[Job] = []
        monkeypatch.setattr(matrix_jobs, "run_jobs", lambda _, jobs, *__: ran.extend(jobs))
        # Planned anew it would be another: all drills are fast now.
        monkeypatch.setattr(
            matrix.durations, "build_duration_lookup", lambda *_: lambda _drill, _cell: 0.1
        )
        last = plan.jobs[-1]
        matrix.run(Console(), shard="", job=last.name, plan=str(file))
        assert (ran.pop().groups, ran) == (last.groups, [])
        matrix.run(Console(), shard="", job="", plan=str(file))
        assert [(job.name, job.groups, job.minutes) for job in ran] == [
            (job.name, job.groups, job.minutes) for job in plan.jobs
        ]
        assert [job.cell["provider"] for job in ran] == [job.cell["provider"] for job in plan.jobs]
        matrix.run(Console(), shard="", job="")
        assert len(ran) < 2 * len(plan.jobs)

    @pytest.mark.usefixtures("planned")
    @pytest.mark.parametrize(
        ("shard", "job", "text"),
        [("1000/1000", "", ""), ("2/2", "first", ""), ("", "", '{"schema": 1, "jobs": []}')],
    )
    def test_a_run_of_nothing_is_no_run_that_passed(
        self, plan: plan.MatrixPlan, tmp_path: Path, shard: str, job: str, text: str
    ) -> None:
        (tmp_path / "it").write_text(text)
        name, file = plan.jobs[0].name if job else "", str(tmp_path / "it") if text else ""
        with pytest.raises(InvalidSpec, match="nothing to run"):
            matrix.run(Console(), shard=shard, job=name, plan=file)

    @pytest.mark.parametrize(
        "text", ["", "{}", "[]", '{"jobs": [{"name": "x"}]}', '{"schema": 99, "jobs": []}']
    )
    def test_what_is_no_plan(self, tmp_path: Path, text: str) -> None:
        (tmp_path / "it").write_text(text)
        for file in (tmp_path / "it", tmp_path / "gone"):
            with pytest.raises(InvalidSpec, match="no plan"):
                matrix.run(Console(), shard="", job="", plan=str(file))

    def test_an_upgrade_has_its_target_built(self, capsys: Capture) -> None:
        matrix.show(Console(), shard="", job="", as_json=True)
        data = json.loads(capsys.readouterr().out)
        caches = {one["kubernetes"]: one["cache"] for one in data["builds"]}
        also = {one["name"]: (one["also"], one["also_cache"]) for one in data["jobs"]}
        upgrades = {one["name"] for one in data["jobs"] if "upgrade" in one["drills"].split()}
        assert upgrades
        assert {name for name, (minor, _) in also.items() if minor} == upgrades
        assert {also[name] for name in upgrades} == {("1.37", caches["1.37"])}

    def test_without_a_package_of_vagrant_there_are_no_vms(
        self, capsys: Capture, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(matrix.setup_vms, "why_unavailable", lambda: "no package vagrant")
        matrix.show(Console(), shard="", job="", as_json=True)
        data = json.loads(capsys.readouterr().out)
        assert {one["provider"] for one in data["jobs"]} == {"docker"}
        assert {
            one["why"] for one in data["skipped"] if one["cluster"]["provider"] == "vagrant"
        } == {"no package vagrant"}

    @pytest.mark.usefixtures("planned")
    def test_as_a_table(self, capsys: Capture) -> None:
        matrix.show(Console(), shard="", job="", as_json=False)
        printed = capsys.readouterr().out
        assert "needs controlPlanes 3 or more" in printed
        assert "hours one after another" in printed

    @pytest.mark.usefixtures("planned")
    def test_one_job_and_one_that_there_is_not(
        self, capsys: Capture, plan: plan.MatrixPlan
    ) -> None:
        matrix.show(Console(), shard="", job=plan.jobs[1].name, as_json=False)
        printed = capsys.readouterr().out
        assert plan.jobs[1].name in printed
        assert plan.jobs[0].name not in printed
        with pytest.raises(NotFound, match="did you mean"):
            matrix.show(Console(), shard="", job=plan.jobs[1].name + "x", as_json=False)

    @pytest.mark.usefixtures("planned")
    def test_running_ends_with_a_table(
        self, capsys: Capture, monkeypatch: pytest.MonkeyPatch, plan: plan.MatrixPlan
    ) -> None:
        job = next(job for job in plan.jobs if "drain" in job.drills)
        monkeypatch.setattr(host, "setup", lambda *_: None)
        FakeChild(monkeypatch, drain=DrillOutcome("drain", "failed", reason="why", with_cluster=3))
        assert matrix.run(Console(), shard="", job=job.name) == 1
        printed = capsys.readouterr().out
        assert re.search(r" +drain +failed +3 s +why", printed)
        assert re.search(r"\d+ passed, \d+ failed, 0 inconclusive$", printed)


class TestBuildKey:
    """What a cache of builds is called: it changes with what is built of it,
    and with nothing else.
    """

    @pytest.fixture
    def images(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
        for name in (
            "files",
            *(f"components/{one}" for one in ("etcd", "kubernetes-1.36", "kubernetes-1.37")),
        ):
            (tmp_path / "images" / name).mkdir(parents=True)
            (tmp_path / "images" / name / "it").write_text(name)
        (tmp_path / "images" / "packages.txt").write_text("systemd")
        monkeypatch.setattr(paths, "repository", lambda: tmp_path)
        monkeypatch.setattr(versions, "repository", lambda: tmp_path)
        return tmp_path / "images"

    @pytest.mark.parametrize(
        ("changed", "changes"),
        [
            ("components/etcd/it", True),
            ("files/it", True),
            ("packages.txt", True),
            ("components/kubernetes-1.37/it", True),
            ("components/kubernetes-1.36/it", False),
        ],
    )
    def test_what_it_depends_on(self, images: Path, changed: str, changes: bool) -> None:
        before = matrix.compute_cache_key("1.37", "go1.26.8")
        assert matrix.compute_cache_key("1.37", "go1.26.8") == before
        assert matrix.compute_cache_key("1.37", "go1.26.9") != before
        (images / changed).write_text("new")
        assert (matrix.compute_cache_key("1.37", "go1.26.8") != before) is changes
