"""Check that every CoreDNS pod knows the current address of a Service.

A CoreDNS pod that lost the API for a while keeps answering from its old data. It asks the API again
after up to a minute: client-go's reflector waits 30 s at most, and up to twice that at random. So
if a drill begins soon after one that took the API down, CoreDNS may still give the address of the
earlier drill's Service. Half of the requests of the drill `images` once went to such an old
address.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from kubedrill.config.spec import DOMAIN
from kubedrill.kube.client import PodSnapshot
from kubedrill.system.shell import Result
from kubedrill.system.wait import CheckResult

SERVICE = "hello"


@dataclass(frozen=True)
class Told:
    """The address of a Service, and the answers of the CoreDNS pods.

    Args:
        answers: {CoreDNS pod: the address that it gives}.
    """

    address: str
    answers: Mapping[str, str]


def ask(
    kubectl: Callable[..., Result],
    namespace: str,
    asking: Sequence[PodSnapshot],
    dns: Sequence[PodSnapshot],
    domain: str = DOMAIN,
) -> Told:
    """Ask each CoreDNS pod for the address of the Service `hello`.

    The queries run in a ready pod of the Service. If there is none, nothing is asked.

    Args:
        asking: the pods of the Service.
        dns: the CoreDNS pods.
    """
    ready = [pod for pod in asking if pod.ready and not pod.deleting]
    if not ready:
        return Told("", {})
    read = ("get", "service", SERVICE, "--namespace", namespace, "-o", "jsonpath={.spec.clusterIP}")
    name, inside = (
        f"{SERVICE}.{namespace}.svc.{domain}.",
        ("exec", "--namespace", namespace, ready[0].name, "--"),
    )
    answers = {
        pod.name: kubectl(
            *inside, "dig", "+short", "+time=2", "+tries=1", f"@{pod.ip}", name, record(pod.ip)
        ).stdout.strip()
        for pod in dns
        if pod.ready and not pod.deleting
    }
    return Told(kubectl(*read).stdout.strip(), answers)


def record(address: str) -> str:
    """Return the type of DNS record for addresses of this one's IP family."""
    return "AAAA" if ":" in address else "A"


def right(told: Told) -> CheckResult:
    """Check that there are CoreDNS pods, and that each gives the Service's current address."""
    if not told.answers:
        return False, f"no pod of {'CoreDNS' if told.address else SERVICE} is ready"
    wrong = [
        f"{pod} says {said or 'nothing'}"
        for pod, said in told.answers.items()
        if said != told.address
    ]
    return (
        not wrong,
        f"{SERVICE} is {told.address}; {', '.join(wrong)}"
        if wrong
        else f"{len(told.answers)} agree",
    )
