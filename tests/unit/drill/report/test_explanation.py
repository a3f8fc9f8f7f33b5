"""Under each outage stands what changed on its path, and a failed run has its decisive lines."""

from dataclasses import replace
from pathlib import Path

import pytest
import report_demo
from drill_limits import require
from report_demo import WEB

from kubedrill.drill.judge.limits import DOWNTIME, RequestLimit
from kubedrill.drill.report import page, publish, writer
from kubedrill.drill.report.explanation import incidents, logs
from kubedrill.drill.report.summary import compose, stored
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.results import observed, run_files
from kubedrill.drill.results.observed import (
    ClusterHistory,
    LogLine,
    ObservedPod,
    StateChange,
    StateSpan,
)
from kubedrill.drill.results.run import ClusterEvent, FaultSpan, Run, Step, Window
from kubedrill.drill.run.output import summary_screen
from kubedrill.system.terminal.console import Console

KILLED = FaultSpan("kill node", "lab-worker-1", "", 9.9, 50)
DEAD_WORKER = ClusterHistory(
    nodes={
        "worker-1": (StateSpan(0, 10, "up"), StateSpan(10, 50, "down"), StateSpan(50, 60, "up")),
        "worker-3": (StateSpan(0, 60, "up"),),
    },
    pods=(
        ObservedPod("default/web-1", "worker-1", (WEB.name,), ((0, 31),)),
        ObservedPod("default/web-2", "worker-2", (WEB.name,), ((0, 60),)),
    ),
    changes=(
        StateChange(14, "node-silent", "worker-1", "worker-1"),
        StateChange(20, "node-cordoned", "worker-3", "worker-3"),
        StateChange(30, "node-not-ready", "worker-1", "worker-1", "no status"),
        StateChange(30.5, "endpoint-removed", "default/web", "worker-1", "web-1"),
        StateChange(30.6, "endpoint-removed", "default/mail", "worker-1", "mail-1"),
        StateChange(55, "node-heard", "worker-1", "worker-1"),
        StateChange(55, "node-ready", "worker-1", "worker-1"),
    ),
)


def lose_requests(*periods: Window, allowed: float = 0) -> tuple[Run, RunContext]:
    run, samples = report_demo.measured(
        {WEB: list(periods)}, faults=(KILLED,), cluster={"name": "lab"}
    )
    limit = require(WEB, RequestLimit(DOWNTIME, allowed), samples[WEB.name])
    verdict = "passed" if limit.ok else "failed"
    run = replace(run, requirements=(limit,), verdict=verdict, by_requirements=True)
    return run, RunContext(samples, DEAD_WORKER)


def test_a_dead_worker_is_listed_in_order_and_apart_from_other_changes() -> None:
    (incident,) = compose.summarize(*lose_requests((10.2, 20), (22, 31))).incidents
    assert [line.kind for line in incident.lines] == [
        "fault",
        "node-down",
        "requests-failed",
        "node-silent",
        "node-not-ready",
        "endpoint-removed",
        "requests-succeeded",
    ]
    assert [line.text for line in incident.others] == [
        "worker-3 was cordoned",
        "default/mail lost the endpoint mail-1 on worker-1",
    ]
    assert incident.setting == "Before: 2 ready pods, on worker-1 and worker-2."


def test_the_terminal_has_four_lines_of_the_outage_that_decides(
    capsys: pytest.CaptureFixture[str],
) -> None:
    summary = compose.summarize(*lose_requests((2, 3), (10.2, 31)))
    assert [incident.decides for incident in summary.incidents] == [False, True]
    summary_screen.show_verdict(summary, Path("index.html"), Console())
    first, failed, *others = capsys.readouterr().out.splitlines()[1:5]
    assert first == "seen:    +0.0 s  worker-1 went down"
    assert "requests to default/web began to fail" in failed
    assert [line.strip() for line in others] == [
        "+20.0 s  worker-1 became NotReady: no status",
        "+20.5 s  default/web lost the endpoint web-1 on worker-1",
    ]


def test_a_pass_explains_its_outage_only_on_the_page() -> None:
    summary = compose.summarize(*lose_requests((10.2, 31), allowed=30))
    assert (len(summary.incidents), summary.decisive) == (1, ())


def test_a_failed_wait_is_explained_by_what_was_still_wrong() -> None:
    run, context = lose_requests()
    refusals = tuple(
        ClusterEvent(second, "ReplicaSet web", "FailedCreate", "webhook", "default", True)
        for second in (35, 36)
    )
    gave_up = Step(52, "converge", "not seen", "fail")
    run = replace(run, verdict="failed", ended="gave up", steps=(gave_up,), events=refusals)
    assert [line.text for line in compose.summarize(run, context).decisive] == [
        "worker-1 fell silent: no heartbeat of its kubelet arrived; it stayed so",
        "worker-1 became NotReady: no status; it stayed so",
        "ReplicaSet default/web: FailedCreate: webhook (2 times)",
        "worker-1 came up, but its kubelet stayed silent",
    ]


def test_gaps_are_listed_and_crowds_are_counted() -> None:
    run, context = lose_requests((10.2, 31))
    crowd = [
        StateChange(20, "node-not-ready", f"hollow-{number}", "hollow") for number in range(1000)
    ]
    gaps = {"pods": ((0, 0.3), (12, 18)), "nodes": ((12, 19),)}
    history = replace(DEAD_WORKER, changes=tuple(crowd), gaps=gaps)
    (incident,) = incidents.explain(run, context.samples, history).incidents
    assert [line.text for line in incident.lines if line.kind == "gap"] == [
        "not recorded: the API could not be watched until 18.0 s"
    ]
    (others,) = incident.others
    assert others.text.endswith(", and 999 more like it")


def test_new_messages_come_first_and_repetitions_are_counted() -> None:
    lines = [
        LogLine(1, "a", "kubelet", "usual 1"),
        LogLine(11, "a", "kubelet", "usual 2"),
        LogLine(12, "a", "etcd", "lost member 8e9e05c5"),
        LogLine(13, "b", "etcd", "lost member 91bc3c39"),
        LogLine(40, "a", "etcd", "later"),
    ]
    messages, left_out = logs.select(lines, (10, 30))
    assert [(item.first.time, item.nodes, item.count, item.is_new) for item in messages] == [
        (12, ("a", "b"), 2, True),
        (11, ("a",), 1, False),
    ]
    assert left_out == 0


def test_many_noisy_components_leave_room_for_a_late_one() -> None:
    noise = [LogLine(11, "a", source, text) for source in "abcdefg" for text in "abcdefghijk"]
    messages, _ = logs.select([*noise, LogLine(20, "a", "etcd", "no space")], (10, 30))
    assert messages[-1].first.source == "etcd"


def test_the_page_names_the_cuts_of_logs_that_reach_into_an_outage(tmp_path: Path) -> None:
    run, context = lose_requests((10.2, 31))
    observed.save(DEAD_WORKER, tmp_path)
    cuts = [
        LogLine(-1, "worker-2", "kubelet", "", omitted=700, until=15),
        LogLine(500, "worker-2", "etcd", "", omitted=9, until=600),
    ]
    observed.save_log(cuts, tmp_path)
    html = page.render(run, context.samples, stored.read(run, tmp_path))
    assert "The log of kubelet on worker-2 was cut: it lacks 700 of its lines" in html
    assert "The log of etcd" not in html
    assert "components meanwhile (0)" in html


@pytest.mark.parametrize("publishes_all", [False, True])
def test_a_published_run_has_logs_only_if_asked(tmp_path: Path, publishes_all: bool) -> None:
    run, context = lose_requests((10.2, 31))
    source = tmp_path / "run"
    source.mkdir()
    run_files.save(run, source)
    observed.save(DEAD_WORKER, source)
    observed.save_log([LogLine(12, "lab-worker-2", "kubelet", "</details> PRIVATE")], source)
    writer.write(run, context.samples, source)
    assert "&lt;/details&gt; PRIVATE" in page.render(run, context.samples, stored.read(run, source))
    publish.copy_run(source, tmp_path / "night" / "run", tmp_path, publishes_all=publishes_all)
    files = [file for file in (tmp_path / "night").rglob("*") if file.is_file()]
    published = "".join(file.read_text() for file in files)
    assert ("PRIVATE" in published) == publishes_all
    assert "worker-1 became NotReady" in published


def list_decisive(outage: Window, *changes: StateChange) -> list[tuple[float, str]]:
    run, context = lose_requests(outage)
    history = ClusterHistory(pods=DEAD_WORKER.pods, changes=changes, gaps={"pods": ()})
    summary = compose.summarize(replace(run, faults=()), RunContext(context.samples, history))
    lines = [line for line in summary.decisive if not line.kind.startswith("requests-")]
    return [(round(line.time), line.text) for line in lines]


def test_the_first_crash_explains_an_outage_and_not_the_one_that_lasted() -> None:
    crash = StateChange(10, "container-failed", "default/web-1", "worker-1", "web: OOMKilled")
    ready = StateChange(12, "pod-ready", "default/web-1", "worker-1")
    lines = list_decisive((10.2, 100), crash, ready, replace(crash, time=30))
    assert [time for time, text in lines if "OOMKilled" in text] == [10]


def test_new_ports_of_a_service_are_on_its_path() -> None:
    changed = StateChange(10, "ports-changed", "default/web", detail="8000 in place of 8080")
    assert list_decisive((10.2, 31), changed) == [
        (10, "default/web began to send requests to the port 8000 in place of 8080")
    ]


def test_an_outage_without_a_change_says_so() -> None:
    ((_, text),) = list_decisive((10.2, 31))
    assert text == "nothing that is recorded changed on their path"


@pytest.mark.parametrize(
    ("gaps", "text"),
    [
        ({"pods": ((2, 60),)}, "the API could not be watched until 60.0 s"),
        ({"endpointslices": ((2, 60),)}, "no endpointslices until 60.0 s"),
        ({"pods": ((39.5, 41),)}, "the API could not be watched until 41.0 s"),
        ({"pods": ((2, 29),), "nodes": ((2, 43),)}, "no nodes until 43.0 s"),
        ({}, "the run has no record of changes"),
    ],
)
def test_an_outage_within_a_gap_says_so(gaps: dict[str, tuple[Window, ...]], text: str) -> None:
    run, context = lose_requests((40, 42))
    history = ClusterHistory(pods=DEAD_WORKER.pods, gaps=gaps)
    (incident,) = incidents.explain(replace(run, faults=()), context.samples, history).incidents
    lines = [line for line in incident.lines if not line.kind.startswith("requests-")]
    assert [line.text for line in lines] == [f"not recorded: {text}"]
    assert lines[0].time >= incident.window[0]


@pytest.mark.parametrize("periods", [[(40, 42)], []], ids=["outage", "last act"])
def test_a_gap_that_began_earlier_stands_beside_other_changes(periods: list[Window]) -> None:
    run, context = lose_requests(*periods)
    history = replace(DEAD_WORKER, gaps={"pods": ((2, 58),)})
    run = replace(run, verdict="failed")
    (incident,) = incidents.explain(run, context.samples, history).incidents
    assert {"gap", "fault", "node-down"} <= {line.kind for line in incident.lines}


def test_only_the_outages_that_matter_most_are_explained() -> None:
    short = [(start, start + 0.5) for start in range(2, 54, 4)]
    run, context = lose_requests(*short, (54, 57))
    summary = compose.summarize(run, context)
    assert (len(summary.incidents), summary.more_outages) == (12, 2)
    assert [incident.is_foremost for incident in summary.incidents] == [False] * 11 + [True]
    assert "The key figures list 2 more." in page.render(run, context.samples, context)


def test_failures_from_a_single_node_name_it() -> None:
    run, context = lose_requests((10.2, 31))
    samples = [
        replace(sample, node="" if sample.outcome == "ok" else "worker-2")
        for sample in context.samples[WEB.name]
    ]
    (incident,) = incidents.explain(run, {WEB.name: samples}, DEAD_WORKER).incidents
    (begin,) = (line.text for line in incident.lines if line.kind == "requests-failed")
    assert begin.startswith("requests to default/web, from worker-2 alone, began to fail")


def test_a_probe_that_never_recovers_does_not_prolong_the_outage_of_another() -> None:
    deaf = replace(WEB, name="own-deaf", title="deaf")
    run, samples = report_demo.measured({WEB: [(10.2, 31)], deaf: [(10.2, 100)]}, faults=(KILLED,))
    pods = [replace(pod, probes=(WEB.name, deaf.name)) for pod in DEAD_WORKER.pods]
    found = incidents.explain(run, samples, replace(DEAD_WORKER, pods=tuple(pods))).incidents
    (incident,) = (incident for incident in found if WEB.name in incident.probes)
    assert incident.period[1] == pytest.approx(31, abs=1)
