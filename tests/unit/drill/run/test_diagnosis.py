"""Why the probe in a pod gets no response from a Service."""

import json
import shlex
from typing import Any, cast

import pytest
from shop_api import ShopApi, pod, policy, service

from kubedrill.cluster.kube.client import Kube
from kubedrill.drill.results.run import Sample
from kubedrill.drill.run.user_services.diagnosis import Diagnoser, Diagnosis

TIMEOUT, REFUSED = (
    "dial tcp 10.96.0.7:80: i/o timeout",
    "dial tcp 10.96.0.7:80: connect: connection refused",
)
OURSELVES = policy("ourselves", ingress=[{"from": [{"podSelector": {}}]}])


def diagnosed(api: ShopApi, detail: str = TIMEOUT, **spec: Any) -> Diagnosis:
    newest = Sample(0, 1, "failed", detail)
    return Diagnoser(cast(Kube, api), "my context").diagnose_service(service(**spec), 80, newest)


def advised(found: Diagnosis) -> dict[str, Any]:
    """The policy that the printed command creates, as the API would store it."""
    _, text, *rest = shlex.split(found.reason[found.reason.index("echo ") :])
    assert rest == ["|", "kubectl", "--context", "my context", "create", "-f", "-"]
    made: dict[str, Any] = json.loads(text)
    made["spec"].setdefault("policyTypes", ["Ingress"])
    return made


def test_policies_are_named_and_the_advice_admits_the_probe() -> None:
    others = policy("of-others", podSelector={"matchLabels": {"app": "menu"}})
    found = diagnosed(ShopApi([pod()], OURSELVES, policy("deny"), others))
    assert "the network policies shop/ourselves, shop/deny, and no rule" in found.reason
    assert not found.is_down
    assert "shop/ourselves" not in diagnosed(ShopApi([pod()], OURSELVES, advised(found))).reason


def test_the_advice_isolates_no_pod_that_was_open() -> None:
    some = {"matchExpressions": [{"key": "tier", "operator": "NotIn", "values": ["public"]}]}
    made = advised(diagnosed(ShopApi([pod()], policy("some", podSelector=some))))
    assert made["spec"]["podSelector"] == {**some, "matchLabels": {"app": "cart"}}


@pytest.mark.parametrize(
    ("rule", "admits"),
    [
        ({}, True),
        ({"from": [{"namespaceSelector": {}}], "ports": [{"port": "web"}]}, True),
        ({"ports": [{"port": 8000, "endPort": 9000}]}, True),
        ({"ports": [{"port": 80}]}, False),
        ({"ports": [{"port": 8080, "protocol": "UDP"}]}, False),
        ({"from": [{"namespaceSelector": {"matchLabels": {"team": "web"}}}]}, False),
    ],
)
def test_only_a_policy_that_keeps_the_probe_out_is_blamed(
    rule: dict[str, Any], admits: bool
) -> None:
    assert (
        "shop/rule" not in diagnosed(ShopApi([pod()], policy("rule", ingress=[rule]))).reason
    ) == admits


def test_a_policy_in_the_namespace_of_the_probes() -> None:
    deny = policy("deny", "kubedrill", policyTypes=["Ingress", "Egress"])
    found = diagnosed(ShopApi([pod()], deny))
    assert "limited by the network policy kubedrill/deny" in found.reason
    assert "kubedrill/deny" not in diagnosed(ShopApi([pod()], deny, advised(found))).reason


@pytest.mark.parametrize(
    ("pods", "spec", "detail", "says", "down"),
    [
        ([], {}, REFUSED, "its selector app=cart matches no pod", True),
        (
            [pod(ready=False)],
            {},
            REFUSED,
            "no ready pod, so no endpoints (cart-1: containers are not ready)",
            True,
        ),
        ([], {"selector": None}, REFUSED, "no selector and no endpoints", True),
        (
            [pod()],
            {"ports": [{"port": 80}]},
            REFUSED,
            "targetPort is 80, but its pods declare the port 8080",
            False,
        ),
        (
            [pod()],
            {"ports": [{"port": 80, "targetPort": "http"}]},
            REFUSED,
            "no port of that name",
            False,
        ),
        ([pod()], {"ports": [{"port": 80, "protocol": "UDP"}]}, TIMEOUT, "is for UDP", False),
        ([pod()], {}, REFUSED, "refuse connections to its targetPort 8080:", False),
        ([pod()], {}, "returned 401", "--good 200-299,401", False),
    ],
)
def test_endpoints_and_ports(
    pods: list[Any], spec: dict[str, Any], detail: str, says: str, down: bool
) -> None:
    found = diagnosed(ShopApi(pods), detail, **spec)
    assert (says in found.reason, found.is_down) == (True, down), found


@pytest.mark.parametrize("kind", ["pods", "networkpolicies"])
def test_what_the_user_may_not_read_is_named(kind: str) -> None:
    found = diagnosed(ShopApi([pod()], OURSELVES, forbidden=kind))
    assert "a network policy" in found.reason
    assert f"could not read {kind} in shop: forbidden" in found.reason


def test_the_status_is_that_of_the_sample_whatever_its_words() -> None:
    newest = Sample(0, 1, "failed", "Not Found", failure="404")
    found = Diagnoser(cast(Kube, ShopApi([pod()])), "").diagnose_service(service(), 80, newest)
    assert "--good 200-299,404" in found.reason


def test_a_service_that_cannot_be_read_and_has_no_name() -> None:
    found = Diagnoser(cast(Kube, ShopApi([])), "").diagnose_service(
        None, 80, Sample(0, 1, "failed", "lookup cart.shop: no such host")
    )
    assert "there is no such Service" in found.reason
