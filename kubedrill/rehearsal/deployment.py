"""Apply the user's objects for the time of one drill, and remove them afterwards."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace

from kubedrill.clusters.user_manifests import UserManifests
from kubedrill.console import Console
from kubedrill.errors import KubedrillError
from kubedrill.faults import user_data
from kubedrill.faults.changes import Objects, Script
from kubedrill.faults.injection import inject
from kubedrill.faults.journal import Journal
from kubedrill.faults.model import Map, Plan
from kubedrill.kube import unreachable
from kubedrill.kube.network import to_yaml
from kubedrill.kube.objects import Object
from kubedrill.manifest_files import Manifest
from kubedrill.manifest_objects import Located
from kubedrill.probes import own_service
from kubedrill.probes.own_service import OwnService
from kubedrill.rehearsal.manifests import Manifests, stub
from kubedrill.scenario.diagnosis import PROBES, pods_of
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.run_verdict import Inconclusive, Unmet

_NEW_CLUSTER = "without --name, a rehearsal has a cluster of its own"
_DNS = "kubectl --namespace kube-system"
_ROLE = "node-role.kubernetes.io/control-plane"


@dataclass(frozen=True)
class _Visiting(Objects):
    """Objects that the rehearsal applies itself. The journal has only their names, since they may be Secrets."""

    sentence = "apply the application of a rehearsal"

    def plans(self, cluster: Map, mark: str) -> tuple[Plan, ...]:
        return tuple(replace(plan, inject=()) for plan in super().plans(cluster, mark))


@dataclass(frozen=True)
class Deployment:
    """How the application gets into a cluster.

    Args:
        loaded: the full names of the images that the nodes were given.
        borrowed: whether the user has named the cluster. Nothing in it may be lost then.
        stays: whether the objects may stay, since the cluster is removed next, or kept for a look at them.
    """

    manifests: Manifests
    loaded: Collection[str]
    console: Console
    borrowed: bool
    stays: bool

    @contextlib.contextmanager
    def applied(self, lab: Lab) -> Iterator[None]:
        """Apply the objects for the time of the block.

        Raises:
            Inconclusive: the user's cluster has one of the objects, or data that a drain would delete.
            Unmet: the API refuses an object.
        """
        objects, known = self._accepted(lab)
        names = [stub(one["apiVersion"], one["kind"], *_name(one)) for one in objects if _group(one) in known]
        existing = _existing(lab, [*names, *self.manifests.claims()])
        if self.borrowed:
            _require_nothing_to_lose(lab, [one for one in existing if one[0] != "Namespace"])
            objects = [one for one in objects if _key(one)[:2] not in existing]
        with contextlib.ExitStack() as stack:
            new = [one for one in (*names, *self.manifests.claims()) if not {_key(one), _key(one)[:2]} & existing]
            if new and not self.stays:
                stack.enter_context(inject(_Visiting(to_yaml([*map(dict, new)])), lab.cluster, _journal(lab)))
            self._move_dns(lab, stack)
            stack.enter_context(inject(_forgetting(lab.control_planes()[0].name), lab.cluster, _journal(lab)))
            self._apply(lab, objects)
            yield

    def _accepted(self, lab: Lab) -> tuple[list[Located], set[str]]:
        """Return the objects with their namespaces, but those of missing operators; and the cluster's API groups."""
        known = {line.rpartition("/")[0] for line in lab.kubectl_retrying("api-versions").stdout.split()}
        objects = self.manifests.to_apply(self.loaded)
        defined = {
            str(one.get("spec", {}).get("group")) for one in objects if one["kind"] == "CustomResourceDefinition"
        }
        # A group without a dot is one of Kubernetes, which the API has to refuse.
        foreign = {group for one in objects if "." in (group := _group(one))} - known - defined
        if foreign:
            kinds = sorted({one["kind"] for one in objects if _group(one) in foreign})
            lab.note(f"left out, since the cluster lacks their CRDs: {', '.join(kinds)}")
        objects = [one for one in objects if _group(one) not in foreign]
        listed = {one["metadata"]["name"] for one in objects if one["kind"] == "Namespace"}
        needed = {one["metadata"]["namespace"]: one for one in objects}
        spaces = [one.like(dict(stub("v1", "Namespace", name))) for name, one in needed.items() if name not in listed]
        return [*spaces, *objects], known

    def _move_dns(self, lab: Lab, stack: contextlib.ExitStack) -> None:
        """Keep CoreDNS out of the events. Every probe would fail with it, whatever the user's manifests say."""
        planes = [node.name for node in lab.control_planes()]
        if all(pod.node in planes for pod in lab.read(lambda: lab.api.pods("kube-system", "k8s-app=kube-dns"))):
            return

        def patch(value: str | None) -> str:
            change = json.dumps({"spec": {"template": {"spec": {"nodeSelector": {_ROLE: value}}}}})
            return f"{_DNS} patch deployment coredns --patch '{change}'"

        if self.borrowed:
            stack.enter_context(inject(Script(planes[0], patch(""), patch(None)), lab.cluster, _journal(lab)))
        else:
            lab.node(planes[0]).run(["sh", "-c", patch("")])
        lab.say("CoreDNS moves to the control plane, so that events hit only your pods")

    def _apply(self, lab: Lab, objects: Sequence[Located]) -> None:
        files: dict[str, list[Object]] = {}
        for one in objects:
            files.setdefault(one.file, []).append(one)
        texts = [Manifest(name, "".join(f"---\n{json.dumps(one)}\n" for one in some)) for name, some in files.items()]
        try:
            # The log of a run's commands must not get the Secrets.
            with self.console.keeping_no_commands():
                UserManifests(texts, self.console).finish(lab.cluster)
        except KubedrillError as error:
            raise Unmet(f"the API refuses the manifests: {'; '.join(error.evidence) or error.what}") from error

    @contextlib.contextmanager
    def admitting(self, lab: Lab, probes: Collection[OwnService]) -> Iterator[None]:
        """Let the probe pod through the user's network policies for the time of the block, and nobody else."""
        policies = lab.read(lambda: lab.api.items("/apis/networking.k8s.io/v1/networkpolicies"))
        made = {}
        for probe in probes if policies else ():
            service = lab.services.watched.found(probe.lane)
            if not service or not service["spec"].get("selector"):
                continue
            near = [one for one in policies if one["metadata"]["namespace"] == service["metadata"]["namespace"]]
            port = next(one for one in service["spec"]["ports"] if one["port"] == own_service.port(probe, service))
            for pod in pods_of(lab.api, service):
                number = unreachable.target(port, pod)
                for denying in unreachable.denying_ingress(near, PROBES, pod, number)[:1] if number else ():
                    policy = unreachable.admission(denying, service, PROBES, number or 0)
                    made[_key(policy)] = dict(policy)
        if not made:
            yield
            return
        lab.say(f"network policies admit the probe pod: {', '.join(key[1] for key in made)}")
        with inject(Objects(to_yaml([*made.values()])), lab.cluster, _journal(lab)):
            yield


def _forgetting(node: str) -> Script:
    """Make the probes' node forget unanswered connections soon.

    It would send each new one from the same port to the same dead pod for two minutes, and so into later events.
    """
    setting, saved = "/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_syn_sent", "/run/kubedrill-syn-sent"
    undo = f"! [ -s {saved} ] || cat {saved} >{setting}; rm -f {saved}"
    return Script(node, f"cat {setting} >{saved}; echo 3 >{setting}", undo)


def _journal(lab: Lab) -> Journal:
    return Journal.of(lab.cluster.spec.name)


def _group(item: Object) -> str:
    return str(item["apiVersion"].rpartition("/")[0])


def _name(item: Object) -> tuple[str, str]:
    return item["metadata"]["name"], item["metadata"].get("namespace", "")


def _key(item: Object) -> tuple[str, ...]:
    """Return kind, name and namespace; without the last for an object that the API returns without one."""
    return tuple(filter(None, (item["kind"], *_name(item))))


def _existing(lab: Lab, stubs: Sequence[Object]) -> set[tuple[str, ...]]:
    text = to_yaml([*map(dict, stubs)])
    said = lab.kubectl("get", "--ignore-not-found", "--output=json", "--filename=-", stdin=text, check=False)
    if said.status:
        raise Unmet(f"the API refuses the manifests: {'; '.join(said.stderr.strip().splitlines()[:5])}")
    found = json.loads(said.stdout or '{"items": []}')
    return {_key(one) for one in found.get("items", [found])}


def _require_nothing_to_lose(lab: Lab, existing: Sequence[tuple[str, ...]]) -> None:
    if existing:
        named = ", ".join(f"{kind} {name}" for kind, name, *_ in sorted(existing)[:5])
        raise Inconclusive(
            f"the cluster has {named} already, which a rehearsal would replace and delete; {_NEW_CLUSTER}"
        )
    if lost := [line for node in lab.workers() for line in user_data.evicted(lab.cluster, node.name)]:
        raise Inconclusive(f"a drain would delete data of other pods: {'; '.join(lost)}; {_NEW_CLUSTER}")
