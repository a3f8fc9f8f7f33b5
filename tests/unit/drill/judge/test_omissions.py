"""What a run left out or blocked bears on its verdict, unless the table says why it does not."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest
import report_demo

from kubedrill.drill.judge.findings import lost_settings, omissions
from kubedrill.drill.judge.findings.omissions import DrillClaim
from kubedrill.drill.judge.verdict import Ending, judge
from kubedrill.drill.report.summary import compose
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.results import run_files
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.results.run import Requirement, Run

OIDC = Doubt("edit", "an upgrade drops --oidc-issuer-url", "kube-apiserver:oidc-issuer-url")
KUBELETS = Doubt("unread-kubelets", "the kubelets' settings were not read", "unread:kubelets")
SSH = Doubt("connection", "the firewall blocked 10.20.0.11:22", "10.20.0.11:22")
IPVS = Doubt("setting", "left out KubeProxyConfiguration.mode")
BALANCER = Doubt("load-balancer", "production has none", "load-balancer")
NTP = Doubt("node-traffic", "the firewall blocked a node's 10.0.0.1:123")


def judged(claim: DrillClaim | None, items: Sequence[Doubt], accepted: Sequence[str] = ()) -> Run:
    weighed = omissions.rate(items, [claim] if claim else [])
    requirements = [Requirement("the cluster is whole", "it is", True)]
    requirements += omissions.list_requirements(weighed, accepted)
    result = judge(Ending(), requirements, [])
    run, _ = report_demo.measured({})
    return replace(
        run,
        verdict=result.verdict,
        bare_reason=result.reason,
        cause=result.cause,
        by_requirements=bool(result.deciding),
        requirements=tuple(requirements),
        recorded=replace(run.recorded, omissions=tuple(items), summary="all went well"),
    )


@pytest.mark.parametrize(
    ("claim", "omission", "verdict"),
    [
        (DrillClaim.UPGRADE, OIDC, "failed"),
        (DrillClaim.UPGRADE, KUBELETS, "inconclusive"),
        (DrillClaim.UPGRADE, IPVS, "passed"),
        (None, SSH, "inconclusive"),
        (None, NTP, "passed"),
        (None, OIDC, "passed"),
        (None, KUBELETS, "passed"),
        (None, Doubt("unread", "forbidden", "unread:kubeadm-config"), "inconclusive"),
        (None, Doubt("untested", "of no exempt kind", "anything"), "inconclusive"),
        (None, Doubt("added-nodes", "two more", "added-workers"), "inconclusive"),
        (None, Doubt("harm", "stale caches", "lower-revision"), "failed"),
        (None, BALANCER, "passed"),
        (DrillClaim.CONTROL_PLANE, BALANCER, "inconclusive"),
    ],
)
def test_the_claim_decides(claim: DrillClaim | None, omission: Doubt, verdict: str) -> None:
    assert judged(claim, [omission]).verdict == verdict


def test_the_verdict_says_what_was_accepted() -> None:
    run = judged(DrillClaim.UPGRADE, [OIDC, KUBELETS], [OIDC.name, KUBELETS.name])
    summary = compose.summarize(run, RunContext())
    assert summary.verdict == "passed"
    assert summary.sentence == f"all went well (accepted: {OIDC.name}, {KUBELETS.name})"
    assert summary.next_steps == ()


def test_a_name_accepts_only_its_own_omission() -> None:
    run = judged(DrillClaim.UPGRADE, [OIDC, KUBELETS], [OIDC.name])
    assert run.verdict == "inconclusive"
    assert omissions.list_open(run.requirements) == [KUBELETS.name]


def test_an_accepted_omission_says_so() -> None:
    run = judged(None, [SSH], [SSH.name])
    assert run.requirements[-1].measured == f"accepted: {SSH.text}"


@pytest.mark.parametrize(
    ("items", "hint"),
    [([KUBELETS], ""), ([KUBELETS, OIDC], f"; did you mean '{OIDC.name}'?")],
)
def test_a_name_that_accepts_nothing_gets_a_note(items: list[Doubt], hint: str) -> None:
    names = [KUBELETS.name, "kube-apiserver:oidc-url"]
    run = judged(DrillClaim.UPGRADE, items, names)
    assert omissions.describe_unused(names, run.requirements) == [
        f"--accept {names[1]} had no effect: the verdict rests on nothing of that name{hint}"
    ]


def test_the_cure_comes_before_the_flag() -> None:
    summary = compose.summarize(judged(DrillClaim.UPGRADE, [OIDC]), RunContext())
    cure, flag = (step.advice for step in summary.next_steps)
    assert summary.sentence == OIDC.text
    assert cure == lost_settings.CURE
    assert flag.endswith(f"--accept {OIDC.name}")


def test_omissions_are_saved_with_the_run(tmp_path: Path) -> None:
    run_files.save(judged(None, [SSH, NTP]), tmp_path)
    assert run_files.load(tmp_path).recorded.omissions == (SSH, NTP)
