"""Network policies: everything is forbidden, then one way is allowed."""

from __future__ import annotations

from typing import Any

from kubedrill.api import Lab, Result, scenario, workload

_DENY = {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]}
_ASK = "curl -sS -m 2 -o /dev/null http://hello/healthz"
# A request to another namespace, so that only the policy of the client can stop it.
_LOOK_UP = ["dig", "+time=2", "+tries=1", "+search", "kubernetes.default.svc"]
_DIG_TIMED_OUT = 9


@scenario(workers=2, kernel=["nfqueue"])
def network_policy(lab: Lab, *, forbidden: bool = True) -> None:
    """Forbid all traffic in a namespace, then allow names and one kind of client:
    only that client gets a response.

    Its negative control has no policies, so everybody gets a response.
    """
    workload.run_hello(lab, 2)
    lab.apply(*(workload.deployment(name, 1, spread=False) for name in ("friend", "stranger")))
    client = {
        name: lab.expect(
            f"the {name} runs",
            lambda name=name: lab.pods(name),  # type: ignore[misc]
            lambda pods: (len(pods) == 1 and pods[0].ready, f"{len(pods)} pods"),
            within=60,
        )[0].name
        for name in ("friend", "stranger")
    }

    def asks(name: str, *, answered: bool) -> None:
        lab.expect(
            f"the {name} gets {'a' if answered else 'no'} response",
            lambda: lab.in_pod(client[name], _ASK, check=False),
            lambda result: _answered(result, answered),
            within=15,
        )

    asks("stranger", answered=True)
    lab.baseline(3)
    if forbidden:
        lab.apply(_policy("deny-all", _DENY))
        for name in client:
            asks(name, answered=False)
    first = _first_request(lab)
    if forbidden:
        lab.apply(
            _policy(
                "names",
                {"podSelector": {}, "egress": [{"ports": [{"port": 53, "protocol": "UDP"}]}]},
            ),
            _policy("to-hello", {**_of("friend"), "egress": [{"to": [_of("hello")]}]}),
            _policy("from-friend", {**_of("hello"), "ingress": [{"from": [_of("friend")]}]}),
        )
    asks("friend", answered=True)
    refused = lab.in_pod(client["stranger"], _ASK, check=False)
    lab.verify()
    lab.require(
        "the stranger still gets no response",
        refused.status != 0,
        refused.output.partition("\n")[0] or "a response",
    )
    lab.require(
        "the first request of a new pod gets no response",
        first == _DIG_TIMED_OUT,
        f"dig exited with {first}",
    )


def _first_request(lab: Lab) -> int:
    """Run a pod that sends a DNS request as soon as it starts. Return the exit status of dig."""
    (hello,) = workload.deployment("newcomer", 1)["spec"]["template"]["spec"]["containers"]
    container = {
        "name": "dig",
        "image": hello["image"],
        "imagePullPolicy": "IfNotPresent",
        "command": _LOOK_UP,
    }
    about = {"name": "newcomer", "namespace": workload.NAMESPACE}
    pod = {"restartPolicy": "Never", "containers": [container]}
    lab.apply({"apiVersion": "v1", "kind": "Pod", "metadata": about, "spec": pod})
    status = "jsonpath={.status.containerStatuses[0].state.terminated.exitCode}"
    ended = lab.expect(
        "a new pod sends a request and ends",
        lambda: lab.kubectl(
            "--namespace", workload.NAMESPACE, "get", "pod", "newcomer", "-o", status, check=False
        ),
        lambda result: (result.stdout.isdigit(), result.output.strip() or "not ended"),
        within=60,
    )
    return int(ended.stdout)


def _policy(name: str, spec: dict[str, Any]) -> dict[str, Any]:
    kinds = [kind for kind in ("Ingress", "Egress") if kind.lower() in spec]
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": name, "namespace": workload.NAMESPACE},
        "spec": {"policyTypes": kinds, **spec},
    }


def _of(app: str) -> dict[str, Any]:
    return {"podSelector": {"matchLabels": {"app": app}}}


def _answered(result: Result, wanted: bool) -> tuple[bool, str]:
    return (result.status == 0) == wanted, result.output.strip() or "a response"
