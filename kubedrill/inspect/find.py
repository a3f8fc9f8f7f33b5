"""Find the components of a node in the gathered facts, without any I/O."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from kubedrill.inspect import parse
from kubedrill.inspect.facts import ApiFacts, InspectedNode, Pod
from kubedrill.inspect.known import SYSTEM_NAMESPACES, ComponentKind
from kubedrill.inspect.model import Start, State
from kubedrill.inspect.parse import Process


@dataclass(frozen=True)
class Found:
    """One component on a node, whether it is running or not."""

    kind: ComponentKind
    state: State
    started: Start
    why: str = ""
    process: Process | None = None
    pod: Pod | None = None
    manifest: dict[str, Any] | None = None
    image: str = ""


def on_node(kind: ComponentKind, node: InspectedNode, api: ApiFacts) -> list[Found]:
    """Return all instances of a component on a node. If there is none, the only entry says why."""
    if node.silent:
        state: State = "unknown" if kind.expected_on(node.role) else "absent"
        return [Found(kind, state, Start("", ""), node.silent)]
    if kind.unit:
        return [_service(kind, node)]
    pods = _pods(node, api)
    running = _running(kind, node, pods, api)
    seen = {found.pod.uid for found in running if found.pod}
    down = [
        _down(kind, pod, node, api)
        for pod in pods.values()
        if kind.container in pod.containers
        and pod.namespace in SYSTEM_NAMESPACES
        and pod.uid not in seen
        # The container runtime remembers pods that are long gone; the API does not.
        and (not api.silent and pod.uid in api.pods(node.name))
    ]
    return running + down or [_missing(kind, node, api)]


def _service(kind: ComponentKind, node: InspectedNode) -> Found:
    properties = parse.unit(node.sections.get(f"unit {kind.unit}", ""))
    process = next(
        (each for each in node.processes if each.program == kind.program and not each.pod), None
    )
    unit = process.unit if process and process.unit else kind.unit
    path = properties.get("FragmentPath", "") if unit == kind.unit else ""
    started = Start("systemd unit", f"{unit}.service", path, f"systemctl show {unit}")
    if process:
        return Found(kind, "running", started, process=process)
    if properties.get("LoadState") != "loaded":
        return Found(kind, "down", Start("", ""), f"systemd has not loaded {kind.unit}.service")
    words = f"{properties.get('ActiveState', 'unknown')} ({properties.get('SubState', 'unknown')})"
    status = properties.get("ExecMainStatus", "0")
    ended = f", its last exit status was {status}" if status != "0" else ""
    return Found(kind, "down", started, f"its unit is {words}{ended}")


def _pods(node: InspectedNode, api: ApiFacts) -> dict[str, Pod]:
    """Return {uid: pod} from the container runtime and the API.

    The API knows more, except about static pods.

    If a pod of a ReplicaSet is being deleted, it is left out: its replacement exists already, here
    or on another node.
    """
    known = dict(node.pods)
    for uid, pod in api.pods(node.name).items():
        there = known.get(uid)
        known[uid] = (
            replace(pod, static=True, told_by=there.told_by) if there and there.static else pod
        )
    return {
        uid: pod
        for uid, pod in known.items()
        if not (pod.ending and pod.owner.startswith("ReplicaSet/"))
    }


def _running(
    kind: ComponentKind, node: InspectedNode, pods: dict[str, Pod], api: ApiFacts
) -> list[Found]:
    found = []
    taken = set()
    for process in node.processes:
        if process.program != kind.program or (process.container and process.container in taken):
            continue
        pod = pods.get(process.pod)
        if pod and pod.namespace not in SYSTEM_NAMESPACES:
            continue
        if process.pod and not pod and not api.silent:
            continue  # the API lists all pods of the system namespaces, but not this one
        taken.add(process.container)
        image = next(
            (
                each.get("image") or ""
                for each in node.containers
                if each["id"] == process.container
            ),
            "",
        )
        path, manifest = _manifest_of(pod, node) if pod else ("", None)
        if pod:
            started = _start(pod, path, api)
        elif process.unit:
            started = Start(
                "systemd unit", f"{process.unit}.service", "", f"/proc/{process.pid}/cgroup"
            )
        elif process.pod:
            started = Start(
                "pod",
                process.pod,
                "",
                f"/proc/{process.pid}/cgroup; runtime and API do not list it",
            )
        else:
            started = Start("process", str(process.pid), "", f"/proc/{process.pid}/cgroup")
        found.append(
            Found(
                kind, "running", started, process=process, pod=pod, manifest=manifest, image=image
            )
        )
    return found


def _start(pod: Pod, path: str, api: ApiFacts) -> Start:
    if pod.static:
        return Start("static pod", pod.name, path, pod.told_by)
    if not pod.owner:
        if api.silent:
            return Start(
                "pod", pod.name, "", f"{pod.told_by}; only the API knows its owner: {api.silent}"
            )
        return Start("pod", pod.name, "", pod.told_by)
    owner, _, name = pod.owner.partition("/")
    above = api.workload(owner, name) if owner == "ReplicaSet" else None
    if above and above["owner"] != "/":
        owner, _, name = str(above["owner"]).partition("/")
    return Start(owner, name, "", pod.told_by)


def _down(kind: ComponentKind, pod: Pod, node: InspectedNode, api: ApiFacts) -> Found:
    path, manifest = _manifest_of(pod, node)
    containers = [
        each
        for each in node.containers
        if each.get("pod") == pod.uid and each["name"] == kind.container
    ]
    last = max(containers, key=lambda each: int(each.get("created") or 0), default=None)
    if last is None:
        why = (
            "its container has not started yet"
            if node.containers
            else "the container runtime does not respond"
        )
    else:
        state = str(last["state"]).removeprefix("CONTAINER_").lower()
        why = f"no process found; crictl says its container is {state}, restarts: {last['attempt']}"
    image = str(last.get("image") or "") if last else ""
    return Found(kind, "down", _start(pod, path, api), why, pod=pod, manifest=manifest, image=image)


def _missing(kind: ComponentKind, node: InspectedNode, api: ApiFacts) -> Found:
    """Describe a component that a node lacks: what should start it there,
    and why it may be missing.
    """
    for path, manifest in node.manifests.items():
        if kind.container in _containers(manifest):
            started = Start("static pod", f"{_name(manifest)}-{node.name}", path, "the manifest")
            return Found(
                kind, "down", started, "its manifest exists, but no pod runs", manifest=manifest
            )
    workload = api.with_container(kind.container)
    expected = kind.expected_on(node.role)
    if workload:
        owner, found = workload
        started = Start(owner, str(found["name"]), "", "the API")
        pods = f"{found['ready']} of {found['desired'] or 0} pods are ready"
        # A DaemonSet or Deployment may be meant for other nodes; kubeadm's DaemonSet runs on every
        # node.
        return Found(
            kind, "down" if expected else "absent", started, f"no pod on this node; {pods}"
        )
    if not expected:
        return Found(
            kind, "absent", Start("", ""), f"runs on {kind.place.replace('some node', 'any node')}"
        )
    if kind.place == "every node":
        if api.silent:
            return Found(
                kind,
                "down",
                Start("", ""),
                f"not running; only the API knows what starts it: {api.silent}",
            )
        return Found(
            kind, "absent", Start("", ""), f"no DaemonSet has a container '{kind.container}'"
        )
    return Found(kind, "down", Start("", ""), "no process, no manifest, no DaemonSet")


def _manifest_of(pod: Pod, node: InspectedNode) -> tuple[str, dict[str, Any] | None]:
    for path, manifest in node.manifests.items():
        if pod.static and pod.name == f"{_name(manifest)}-{node.name}":
            return path, manifest
    return "", None


def _name(manifest: dict[str, Any]) -> str:
    return str((manifest.get("metadata") or {}).get("name", ""))


def _containers(manifest: dict[str, Any]) -> list[str]:
    return [str(each.get("name")) for each in (manifest.get("spec") or {}).get("containers") or []]
