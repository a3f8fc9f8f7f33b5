"""Temporary changes of the cluster, so that the probes measure the application alone."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Collection, Iterator, Sequence
from contextlib import AbstractContextManager

from kubedrill.faults.changes import Objects, Script
from kubedrill.faults.injection import inject
from kubedrill.faults.journal import Journal
from kubedrill.faults.model import Fault
from kubedrill.kube import unreachable
from kubedrill.kube.network import to_yaml
from kubedrill.kube.objects import Object
from kubedrill.probes import own_service
from kubedrill.probes.own_service import OwnService
from kubedrill.rehearsal.guards import Key
from kubedrill.scenario.diagnosis import PROBES, pods_of
from kubedrill.scenario.lab import Lab

_CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
_SYN_SENT = "/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_syn_sent"
_SAVED_SYN_SENT = "/run/kubedrill-syn-sent"


def journalled(lab: Lab, change: Fault) -> AbstractContextManager[object]:
    """Make a change for the time of a block. After `kill -9`, `invoke heal` undoes it."""
    return inject(change, lab.cluster, Journal.of(lab.cluster.spec.name))


@contextlib.contextmanager
def spare_dns(lab: Lab, *, move_back: bool) -> Iterator[None]:
    """Move CoreDNS to the control plane. If events hit it, every probe would fail."""
    control_planes = [node.name for node in lab.control_planes()]
    pods = lab.read(lambda: lab.api.pods("kube-system", "k8s-app=kube-dns"))
    with contextlib.ExitStack() as undo:
        if any(pod.node not in control_planes for pod in pods):
            node = control_planes[0]
            if move_back:
                undo.enter_context(journalled(lab, Script(node, _patch_dns(""), _patch_dns(None))))
            else:
                lab.node(node).run(["sh", "-c", _patch_dns("")])
            lab.say("CoreDNS moves to the control plane, so that events hit only your pods")
        yield


def _patch_dns(label_value: str | None) -> str:
    """Return the command that ties CoreDNS to the control plane; with None, that frees it."""
    pod = {"spec": {"nodeSelector": {_CONTROL_PLANE: label_value}}}
    patch = json.dumps({"spec": {"template": pod}})
    return f"kubectl --namespace kube-system patch deployment coredns --patch '{patch}'"


def shorten_conntrack(lab: Lab) -> AbstractContextManager[object]:
    """Lower conntrack's SYN_SENT timeout to 3 s on the probes' node.

    Otherwise each new connection from the same port would go to the same dead pod for two
    minutes, and so fail in later events.
    """
    lower = f"cat {_SYN_SENT} >{_SAVED_SYN_SENT}; echo 3 >{_SYN_SENT}"
    undo = f"! [ -s {_SAVED_SYN_SENT} ] || cat {_SAVED_SYN_SENT} >{_SYN_SENT}"
    node = lab.control_planes()[0].name
    return journalled(lab, Script(node, lower, f"{undo}; rm -f {_SAVED_SYN_SENT}"))


@contextlib.contextmanager
def admit_probes(lab: Lab, probes: Collection[OwnService]) -> Iterator[None]:
    """Let the probe pod, and nobody else, through the user's network policies."""
    policies = lab.read(lambda: lab.api.items("/apis/networking.k8s.io/v1/networkpolicies"))
    admissions = {}
    for probe in probes:
        for policy in _admissions(lab, probe, policies):
            admissions[Key.of(policy)] = dict(policy)
    if not admissions:
        yield
        return
    lab.say(f"network policies admit the probe pod: {', '.join(key.name for key in admissions)}")
    with journalled(lab, Objects(to_yaml(list(admissions.values())))):
        yield


def _admissions(lab: Lab, probe: OwnService, policies: Sequence[Object]) -> Iterator[Object]:
    """Yield a policy for each pod of a Service that the probe pod may not reach."""
    service = lab.services.watched.found(probe.lane)
    if not policies or not service or not service["spec"].get("selector"):
        return
    namespace = service["metadata"]["namespace"]
    nearby = [policy for policy in policies if policy["metadata"]["namespace"] == namespace]
    probed = own_service.port(probe, service)
    service_port = next(port for port in service["spec"]["ports"] if port["port"] == probed)
    for pod in pods_of(lab.api, service):
        pod_port = unreachable.target(service_port, pod)
        if not pod_port:
            continue
        denying = unreachable.denying_ingress(nearby, PROBES, pod, pod_port)
        if denying:
            yield unreachable.admission(denying[0], service, PROBES, pod_port)
