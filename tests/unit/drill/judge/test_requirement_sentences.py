"""The sentence on a requirement says what was measured, and never rounds it into its limit."""

from dataclasses import replace
from typing import Any

import pytest

from kubedrill.drill.judge.findings import lost_agents, lost_settings
from kubedrill.drill.judge.limits import RECOVERY_TIME
from kubedrill.drill.judge.recoveries import SUCCESSES_NEEDED
from kubedrill.drill.judge.words import readings, sentences
from kubedrill.drill.judge.words import requirement_sentences as words
from kubedrill.drill.probes.own_service import parse_service_flag
from kubedrill.drill.results.run import (
    DrillFigure,
    Gap,
    ProbeFigures,
    ProbeInfo,
    Recovery,
    Requirement,
    Run,
)

WEB = "own-web"
PROBES = (
    ProbeInfo(
        WEB,
        "shop/web:80/ from pods",
        0.1,
        "service",
        "new",
        target="shop/web:80/",
        service="shop/web",
    ),
    ProbeInfo(
        "own-hello",
        "drill/hello:80/ from pods",
        0.1,
        "service",
        "new",
        target="drill/hello:80/",
        service="drill/hello",
    ),
    ProbeInfo("kubelet", "the kubelet of lab-worker-1", 0.1, "read", "new"),
)
RUN = Run("drain", "", "failed", "", "", 60, {"name": "lab"}, "", "", lanes=PROBES)
CLEAN = ProbeFigures(WEB, 600, 0, 0, 0, 0, (), until=60)
RECOVERED = Recovery("fault", 1, 10, 40, 300, 9, 0, first=0, seconds=20, at_least=20, at_most=20)
UNRECOVERED = replace(RECOVERED, seconds=None, at_most=None)
UNHARMED = replace(RECOVERED, failed=0, seconds=0, at_least=0, at_most=0)
UNDONE = replace(UNHARMED, after="undo", start=40, end=60)


def down(seconds: float, *recoveries: Recovery, probe: str = WEB) -> ProbeFigures:
    """Return the figures of a probe with one outage, which begins at second 10."""
    end = 10 + seconds
    gaps = (Gap(10, 10, 10, end, seconds, bad=9),)
    figures = ProbeFigures(probe, 600, 9, 0, seconds, seconds, ((10, end),), gaps=gaps, until=60)
    return replace(figures, recoveries=recoveries)


def say(item: Requirement, *figures: ProbeFigures) -> str:
    return words.describe_requirement(replace(RUN, figures=figures), item)


def on_web(kind: str, at_most: float, **rule: Any) -> Requirement:
    return Requirement("", "", False, {"kind": kind, "lane": WEB, "at_most": at_most, **rule})


@pytest.mark.parametrize(
    ("probe", "name", "is_users"),
    [
        (WEB, "shop/web", True),
        ("own-hello", "drill/hello", False),
        ("kubelet", "the kubelet of lab-worker-1", False),
        ("unlisted", "unlisted", False),
        ("own-unlisted", "own-unlisted", True),
    ],
)
def test_a_probe_is_named_by_what_it_calls(probe: str, name: str, is_users: bool) -> None:
    assert (words.name_target(RUN, probe), words.is_user_probe(RUN, probe)) == (name, is_users)


@pytest.mark.parametrize(
    ("text", "name"),
    [("shop/web:80/ready", "shop/web"), ("shop/web:slow", "shop/web")],
)
def test_a_new_probe_knows_its_service(text: str, name: str) -> None:
    probe = parse_service_flag(text).build_probe_info(0.1)
    assert words.name_target(replace(RUN, lanes=(probe,)), probe.name) == name


@pytest.mark.parametrize(
    ("seconds", "text"), [(3.04, "3.04 s"), (3, "3.0 s"), (0.04, "0.04 s"), (2.04, "2.0 s")]
)
def test_a_time_never_looks_like_its_limit_or_like_0(seconds: float, text: str) -> None:
    for kind in ("gap", "no-failure"):
        assert f"was down for {text} (allowed: 3 s)" in say(on_web(kind, 3), down(seconds))
    found = {"measured": seconds, "failed": 9, "sent": 300}
    assert f"failing for {text} (" in say(replace(on_web(RECOVERY_TIME, 3), found=found))
    found = {"measured": seconds, "limit": 3, "what": "it is up"}
    assert f"took {text} until" in say(Requirement("", "", False, {"kind": "within"}, found=found))


def test_a_limit_on_a_period_tells_nothing_of_the_rest_of_the_run() -> None:
    later = on_web("gap", 3, between=(30, 40), when="after the drain")
    assert (
        say(later, down(2, RECOVERED)) == 'shop/web was never down in the period "after the drain"'
    )
    first = on_web("gap", 3, between=(5, 20))
    assert "kept failing" not in say(first, down(2, replace(RECOVERED, start=20)))


def test_a_period_after_the_end_of_sampling_has_no_requests() -> None:
    late = on_web("gap", 3, between=(60, 70), when="after the drain")
    late = replace(late, undecided="other", excuse="too few samples")
    assert say(late, CLEAN) == 'no request was sent to shop/web in the period "after the drain"'


def test_the_explanation_of_an_outage_follows_it() -> None:
    item = replace(on_web("gap", 1), found={"explanation": "etcd had no quorum"})
    assert say(item, down(2)).endswith("9 of 600 requests failed; etcd had no quorum")


@pytest.mark.parametrize(
    ("measured", "at_least", "failed", "sentence"),
    [
        (2, 2, 9, 'recovered in 2.0 s in the period "after the fault" (allowed: 3 s)'),
        (0, 0, 0, 'needed no recovery in the period "after the fault"'),
        (
            0,
            0,
            1,
            'needed no recovery in the period "after the fault", apart from one lone timeout',
        ),
        (None, 0, 0, 'showed no recovery in the period "after the fault" (allowed: 3 s)'),
        (
            None,
            8,
            9,
            'kept failing for 8.0 s in the period "after the fault", '
            "and did not recover (allowed: 3 s)",
        ),
    ],
)
def test_a_limit_on_recovery_tells_whether_there_was_one(
    measured: float | None, at_least: float, failed: int, sentence: str
) -> None:
    found = {"measured": measured, "at_least": at_least, "failed": failed, "sent": 300}
    item = on_web(RECOVERY_TIME, 3, when="after the fault", between=(10, 40))
    item = replace(item, ok=measured is not None, found=found)
    assert say(item, CLEAN) == f"shop/web {sentence}; {failed} of 300 requests failed then"


@pytest.mark.parametrize(
    ("figures", "text"),
    [
        (CLEAN, "0 s"),
        (down(2), ""),
        (down(2, replace(RECOVERED, at_most=22)), "20.0 s"),
        (down(2, replace(RECOVERED, at_most=22.1)), "20.0 s or more"),
        (down(2, UNHARMED, replace(UNDONE, seconds=None)), "undo: never"),
        (
            down(2, UNRECOVERED, replace(UNDONE, seconds=None, good_in_a_row=SUCCESSES_NEEDED)),
            "after undo",
        ),
    ],
)
def test_a_recovery_in_few_words(figures: ProbeFigures, text: str) -> None:
    assert words.describe_recovery(figures) == text


def test_a_recovery_belongs_to_the_period_in_which_its_fault_began() -> None:
    figures = down(2, UNHARMED, replace(RECOVERED, start=40))
    assert words.describe_recovery(figures, (10, 40)) == "0 s"


@pytest.mark.parametrize(
    ("changes", "clause"),
    [
        ({"failed": 5}, ", but requests kept failing until 20.0 s after the fault"),
        ({"fault": 0}, ", but requests kept failing until 20.0 s after the first one"),
        ({"seconds": None}, ", but requests were still failing 30.0 s after the fault"),
        ({"failed": 5, "stray": 1}, ""),
        ({"first": 13}, ""),
    ],
)
def test_failures_that_last_outweigh_a_longer_outage(changes: dict[str, Any], clause: str) -> None:
    figures = (down(3, probe="api-read"), down(2, replace(RECOVERED, **changes), probe="api-write"))
    worst = f"API writes were down for 2.0 s{clause}" if clause else "API reads were down for 3.0 s"
    assert sentences.describe_worst_outage(replace(RUN, figures=figures)) == worst


def test_the_worst_outage_is_the_users_and_never_that_of_one_server() -> None:
    server, api = down(9, probe="cp-1"), down(5, probe="api-read")
    assert sentences.describe_worst_outage(replace(RUN, figures=(server, CLEAN))) == ""
    run = replace(RUN, figures=(server, api, down(1)))
    assert sentences.describe_worst_outage(run) == "shop/web was down for 1.0 s"


def test_a_probe_without_a_limit_still_counts_its_requests() -> None:
    sentence = words.describe_unlimited_probe(RUN, CLEAN)
    assert sentence == "shop/web was never down; 0 of 600 requests failed"


@pytest.mark.parametrize(
    ("kind", "found", "sentence"),
    [
        (
            "writes",
            {"lost": 2, "acknowledged": 90},
            "etcd lost 2 of 90 acknowledged writes (allowed: 0)",
        ),
        (
            "together",
            {"lanes": ["cp-1", "cp-2"], "measured": 1.5},
            "cp-1 and cp-2 were down together for 1.50 s (allowed: one at a time)",
        ),
        ("unknown", {"lost": 1}, "expected: all is well; saw: it is not"),
    ],
)
def test_a_missed_requirement_is_reported_from_its_values(
    kind: str, found: dict[str, Any], sentence: str
) -> None:
    item = Requirement("all is well", "it is\nnot", False, {"kind": kind}, proven=True, found=found)
    assert say(item) == sentence


def test_a_latency_without_a_figure_counts_the_failed_requests() -> None:
    item = replace(on_web("latency", 0.5), found={"measured": None, "failed": 7})
    sentence = "7 of the requests to shop/web got no good response (allowed: 500 ms)"
    assert say(item) == sentence


def test_lost_settings_are_a_proven_failure_that_names_each() -> None:
    lost, kept = lost_settings.require_none(["a", "b"], 7), lost_settings.require_none([], 7)
    assert (lost.state, lost.proven, lost.measured) == ("not met", True, "lost: a; b")
    assert (kept.state, kept.proven, kept.measured) == ("met", False, "all 7 are as before")
    assert say(lost) == "the upgrade lost 2 settings: a; b"
    assert say(kept) == "the upgrade keeps every setting"


@pytest.mark.parametrize(
    ("lost", "setting", "measured", "sentence"),
    [
        ([], "", "all 2 do", "the agents of Cilium reach the API without cp-1"),
        (["a"], "", "not those on a", "1 of 2 agents of Cilium lost the API with cp-1"),
        (
            ["a", "b"],
            "HOST",
            "not those on a, b",
            "Cilium's agents lost the API with cp-1, the only address in HOST",
        ),
    ],
)
def test_lost_agents_are_counted_and_get_a_cure_if_a_setting_is_the_cause(
    lost: list[str], setting: str, measured: str, sentence: str
) -> None:
    item = lost_agents.require_none("Cilium", "cp-1", lost, 2, setting)
    assert (item.ok, item.measured, say(item)) == (not lost, measured, sentence)
    run = replace(RUN, requirements=(on_web("gap", 3), item))
    assert lost_agents.find_missed(run) == (item if lost else None)
    cure = "set HOST to the API's load balancer; in a drill, that is ${API_ENDPOINT}"
    assert lost_agents.advise(item.found) == (cure if setting else "")


def test_readings_have_a_row_for_each_fault_and_a_dash_where_none_was_taken() -> None:
    figures = (DrillFigure("slow", "write", 0.21, "s"), DrillFigure("dead", "leaders", 3))
    assert readings.list_tables(replace(RUN, recorded=replace(RUN.recorded, readings=figures))) == [
        (("fault", "write", "leaders"), [("slow", "0.2 s", "-"), ("dead", "-", "3")])
    ]
    assert readings.list_tables(RUN) == []
