"""What a release may not do to a cluster, even if no request fails."""

from collections.abc import Sequence
from dataclasses import asdict
from typing import Any

import pytest
from rehearsed import event, judge, read_cells, requests

from kubedrill.apps.rehearsal.install.release_damage import ReleaseDamage, StoredState, list_harms
from kubedrill.drill.judge.services.events import EventFailure
from kubedrill.drill.results import old_rehearsals
from kubedrill.drill.results.run import Cell, Run

CLAIM = ("PersistentVolumeClaim", "shop/data")
VARIABLE = {"containers": [{"envFrom": [{"secretRef": {"name": "login"}}]}]}
MOUNTED = {"containers": [], "volumes": [{"name": "a", "secret": {"secretName": "login"}}]}


def with_claim(uid: str, **annotations: str) -> StoredState:
    claim = {"metadata": {"uid": uid, "annotations": annotations}}
    return StoredState({CLAIM: claim} if uid else {}, [], [])


def with_secret(key: str, value: str, spec: dict[str, Any], pod: str = "web-1") -> StoredState:
    secret = {"metadata": {"name": "login", "namespace": "shop"}, "data": {key: value}}
    about = {"name": pod, "namespace": "shop", "uid": pod}
    return StoredState({}, [secret], [{"metadata": about, "spec": spec}])


@pytest.mark.parametrize(("uid", "fate"), [("", "is gone"), ("2", "was made anew")])
def test_a_claim_must_stay_the_same(uid: str, fate: str) -> None:
    old = with_claim("1")
    assert list_harms(old, old, old) == []
    (harm,) = list_harms(old, old, with_claim(uid))
    assert harm.text == f"the PersistentVolumeClaim shop/data {fate}, and its data is lost"
    assert tuple(old_rehearsals.read_harms(harm.text)) == harm.keys


def judge_harms(harms: list[ReleaseDamage], baseline: Sequence[Cell] = ()) -> Run:
    text = "; ".join(harm.text for harm in harms)
    keys = tuple(key for harm in harms for key in harm.keys)
    release = event("release", problem=text, failure_kind=EventFailure.HARMED, harms=keys)
    return judge(requests(), release, baseline=baseline)


def change_secret(key: str, pod: str) -> list[ReleaseDamage]:
    spec = {"containers": [{"envFrom": [{"secretRef": {"name": "login"}}]}]}
    old = with_secret(key, "a", spec, pod)
    return list_harms(old, old, with_secret(key, "b", spec, pod))


@pytest.mark.parametrize("is_old", [False, True])
def test_a_baseline_excuses_only_the_same_harm_to_the_same_object(is_old: bool) -> None:
    saved = [asdict(cell) for cell in judge_harms(change_secret("password", "web-1")).table.cells]
    for cell in saved if is_old else ():
        del cell["harms"]
    baseline = read_cells(saved)
    again = change_secret("password", "web-2")
    lost = list_harms(with_claim("1"), with_claim("1"), with_claim(""))
    assert judge_harms(again, baseline).verdict == "passed"
    for harms in (lost, [*again, *lost], change_secret("token", "web-1")):
        assert judge_harms(harms, baseline).verdict == "failed"


@pytest.mark.parametrize(("name", "verdict"), [("a", "passed"), ("b", "failed")])
def test_a_blocked_drain_excuses_only_its_own_budget(name: str, verdict: str) -> None:
    def block(budget: str, baseline: Sequence[Cell] = ()) -> Run:
        drain = event(
            "drain", problem="blocked", failure_kind=EventFailure.BLOCKED, harms=(budget,)
        )
        return judge(requests(), drain, baseline=baseline)

    assert block(name, block("a").table.cells).verdict == verdict


def test_a_rollback_may_remove_what_the_release_has_added() -> None:
    assert list_harms(with_claim(""), with_claim("1"), with_claim("")) == []


@pytest.mark.parametrize(
    "annotations", [{"kubedrill.io/accept": "lost-data"}, {"helm.sh/hook": "pre-upgrade"}]
)
def test_a_claim_may_be_meant_to_go(annotations: dict[str, str]) -> None:
    old = with_claim("1", **annotations)
    assert list_harms(old, old, with_claim("")) == []


@pytest.mark.parametrize(
    ("key", "spec", "pod", "is_harm"),
    [
        ("color", VARIABLE, "web-1", True),
        ("password", MOUNTED, "web-1", True),
        pytest.param("tls.crt", MOUNTED, "web-1", False, id="the kubelet renews a file"),
        pytest.param("password", VARIABLE, "web-2", False, id="the pod was replaced"),
        pytest.param("password", {"containers": []}, "web-1", False, id="the pod does not use it"),
    ],
)
def test_a_secret_changes_under_a_pod(
    key: str, spec: dict[str, Any], pod: str, is_harm: bool
) -> None:
    old = with_secret(key, "a", spec)
    assert bool(list_harms(old, old, with_secret(key, "b", spec, pod))) == is_harm
