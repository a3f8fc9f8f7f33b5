"""The page of a run: all that was measured is in it,
and nothing that came from a cluster can become markup.
"""

import json
import re
from dataclasses import replace
from html.parser import HTMLParser
from pathlib import Path
from typing import Any

import pytest
import report_demo
from plotly import graph_objects

from kubedrill.cluster.config.parts import NodePart, fingerprint
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report import formatting, writer
from kubedrill.drill.report import page as report_page
from kubedrill.drill.report.index import write_index
from kubedrill.drill.report.page import render
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.report.timeline import timeline
from kubedrill.drill.results import run_files
from kubedrill.drill.results.observed import ClusterHistory, ObservedPod
from kubedrill.drill.results.run import (
    ClusterEvent,
    FaultSpan,
    Phase,
    ProbeFigures,
    ProbeInfo,
    Requirement,
    Run,
    RunSoftware,
    Sample,
    Step,
)

HOSTILE = "</script><img src=x onerror=alert(1)>{{ 7*7 }}<a href='javascript:alert(2)'>%{x}</a>"


class Page(HTMLParser):
    """What a browser would make of a page: its tags with their attributes,
    its text without scripts and style.
    """

    def __init__(self, html: str) -> None:
        super().__init__()
        self.tags: list[tuple[str, dict[str, str | None]]] = []
        self.text = ""
        self.scripts: list[str] = []
        self._in = ""
        self.feed(html)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.append((tag, dict(attrs)))
        self._in = tag
        if tag == "script":
            self.scripts.append("")

    def handle_endtag(self, tag: str) -> None:
        self._in = ""

    def handle_data(self, data: str) -> None:
        if self._in == "script":
            self.scripts[-1] += data
        elif self._in != "style":
            self.text += data


def page(run: Run, samples: report_demo.Samples) -> Page:
    return Page(render(run, samples))


def figure(parsed: Page) -> Any:
    return json.loads(parsed.scripts[0])["figure"]


def hostile_run() -> tuple[Run, dict[str, list[Sample]]]:
    run = Run(
        drill=HOSTILE,
        title=HOSTILE,
        verdict="failed",
        bare_reason=HOSTILE,
        started=HOSTILE,
        duration=9.0,
        cluster={HOSTILE: [HOSTILE]},
        kubernetes=HOSTILE,
        machine=HOSTILE,
        phases=(Phase(HOSTILE, 0, 9),),
        steps=(Step(1, HOSTILE, HOSTILE, "fail", 1.0, None),),
        faults=(FaultSpan(HOSTILE, HOSTILE, HOSTILE, 1, None),),
        events=(ClusterEvent(2, HOSTILE, HOSTILE, HOSTILE),),
        lanes=(ProbeInfo(HOSTILE, HOSTILE, 0.1, "read", "new"),),
        figures=(ProbeFigures(HOSTILE, 1, 1, 0, 1.0, 1.0, ((1, 2),)),),
        requirements=(Requirement(HOSTILE, HOSTILE, False),),
        targets={HOSTILE: HOSTILE},
        facts={HOSTILE: HOSTILE},
        software=RunSoftware(parts=(NodePart(HOSTILE, HOSTILE, HOSTILE),)),
    )
    return run, {HOSTILE: [Sample(1, 2, "failed", HOSTILE)]}


@pytest.mark.parametrize("words", ["invoke stop", "kubedrill stop --name lab"])
def test_a_users_text_stays_as_it_is(tmp_path: Path, words: str) -> None:
    """On the page, in the index and in JUnit."""
    run, samples = report_demo.failover()
    event = ClusterEvent(2, "Pod/web", "Failed", f"failed to {words}.")
    step = Step(1, "fault", f"all nodes are stopped ({words})")
    run = replace(
        run,
        bare_reason=f"refused: <a>\n  -> run: {words}.",
        verdict="inconclusive",
        steps=(step,),
        events=(event,),
    )
    (tmp_path / "one").mkdir()
    run_files.save(run, tmp_path / "one")
    page = Page(writer.write(run, samples, tmp_path / "one").read_text())
    index = Page(write_index(tmp_path).read_text())
    junit = (tmp_path / "one" / "junit.xml").read_text()
    for text in (page.text, index.text, junit):
        assert f"run: {words}." in text
    for text in (page.text, junit):
        assert f"({words})" in text
    assert "refused: <a>" in page.text
    assert f"failed to {words}." in page.text


def test_text_from_a_cluster_never_becomes_markup() -> None:
    parsed = page(*hostile_run())
    tags = [tag for tag, _ in parsed.tags]
    assert not {"img", "a", "iframe"} & set(tags)
    assert tags.count("script") == 3
    assert all(not name.startswith("on") for _, attributes in parsed.tags for name in attributes)
    assert HOSTILE in parsed.text
    assert "49" not in parsed.text


def test_text_from_a_cluster_is_no_markup_for_the_drawing_library_either() -> None:
    def texts(value: Any) -> list[str]:
        if isinstance(value, dict):
            return [text for item in value.values() for text in texts(item)]
        return (
            [text for item in value for text in texts(item)]
            if isinstance(value, list)
            else [str(value)]
        )

    found = [text for text in texts(figure(page(*hostile_run()))) if "img" in text]
    assert found
    assert all(set(re.findall(r"<[^>]*>", text)) <= {"<b>", "</b>", "<br>"} for text in found)


def test_the_policy_allows_the_pages_own_scripts_and_no_request() -> None:
    parsed = page(*report_demo.failover())
    policy = next(
        a["content"] for _, a in parsed.tags if a.get("http-equiv") == "Content-Security-Policy"
    )
    assert policy == report_page.policy(parsed.scripts[1:])
    assert policy.startswith("default-src 'none'; script-src 'sha256-")
    loads = [
        a
        for tag, a in parsed.tags
        if a.get("src") or (tag == "link" and not str(a["href"]).startswith("data:"))
    ]
    assert loads == []


@pytest.mark.parametrize("verdict", ["passed", "failed", "inconclusive"])
def test_the_verdict_is_reported_in_words_and_has_its_colour(verdict: str) -> None:
    run = replace(report_demo.nothing()[0], verdict=verdict)
    parsed = page(run, {})
    assert parsed.text.count(f"{verdict.upper()}: {sentences.describe_verdict(run)}") == 1
    assert {"class": f"verdict {verdict}", "aria-label": "Verdict"} in [a for _, a in parsed.tags]


def test_verdict_table_and_timeline_come_before_all_qualifications() -> None:
    text = page(*report_demo.quorum_lost()).text
    order = ["PASSED: ", "on purpose", "Timeline", "All requirements", "Key figures", "Machine"]
    places = [text.index(words) for words in order]
    assert places == sorted(places)


def test_an_outage_on_purpose_is_grey_in_the_timeline() -> None:
    traces = {trace["name"]: trace for trace in timeline(*report_demo.quorum_lost()).figure["data"]}
    assert (traces["api-read on purpose"]["base"], traces["api-read failed"]["base"]) == (
        [30.0],
        [10.0],
    )


def test_the_timeline_begins_with_the_rows_of_the_table_and_folds_other_probes() -> None:
    run, samples = report_demo.drained()
    pod = ObservedPod("default/web-a", "worker-1", (report_demo.WEB.name,), ((0, 10),), (10, 12))
    parsed = Page(render(run, samples, RunContext(history=ClusterHistory(pods=(pod,)))))
    labels = [label["text"] for label in figure(parsed)["layout"]["annotations"]]
    assert labels[:3] == ["default/web", "pod web-a on worker-1", "F1 drain lab-worker-1"]
    assert (
        json.loads(parsed.scripts[0])["others"]["figure"]["layout"]["annotations"][0]["text"]
        == "API reads"
    )


def test_the_timeline_of_a_rehearsal_names_its_events_and_has_one_row_for_all_faults() -> None:
    drawn = timeline(*report_demo.rehearsed()).figure
    traces = {trace["name"]: trace for trace in drawn["data"]}
    assert traces["phases"]["text"] == ["rollout", "drain"]
    assert len({traces[f"fault {number}"]["y"][0] for number in range(1, 13)}) == 1


def test_every_lanes_figures_are_there() -> None:
    run, samples = report_demo.failover()
    text = page(run, samples).text
    for lane, item in zip(run.lanes, run.figures, strict=True):
        assert sentences.name_target(run, lane.name) in text
        assert f"{item.samples:,}" in text
        assert formatting.seconds(item.downtime) in text
        before = item.latency["before"]
        assert (
            f"{formatting.milliseconds(before['p50'])} / {formatting.milliseconds(before['p95'])}"
            in text
        )


def test_gaps_have_their_bounds_and_requirements_their_state() -> None:
    run, samples = report_demo.undecided()
    text = page(run, samples).text
    assert "2.40 s, at most 2.51 s" in text
    assert "no request was sent; an outage of up to 2.62 s is possible" in text
    badges = re.findall(r'class="badge (\w+)">([\w ]+)<', render(run, samples))
    badges.remove(("inconclusive", "decides the verdict"))
    assert badges == [*[("inconclusive", "undecided")] * 2, *[("passed", "met")] * 4]
    assert "longest outage 2.80 s, but it may have been 4.10 s" in text


def test_figures_of_older_versions_have_no_bounds(tmp_path: Path) -> None:
    run, samples = report_demo.failover()
    old = tuple(replace(one, gaps=(), until=None) for one in run.figures)
    file = run_files.save(replace(run, figures=old), tmp_path)
    file.write_text(json.dumps(json.loads(file.read_text()) | {"format": 2}))
    text = page(run_files.load(tmp_path), samples).text
    assert "42.4 s to 44.8 s: 2.40 s" in text
    assert "at most 2.51 s" not in text


def test_a_lane_without_figures_and_figures_without_a_lane_are_there_too() -> None:
    run = replace(report_demo.nothing()[0], figures=(ProbeFigures("stray", 7, 0, 0, 0.0, 0.0, ()),))
    text = page(run, {"stray": [Sample(0, 0.01, "ok")]}).text
    assert "API reads on one connection" in text
    assert "stray" in text


def test_the_event_log_says_whether_a_prediction_came_true() -> None:
    text = page(*report_demo.failover()).text
    assert "late by 0.70 s" in text
    assert "in time" in text


def test_the_figure_is_one_that_the_library_accepts() -> None:
    """Its own validator looks at every name and value, once our colours' names are colours."""
    for run, samples in (report_demo.failover(), report_demo.nothing(), hostile_run()):
        text = json.dumps(timeline(run, samples).figure)
        graph_objects.Figure(json.loads(re.sub(r'"\$[a-z-]+"', '"red"', text)))


def test_each_colour_is_in_the_style_sheet_for_light_and_for_dark() -> None:
    style = report_page.asset("style.css")
    text = json.dumps(timeline(*report_demo.failover()).figure)
    for name in set(re.findall(r'"\$([a-z-]+)"', text)):
        assert len(re.findall(rf"--{name}: ", style)) == 2, name


def test_the_timeline_has_each_failed_probe_each_fault_and_each_event() -> None:
    run, samples = report_demo.failover()
    drawn = figure(page(run, samples))
    labels = " ".join(item["text"] for item in drawn["layout"]["annotations"])
    failed_probes = [figures.lane for figures in run.figures if figures.has_failed_requests]
    assert failed_probes
    assert all(sentences.name_target(run, probe) in labels for probe in failed_probes)
    assert "F1 kill node lab-control-plane-2" in labels
    shades = [shape for shape in drawn["layout"]["shapes"] if shape["type"] == "rect"]
    assert [(shape["x0"], shape["x1"]) for shape in shades] == [
        (f.injected, f.healed) for f in run.faults
    ]
    folded = json.loads(page(run, samples).scripts[0])["others"]["figure"]
    assert [trace["x"] for trace in folded["data"] if trace["name"] == "events"] == [
        [e.time for e in run.events]
    ]
    outage = next(trace for trace in drawn["data"] if trace["name"] == "api-read failed")
    assert outage["x"] == pytest.approx([2.4], abs=0.1)


def test_faults_are_numbered_as_they_began() -> None:
    run, samples = report_demo.failover()
    text = page(replace(run, faults=run.faults[::-1]), samples).text
    assert "F1 kill node" in text
    assert "F2 cut network" in text


def test_faults_at_the_same_moment_share_a_mark() -> None:
    run, samples = report_demo.failover()
    both = tuple(replace(fault, injected=50 + i) for i, fault in enumerate(run.faults))
    texts = [
        item["text"]
        for item in timeline(replace(run, faults=both), samples).figure["layout"]["annotations"]
    ]
    assert "<b>F1 F2</b>" in texts


def test_a_fault_that_was_not_healed_lasts_to_the_end_and_says_so() -> None:
    run, samples = report_demo.failover()
    drawn = timeline(replace(run, faults=(replace(run.faults[0], healed=None),)), samples).figure
    assert drawn["layout"]["shapes"][0]["x1"] == 150
    assert any("NOT HEALED" in item["text"] for item in drawn["layout"]["annotations"])


def test_a_run_without_anything_says_so_everywhere() -> None:
    text = page(
        replace(report_demo.nothing()[0], lanes=(), steps=(), phases=(), duration=0.0), {}
    ).text
    for expected in (
        "Nothing was judged",
        "Nothing was sampled",
        "No fault was injected",
        "No step",
        "No node",
    ):
        assert expected in text


def test_four_minutes_of_ten_lanes_add_little_to_the_page() -> None:
    lanes = tuple(ProbeInfo(f"lane-{i}", f"Lane {i}", 0.1, "read", "new") for i in range(10))
    flapping = [
        Sample(i / 10, i / 10 + 0.004, "failed" if i % 2 else "ok", f"pod-{i % 3}")
        for i in range(2400)
    ]
    run = replace(report_demo.failover()[0], lanes=lanes, duration=240.0)
    drawn = timeline(run, {lane.name: flapping for lane in lanes})
    assert len(json.dumps(drawn.figure)) < 2_000_000
    assert drawn.merged == tuple(lane.title for lane in lanes)
    calm = timeline(
        run, {lane.name: [replace(sample, outcome="ok") for sample in flapping] for lane in lanes}
    )
    assert len(json.dumps(calm.figure)) < 40_000


def test_write_puts_the_page_and_junit_beside_the_data(tmp_path: Path) -> None:
    run, samples = report_demo.failover()
    written = writer.write(
        replace(run, title="a lone \ud800 surrogate"), samples, tmp_path / "runs" / "one"
    )
    assert written == tmp_path / "runs" / "one" / "index.html"
    assert {file.name for file in written.parent.iterdir()} == {"index.html", "junit.xml"}
    assert "lone ? surrogate" in written.read_text()


def test_a_run_read_from_disk_has_the_same_page(tmp_path: Path) -> None:
    run, samples = report_demo.failover()
    run_files.save(run, tmp_path)
    for lane, taken in samples.items():
        run_files.write_samples(taken, tmp_path, lane)
    again = {lane: run_files.read_samples(tmp_path, lane) for lane in samples}
    assert render(run_files.load(tmp_path), again) == render(run, samples)


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (0, "0 s"),
        (2.4, "2.40 s"),
        (9.996, "10.0 s"),
        (83.24, "83.2 s"),
        (120, "2 min"),
        (150.2, "2 min 30 s"),
        (None, "–"),
        (float("nan"), "–"),
    ],
)
def test_seconds(value: float | None, text: str) -> None:
    assert formatting.seconds(value) == text


@pytest.mark.parametrize(
    ("value", "text"),
    [(0.0032, "3.2 ms"), (0.0996, "100 ms"), (1.5, "1,500 ms"), (None, "–"), (float("inf"), "–")],
)
def test_milliseconds(value: float | None, text: str) -> None:
    assert formatting.milliseconds(value) == text


def test_the_parts_are_in_the_page_and_in_report_json(tmp_path: Path) -> None:
    listed = (NodePart("coredns", "1.15.0", "compiled", "abc", ("k8s.io/client-go",)),)
    run, samples = hostile_run()
    file = run_files.save(replace(run, software=replace(run.software, parts=listed)), tmp_path)
    text = page(run_files.load(tmp_path), samples).text
    assert f"coredns 1.15.0 (compiled with changes); in trends: parts={fingerprint(listed)}" in text
    older = {key: value for key, value in json.loads(file.read_text()).items() if key != "parts"}
    file.write_text(json.dumps(older))
    assert run_files.load(tmp_path).software.parts == ()


def test_a_probe_may_have_a_limit_for_one_fault_and_one_for_the_whole_run(tmp_path: Path) -> None:
    """As with `node-failure --within "service 2s"`. A stored period is a list, and no tuple."""
    run, samples = report_demo.quorum_lost()
    limit = next(item for item in run.requirements if item.rule.get("between"))
    for_one_fault = replace(limit, rule={**limit.rule, "between": list(limit.rule["between"])})
    for_whole_run = replace(limit, rule={**limit.rule, "between": None})
    run = replace(run, requirements=(for_one_fault, for_whole_run))
    assert writer.write(run, samples, tmp_path).exists()


def test_the_state_of_a_cell_gives_its_colour() -> None:
    run, samples = report_demo.rehearsed()
    states = ("ok", "failed", "undecided", "not hit")
    cells = tuple(replace(run.table.cells[0], event=state, state=state) for state in states)
    html = render(replace(run, table=replace(run.table, cells=cells)), samples)
    badges = re.findall(r'<td><span class="badge (\w+)">([A-Z]+)', html)
    assert badges == [("passed", "PASS"), ("failed", "FAIL"), ("inconclusive", "UNDECIDED")]
