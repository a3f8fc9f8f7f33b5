"""What a release may not do to a cluster, even if no request fails."""

from __future__ import annotations

from typing import Any

import pytest
from kubedrill.rehearsal.install.aftermath import Holdings, list_harms

CLAIM = ("PersistentVolumeClaim", "shop/data")
VARIABLE = {"containers": [{"envFrom": [{"secretRef": {"name": "login"}}]}]}
MOUNTED = {"containers": [], "volumes": [{"name": "a", "secret": {"secretName": "login"}}]}


def with_claim(uid: str, **annotations: str) -> Holdings:
    claim = {"metadata": {"uid": uid, "annotations": annotations}}
    return Holdings({CLAIM: claim} if uid else {}, [], [])


def with_secret(key: str, value: str, spec: dict[str, Any], pod: str = "web-1") -> Holdings:
    secret = {"metadata": {"name": "login", "namespace": "shop"}, "data": {key: value}}
    about = {"name": pod, "namespace": "shop", "uid": pod}
    return Holdings({}, [secret], [{"metadata": about, "spec": spec}])


@pytest.mark.parametrize(("uid", "fate"), [("", "is gone"), ("2", "was made anew")])
def test_a_claim_must_stay_the_same(uid: str, fate: str) -> None:
    old = with_claim("1")
    assert list_harms(old, old, old) == []
    assert list_harms(old, old, with_claim(uid)) == [
        f"the PersistentVolumeClaim shop/data {fate}, and its data is lost"
    ]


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
