"""The drill of `checkup --prove`, in a scripted cluster."""

import contextlib
import json
from collections.abc import Callable, Iterator
from types import SimpleNamespace
from typing import Any

import pytest
from shop_objects import BUDGET, SERVER, SERVICE, budget, deployment, marked, pods

from kubedrill.api import Unmet
from kubedrill.apps.checkup import proof
from kubedrill.apps.checkup.findings import Finding
from kubedrill.cluster.kube.client import PodSnapshot
from kubedrill.drill.probes.own_service import UserService

FINDING = Finding("no-budget", "shop/cart", "it has no budget", "", {}, no_patch="ask Helm")
UNSCHEDULABLE = {
    "type": "PodScheduled",
    "status": "False",
    "reason": "Unschedulable",
    "message": "0/2 nodes are available",
}


def pods_on(*nodes: str) -> list[dict[str, Any]]:
    return [marked(pod, uid=f"uid-{pod['metadata']['name']}") for pod in pods(*nodes)]


class ScriptedLab:
    """A cluster whose pods are replaced by `new_pods` at an eviction. Each look takes a second."""

    def __init__(self, *items: dict[str, Any], nodes: str = "ab") -> None:
        self.items = [*items, SERVICE]
        self.cart_pods = pods_on(*nodes)
        self.new_pods = pods_on("b", "c")
        self.eviction_error = ""
        self.requests_fail = False
        self.clock = 0.0
        self.probes: list[UserService] = []
        self.cordoned: list[str] = []
        self.evictions: list[dict[str, Any]] = []
        self.requirements: list[SimpleNamespace] = []
        self.facts: dict[str, str] = {}
        self.services = SimpleNamespace(add=self._add_service)

    def prove(self) -> None:
        proof.proof("shop/cart", [FINDING]).body(self)

    def kubectl(self, verb: str, *_: str, stdin: str = "", check: bool = True) -> SimpleNamespace:
        if verb == "get":
            return SimpleNamespace(stdout=json.dumps({"items": self.items + self.cart_pods}))
        self.evictions.append(json.loads(stdin))
        self.cart_pods = self.new_pods
        return SimpleNamespace(status=int(bool(self.eviction_error)), output=self.eviction_error)

    def expect(
        self,
        what: str,
        read: Callable[[], Any],
        check: Callable[[Any], tuple[bool, str]],
        *,
        within: float,
        every: float,
    ) -> None:
        deadline = self.clock + within
        while self.clock < deadline:
            holds, why = check(read())
            if holds:
                return
            self.clock += every
        raise Unmet(f"{what}: {why}")

    def now(self) -> float:
        return self.clock

    def _add_service(self, probe: UserService) -> str:
        self.probes.append(probe)
        return probe.probe_name

    def pods(self, _: str) -> list[PodSnapshot]:
        return 2 * [PodSnapshot("drill", "hello", "a", "10.0.0.1", "Running", True, 0, False, {})]

    @contextlib.contextmanager
    def fault(self, fault: Any, role: str) -> Iterator[None]:
        self.cordoned.append(fault.node)
        yield

    def require_no_failure(self, _: str) -> None:
        self.requirements.append(SimpleNamespace(ok=not self.requests_fail))

    def fact(self, name: str, text: str) -> None:
        self.facts[name] = text

    def _ignore(self, *_: object, **__: object) -> None:
        pass

    apply = baseline = change = hold = say = verify = _ignore


def test_the_probe_sends_the_request_of_the_readiness_probe() -> None:
    headers = [{"name": "Host", "value": "shop.example"}, {"name": "X-Probe", "value": "1"}]
    http_get = {"port": "web", "path": "/ready", "scheme": "HTTPS", "httpHeaders": headers}
    lab = ScriptedLab(deployment(containers=[{**SERVER, "readinessProbe": {"httpGet": http_get}}]))
    lab.prove()
    (probe,) = lab.probes
    assert (probe.text, probe.secure, probe.good) == ("shop/cart:80/ready", True, ((200, 399),))
    assert (probe.host, probe.headers) == ("shop.example", (("x-probe", "1"),))


def test_only_the_pods_on_the_cordoned_node_are_evicted() -> None:
    lab = ScriptedLab(deployment(), BUDGET)
    lab.prove()
    (eviction,) = lab.evictions
    assert lab.cordoned == ["a"]
    assert eviction["metadata"] == {"name": "cart-7f-0", "namespace": "shop"}
    assert eviction["deleteOptions"] == {"preconditions": {"uid": "uid-cart-7f-0"}}
    assert lab.facts == {}


def test_failed_requests_put_the_findings_into_the_report() -> None:
    lab = ScriptedLab(deployment())
    lab.requests_fail = True
    lab.prove()
    assert lab.facts == {"to fix: it has no budget": "no automatic fix: ask Helm"}


def test_nothing_is_cordoned_without_a_ready_pod() -> None:
    lab = ScriptedLab(deployment(), nodes="")
    with pytest.raises(Unmet, match="no ready pod even before the drill"):
        lab.prove()
    assert lab.cordoned == []
    assert list(lab.facts) == ["to fix: it has no budget"]


@pytest.mark.parametrize(
    ("budgets", "reason"),
    [
        ([budget({"minAvailable": 2})], "shop/cart never allows an eviction"),
        ([BUDGET, marked(BUDGET, name="all")], "shop/cart and shop/all"),
    ],
)
def test_a_budget_that_blocks_forever_fails_at_once(budgets: list[Any], reason: str) -> None:
    lab = ScriptedLab(deployment(), *budgets)
    with pytest.raises(Unmet, match=f"a cannot be drained: .*{reason}"):
        lab.prove()
    assert lab.evictions == []


def test_a_refused_eviction_fails_with_the_reason_of_the_api() -> None:
    lab = ScriptedLab(deployment())
    lab.eviction_error = "Warning: slow\nCannot evict pod\n"
    with pytest.raises(Unmet, match=r"a cannot be drained: .*: Cannot evict pod$"):
        lab.prove()


@pytest.mark.parametrize("error", ["Error (NotFound)", 'pods "cart" not found', "Error (Conflict)"])
def test_a_pod_that_is_gone_counts_as_evicted(error: str) -> None:
    lab = ScriptedLab(deployment())
    lab.eviction_error = error
    lab.prove()
    assert len(lab.evictions) == 1


def test_a_pod_that_fits_on_no_other_node_ends_the_drill_early() -> None:
    lab = ScriptedLab(deployment())
    lab.new_pods[0].update(spec={}, status={"conditions": [UNSCHEDULABLE]})
    with pytest.raises(Unmet, match="cart-7f-0 fits on no other node: 0/2 nodes are available"):
        lab.prove()
    assert lab.clock == 16


def test_pods_that_stay_on_the_node_do_not_count() -> None:
    lab = ScriptedLab(deployment())
    lab.new_pods = pods_on("a", "b")
    with pytest.raises(Unmet, match="on other nodes: 1 of 2 pods ready"):
        lab.prove()
