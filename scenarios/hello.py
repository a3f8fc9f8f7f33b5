"""The helloworld of the course: pods on different nodes reach each other, the API and the DNS."""

from __future__ import annotations

import contextlib
import json

from kubedrill.api import Fault, Lab, PodSnapshot, scenario, workload


@scenario(workers=1, shared=True)
def hello(lab: Lab, *, broken: Fault | None = None) -> None:
    """Deploy hello; its pods must reach each other across nodes, the API and the Service,
    and resolve names.

    Its negative control breaks the pod network during the checks.
    """
    # Two nodes are enough: with a single worker, the control plane is the other one.
    everywhere = len(lab.workers()) == 1
    first, second = workload.run_hello(lab, 2, everywhere=everywhere)
    lab.assume_true(
        "the pods are on different nodes", first.node != second.node, f"{first.node}, {second.node}"
    )
    lab.baseline(5)
    with lab.fault(broken) if broken else contextlib.nullcontext():
        _look(lab, first, second)
    lab.verify()
    lab.require_no_failure("service")
    lab.require_no_failure("pod-service")
    lab.require_no_failure("pod-dns")


def _look(lab: Lab, first: PodSnapshot, second: PodSnapshot) -> None:
    """Repeat the checks that the course does by hand."""
    wait = round(5 * lab.patience)
    family, host, record = (
        ("-6 ", f"[{second.ip}]", " AAAA") if ":" in second.ip else ("", second.ip, "")
    )
    pinged = lab.in_pod(
        first.name, f"nping {family}--tcp-connect -c 3 -p {workload.PORT} {second.ip}", check=False
    ).stdout
    lab.require(
        "nping from pod to pod across nodes loses nothing",
        "Failed: 0 (0.00%)" in pinged,
        _lost(pinged),
    )
    answer = lab.in_pod(
        first.name, f"curl -sS -m {wait} http://{host}:{workload.PORT}/", check=False
    ).stdout
    lab.require(
        "an HTTP request from pod to pod is served by that pod",
        second.name in answer,
        answer.strip(),
    )
    version = lab.in_pod(
        first.name, f"curl -sS -k -m {wait} https://kubernetes.default/version", check=False
    ).stdout
    lab.require(
        "a pod reaches the API: curl -k https://kubernetes.default",
        lab.cluster.spec.version() in version,
        _version(version),
    )
    address = lab.kubectl(
        "get", "service", "hello", "--namespace", lab.namespace, "-o", "jsonpath={.spec.clusterIP}"
    ).stdout
    host = f"hello.{lab.namespace}.svc.{lab.cluster.spec.domain}"
    found = lab.in_pod(first.name, f"dig +short {host}{record}", check=False).stdout
    lab.require(
        "DNS gives a pod the Service's address",
        found.split() == [address],
        f"{found.strip() or 'no address'}, expected {address}",
    )


def _lost(output: str) -> str:
    return next((line.strip() for line in output.splitlines() if "Failed:" in line), "no response")


def _version(output: str) -> str:
    try:
        return str(json.loads(output)["gitVersion"])
    except (ValueError, KeyError):
        return output.strip()[:80] or "no response"
