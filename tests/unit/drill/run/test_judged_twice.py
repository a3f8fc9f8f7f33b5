"""A limit is judged under all conditions of its run, and a saved run under the same ones."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from kubedrill.drill.judge import causes, outages, requirements, run_judge
from kubedrill.drill.judge.failures import REFUSED, TIMEOUT
from kubedrill.drill.judge.limits import DOWNTIME, RequestLimit
from kubedrill.drill.judge.load import HostLoad, LoadLog
from kubedrill.drill.judge.measurements import Measurements
from kubedrill.drill.judge.record import CheckedDemand, LimitDemand, RunRecord
from kubedrill.drill.judge.recoveries import Period
from kubedrill.drill.judge.verdict import Ending
from kubedrill.drill.judge.writes import WritesCheck
from kubedrill.drill.probes.write import save_found
from kubedrill.drill.results import run_files
from kubedrill.drill.results.doubts import DoubtKind
from kubedrill.drill.results.observed import ClusterHistory
from kubedrill.drill.results.run import (
    FaultSpan,
    ProbeFigures,
    ProbeInfo,
    Requirement,
    Restored,
    Run,
    Sample,
    Window,
)
from kubedrill.drill.run import record_files, rejudge
from kubedrill.drill.run.probe_limits import ProbeLimits
from kubedrill.system.errors import KubedrillError

PROBES = {
    name: ProbeInfo(name, name, 0.1, kind, "new")
    for name, kind in [("service", "service"), ("own-web", "service"), ("api-read", "read")]
}
FAULT = (10, 20)
PERIODS = [Period(10, 20, 11, "fault", 1), Period(20, math.inf, 20, "undo", 1)]
RUN = Run("drain", "", "passed", "", "", 30, {}, "", "")
NEVER_DOWN = RequestLimit(DOWNTIME, 0)


def send(*down: Window, failure: str = REFUSED) -> list[Sample]:
    """Return ten requests a second for 30 s."""
    samples = []
    for moment in (tenth / 10 for tenth in range(300)):
        sample = Sample(moment, moment + 0.05, "ok")
        if any(start <= moment < end for start, end in down):
            sample = replace(sample, outcome="failed", failure=failure)
        samples.append(sample)
    return samples


def starved(start: float, end: float) -> HostLoad:
    return HostLoad(LoadLog(waits=[(start, 0), (end, end - start)]))


@dataclass
class SampledLab:
    """A run of 30 s with one fault."""

    samples: dict[str, Sequence[Sample]]
    load: HostLoad = field(default_factory=HostLoad)
    is_without_pods: bool = False

    def __post_init__(self) -> None:
        self.record = self
        self.requirements: list[Requirement] = []
        self.demands: list[LimitDemand] = []
        self.has_probe = self.samples.__contains__
        self.monitor = SimpleNamespace(
            samples=lambda: self.samples,
            samples_so_far=self.samples.__getitem__,
            find_probe=PROBES.__getitem__,
            list_pod_probe_names=list,
            hello_address="",
            explain_missing_requests=lambda _: "",
            recorder=SimpleNamespace(read=ClusterHistory),
        )
        self.limits = ProbeLimits(
            cast(Any, self), lambda: PERIODS, lambda _: self.is_without_pods, lambda _: ""
        )

    def now(self) -> float:
        return 30

    def add_limit(self, demand: LimitDemand) -> Requirement:
        measured = Measurements(
            self.samples, PROBES.__getitem__, self.figures, FAULT[0], self.load, ClusterHistory()
        )
        self.demands.append(demand)
        self.requirements.append(run_judge.judge_demand(demand, measured))
        return self.requirements[-1]

    def host_load(self) -> HostLoad:
        return self.load

    def figures(self, probe: str) -> ProbeFigures:
        return outages.compute_figures(
            PROBES[probe], self.samples[probe], [FAULT], 30, overhead=0.25
        )

    def as_run(self) -> Run:
        return replace(
            RUN,
            lanes=tuple(PROBES[name] for name in self.samples),
            figures=tuple(map(self.figures, self.samples)),
            faults=(FaultSpan("drain", "worker-1", "", *FAULT),),
        )

    def judge_twice(self, probe: str, directory: Path) -> Requirement:
        """Require that a probe was never down. Its saved record must be judged alike."""
        self.limits.require(probe, NEVER_DOWN)
        (first,) = self.requirements
        store(self, directory)
        _, run = rejudge.rejudge(directory)
        assert run.requirements == (first,)
        assert [replace(item, recoveries=()) for item in run.figures] == [*self.as_run().figures]
        return first


@pytest.mark.parametrize(("probe", "state"), [("service", "undecided"), ("own-web", "not met")])
def test_only_hello_is_known_to_linger_while_kube_proxy_starves(
    tmp_path: Path, probe: str, state: str
) -> None:
    lab = SampledLab({probe: send((15, 15.1))}, starved(10, 14.9))
    lab.limits.hello_linger_seconds = 5
    assert lab.judge_twice(probe, tmp_path).state == state


def test_a_stalled_api_excuses_a_refusal_unless_there_never_was_a_pod(tmp_path: Path) -> None:
    samples = {"own-web": send((15, 16)), "api-read": send((10, 14), failure=TIMEOUT)}
    assert SampledLab(samples, starved(8, 14)).judge_twice("own-web", tmp_path).undecided == "busy"
    item = SampledLab(samples, starved(8, 14), is_without_pods=True).judge_twice(
        "own-web", tmp_path
    )
    assert (item.state, item.rule["explained"]) == ("not met", [[0, 30, causes.EVERY_POD]])


def test_requests_are_due_from_the_first_fault_on(tmp_path: Path) -> None:
    item = SampledLab({"own-web": send()[150:]}).judge_twice("own-web", tmp_path)
    assert (item.state, item.found["doubt"]) == ("undecided", DoubtKind.LATE)


def test_slow_nodes_may_pause_for_longer(tmp_path: Path) -> None:
    lab = SampledLab({"own-web": send()[:150] + send()[200:]}, HostLoad(LoadLog(slowdown=10)))
    item = lab.judge_twice("own-web", tmp_path)
    assert (item.state, item.rule["when"]) == ("met", "")


def test_a_few_failures_prove_no_outage_if_more_must_fail_in_a_row() -> None:
    lab = SampledLab({"own-web": send((12, 14))})
    for in_a_row in (20, 21):
        lab.limits.require("own-web", RequestLimit(DOWNTIME, 1), in_a_row=in_a_row)
    assert [item.state for item in lab.requirements] == ["not met", "undecided"]


def test_a_probe_that_the_run_lacks_has_no_requirement() -> None:
    lab = SampledLab({})
    assert (
        lab.limits.require("own-web", NEVER_DOWN) == lab.limits.require_recovery("own-web", 1) == 0
    )
    assert lab.requirements == []


@pytest.mark.parametrize(
    ("down", "seconds", "judged"),
    [
        ([], 0, [("after the fault", "met")]),
        ([(10, 12)], 2, [("after the fault", "met")]),
        ([(22, 26)], 4, [("after the fault", "met"), ("", "not met")]),
        ([(20, 20.1)], 0.1, [("after the fault", "met"), ("", "met")]),
        ([(10, 14), (22, 26)], 4, [("after the fault", "not met")]),
    ],
)
def test_failures_outside_the_faults_get_a_limit_unless_one_is_missed_already(
    down: list[Window], seconds: float, judged: list[tuple[str, str]]
) -> None:
    lab = SampledLab({"own-web": send(*down)})
    assert lab.limits.require_recovery("own-web", 3) == pytest.approx(seconds, abs=0.06)
    assert [(item.rule["when"], item.state) for item in lab.requirements] == judged


def test_a_period_without_a_fault_times_the_recovery_from_its_start() -> None:
    lab = SampledLab({"own-web": send((2, 3), (23, 24))})
    assert lab.limits.require_recovery("own-web", 9, (21, 30)) == pytest.approx(3, abs=0.06)


@pytest.mark.parametrize(("of_undo", "seconds"), [(False, 3), (True, 1)])
def test_a_preview_times_the_fault_or_its_undo_and_records_nothing(
    of_undo: bool, seconds: float
) -> None:
    lab = SampledLab({"own-web": send((13, 14), (22, 23), failure=TIMEOUT)}, starved(0, 30))
    result = lab.limits.preview_recovery("own-web", 0.5, of_undo=of_undo)
    assert result.figure.value == pytest.approx(seconds, abs=0.06)
    assert (result.doubt, lab.requirements) == (DoubtKind.STARVED, [])


def store(lab: SampledLab, directory: Path, error: str = "") -> None:
    run_files.save(lab.as_run(), directory)
    record_files.save(RunRecord(tuple(lab.demands), Ending(error)), lab.load, directory)
    for name, samples in lab.samples.items():
        run_files.write_samples(samples, directory, name)


def test_a_new_verdict_says_what_it_rests_on(tmp_path: Path) -> None:
    lab = SampledLab({"own-web": send((12, 14), failure=TIMEOUT)}, starved(10, 20))
    lab.limits.require("own-web", NEVER_DOWN)
    store(lab, tmp_path)
    _, new = rejudge.rejudge(tmp_path)
    assert (new.verdict, new.cause, new.overload) == ("inconclusive", "busy", "nodes")
    assert (new.by_requirements, new.lanes_in_reason) == (True, ("own-web",))


def test_a_drill_that_gave_up_does_not_pass_later(tmp_path: Path) -> None:
    lab = SampledLab({"own-web": send()})
    lab.limits.require("own-web", NEVER_DOWN)
    store(lab, tmp_path, "no pod runs")
    assert rejudge.rejudge(tmp_path)[1].verdict == "failed"


def test_a_write_that_a_restore_took_back_is_no_loss(tmp_path: Path) -> None:
    samples = {"api-write": [Sample(1, 2, "ok", "#1 @9")]}
    save_found({}, tmp_path / "writes-found.json")
    unjudged = WritesCheck(0, (), (), 0, 0)
    required = (requirements.writes(unjudged), requirements.writes(unjudged, Restored(5, at=10)))
    probe = replace(PROBES["api-read"], name="api-write")
    run_files.save(replace(RUN, lanes=(probe,)), tmp_path)
    run_files.write_samples(samples["api-write"], tmp_path, "api-write")
    record_files.save(RunRecord(tuple(map(CheckedDemand, required))), HostLoad(), tmp_path)
    _, run = rejudge.rejudge(tmp_path)
    assert [item.state for item in run.requirements] == ["not met", "met"]


def test_a_directory_without_a_run_is_refused_with_the_reason(tmp_path: Path) -> None:
    with pytest.raises(KubedrillError, match="cannot be judged again") as refusal:
        rejudge.read(tmp_path)
    assert "report.json" in refusal.value.evidence[0]
    assert "report --list" in str(refusal.value.todo[0])
