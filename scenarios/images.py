"""A new version has an image that no node can pull: users notice nothing,
and the drill finds the cause and fixes it.

Then the nodes pull another image through a cache.
"""

from __future__ import annotations

import base64
import json
import platform
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kubedrill.api import (
    HELLO_IMAGE,
    CheckResult,
    Lab,
    Node,
    Registry,
    VisitingImage,
    VisitingRegistry,
    listed_image,
    load,
    names,
    oci,
    push,
    registry,
    scenario,
    workload,
)

# An image of a registry that does not exist (RFC 6762 keeps .local out of the DNS).
NEW = "kubedrill.local/hello:2"
PROGRAM = "/usr/local/bin/hello"
WAITING = ("ErrImagePull", "ImagePullBackOff")
# Seconds until the pull fails. The kubelet resolves the name of the registry at once, and the
# resolver takes this long to say that the name is unknown.
PULL = 3
# Seconds. While the kubelet backs off (10 s, then twice as long each time, at most 300 s), it
# checks the pod every 10 to 15 s. It looks for a local image before it tries to pull, so loading
# the image shortens the wait to this time.
LOOK = 15
START = 2
# An image of a registry that exists only in the lab (RFC 6761 reserves .test for such names). A
# second registry in the lab is its cache.
SOURCE = "kubedrill.test"
PULLED = f"{SOURCE}/hello:3"
UPSTREAM, CACHE = ("upstream", 5010), ("cache", 5011)


@dataclass(frozen=True)
class PulledPod:
    """A pod of the Deployment. `waits` is the reason why its container is not running, or ''."""

    name: str
    node: str
    image: str
    waits: str
    ready: bool


@scenario(workers=2, builds=[push.COMPONENT])
def images(lab: Lab, *, loaded: bool = True, pointed: bool = True) -> None:
    """Roll out a version whose image no node can pull;
    the old version must serve until the image is loaded.

    Then one that no node has, and all get from a registry in the lab, which gets it from another
    one.

    In its negative controls, nobody loads the image, or no node is told to use the cluster's
    registry.
    """
    workload.run_hello(lab, 2)
    nodes = [*lab.control_planes(), *lab.workers()]
    lab.baseline(5)

    with lab.fault(VisitingImage(tuple(names(nodes)), NEW)):
        lab.command(f"kubectl set image deployment/hello hello={NEW}")
        began = lab.from_now()
        _set(lab, NEW)
        stuck = lab.expect(
            "the pod of the new version waits for its image",
            lambda: _pods(lab),
            _one(lambda pod: pod.image == NEW and pod.waits in WAITING),
            within=60,
            predicted=PULL,
        )
        pod = next(pod for pod in stuck if pod.waits in WAITING)
        _diagnosed(lab, pod)
        lab.expect(
            "the kubelet waits longer before each new pull (ImagePullBackOff)",
            lambda: _pods(lab),
            _one(lambda pod: pod.waits == "ImagePullBackOff"),
            within=60,
            predicted=LOOK,
        )
        serving = [pod for pod in _pods(lab) if pod.ready]
        old = [pod.image for pod in serving]
        lab.require(
            "the old version serves with all its pods",
            old == [HELLO_IMAGE] * 2,
            ", ".join(old) or "none",
        )
        status = lab.kubectl(
            "rollout",
            "status",
            "--namespace",
            workload.NAMESPACE,
            "deployment/hello",
            "--timeout=3s",
            check=False,
        )
        lab.command("kubectl rollout status deployment/hello --timeout=3s")
        lab.require(
            "kubectl reports that the rollout makes no progress",
            status.status != 0,
            status.output.strip().splitlines()[0][:160],
        )
        if loaded:
            lab.say(
                "repair it without a registry: "
                "build the image on your machine, and load it on every node"
            )
            lab.command(f"invoke load hello-2.tar --name {lab.cluster.spec.name}")
            _load(lab, next(pod for pod in serving))
        lab.from_now()
        lab.expect(
            "the new version is rolled out",
            lambda: _pods(lab),
            _all_ready(NEW, 2),
            within=90,
            predicted=LOOK + 2 * START,
        )
        lab.fact("from the new version to its last pod", f"{lab.now() - began:.1f} s")
        lab.command(f"crictl images | grep {NEW.rpartition(':')[0]}     (on {pod.node})")
        having = [node.name for node in nodes if _has(node)]
        lab.require("every node has the image", having == names(nodes), ", ".join(having) or "none")
        lab.command("kubectl rollout undo deployment/hello")
        lab.from_now()
        _set(lab, HELLO_IMAGE)
        lab.expect(
            "the old version is back",
            lambda: _pods(lab),
            _all_ready(HELLO_IMAGE, 2),
            within=90,
            predicted=2 * START + 4,
        )
    _pulled_through(lab, nodes, pointed=pointed)
    lab.hold(3)

    lab.verify()
    lab.require_no_failure("service")
    lab.require_no_failure("pod-service")
    left = [
        f"{image} on {node.name}" for node in nodes for image in (NEW, PULLED) if _has(node, image)
    ]
    lab.require("no node has the images any more", not left, ", ".join(left) or "none")


def _pulled_through(lab: Lab, nodes: Sequence[Node], *, pointed: bool) -> None:
    """Roll out an image that the nodes pull through a cache.

    Of two registries in the lab, one has the image. The other starts empty, and fetches from the
    first what nodes request.
    """
    place, way = registry.host(lab.cluster.nodes), lab.cluster.proxy
    upstream = Registry(UPSTREAM[0], place.address, UPSTREAM[1])
    cache = Registry(CACHE[0], place.address, CACHE[1], upstream.url)
    asking = tuple(names(nodes))
    with lab.fault(
        VisitingRegistry(place.name, (upstream.name, cache.name), asking, SOURCE),
        VisitingImage(asking, PULLED),
    ):
        for item in (upstream, cache):
            lab.command(f"systemctl start {item.unit}     (on {place.name}, port {item.port})")
            registry.serve(place, item, lab.say)
        with tempfile.TemporaryDirectory(prefix="kubedrill-") as directory:
            push.push(
                _made(lab, _pods(lab)[0], PULLED, Path(directory)),
                upstream.url,
                "hello",
                "3",
                lab.say,
                way,
            )
        if pointed:
            lab.command(
                f"cat {registry.CERTS}/{SOURCE}/hosts.toml: {cache.url}     (on every node)"
            )
            registry.point(nodes, SOURCE, None, cache)
        having = [
            *(node.name for node in nodes if _has(node, PULLED)),
            *push.catalog(cache.url, lab.say, way),
        ]
        lab.require(
            "only the upstream registry has the image, no node and no cache",
            not having and push.catalog(upstream.url, lab.say, way) == ["hello"],
            ", ".join(having) or "none",
        )
        lab.command(f"kubectl set image deployment/hello hello={PULLED}")
        began = lab.from_now()
        _set(lab, PULLED)
        lab.expect(
            "the version that no node had is rolled out",
            lambda: _pods(lab),
            _all_ready(PULLED, 2),
            within=60,
            predicted=2 * (1 + START),
        )
        lab.fact(
            "pulled through the cluster's registry and rolled out",
            f"after {lab.now() - began:.1f} s",
        )
        kept = push.catalog(cache.url, lab.say, way)
        lab.require("the cache has the image now", kept == ["hello"], ", ".join(kept) or "nothing")
        without = next(node for node in nodes if not _has(node, PULLED))
        lab.command(f"systemctl stop {upstream.unit}     (on {place.name})")
        place.run(["systemctl", "stop", upstream.unit])
        lab.command(f"crictl pull {PULLED}     (on {without.name})")
        pulled = without.run(["crictl", "pull", PULLED], check=False, timeout=90)
        lab.require(
            f"{without.name} pulls the image from the cache while the upstream registry is down",
            pulled.status == 0 and _has(without, PULLED),
            " ".join(pulled.output.split())[-160:],
        )
        lab.command("kubectl rollout undo deployment/hello")
        lab.from_now()
        _set(lab, HELLO_IMAGE)
        lab.expect(
            "the old version is back once more",
            lambda: _pods(lab),
            _all_ready(HELLO_IMAGE, 2),
            within=90,
            predicted=2 * START + 4,
        )


def _diagnosed(lab: Lab, pod: PulledPod) -> None:
    """Find the cause as a person would: in the pod's status, its events,
    and the container runtime of its node.
    """
    lab.command(f"kubectl get pods: {pod.name} is {pod.waits}")
    lab.command(f"kubectl get events --field-selector involvedObject.name={pod.name},reason=Failed")
    event = lab.expect(
        "an event names the image, and says why the pull failed",
        lambda: _failed(lab, pod),
        lambda said: (NEW in said and "ailed to" in said, said[-200:] or "no event yet"),
        within=20,
    )
    lab.require("the events name the image", NEW in event, " ".join(event.split())[-200:])
    node = lab.node(pod.node)
    lab.command(
        f"crictl images | grep {NEW.rpartition(':')[0]}; crictl pull {NEW}     (on {pod.node})"
    )
    pulled = node.run(["crictl", "pull", NEW], check=False, timeout=90)
    lab.require(
        "containerd on the node agrees: it does not have the image, and cannot pull it",
        pulled.status != 0 and not _has(node),
        " ".join(pulled.output.split())[-160:],
    )


def _load(lab: Lab, pod: PulledPod) -> None:
    """Build an image of the running program, and load it as `invoke load` does."""
    with tempfile.TemporaryDirectory(prefix="kubedrill-") as directory:
        load.archive(_made(lab, pod, NEW, Path(directory)), lab.cluster.nodes)


def _made(lab: Lab, pod: PulledPod, image: str, directory: Path) -> Path:
    """Return the archive of a new image that contains the program of a running pod.

    A label file makes the image different from all existing ones.
    """
    node = lab.node(pod.node)
    find = (
        f"id=$(crictl ps --quiet --label io.kubernetes.pod.name={pod.name} --name hello) && "
        "pid=$(crictl inspect --output go-template --template '{{.info.pid}}' $id) && base64 -w 0 "
        "/proc/$pid/exe"
    )
    program = base64.b64decode(node.run(["sh", "-c", find], show=False, timeout=60).stdout)
    binary, label, archive = directory / "hello", directory / "label", directory / "hello.tar"
    binary.write_bytes(program)
    label.write_text(f"{image}\n")
    oci.archive(
        oci.Image(image, {PROGRAM: binary, "/label": label}, [PROGRAM]), platform.machine(), archive
    )
    return archive


def _set(lab: Lab, image: str) -> None:
    lab.kubectl(
        "set", "image", "--namespace", workload.NAMESPACE, "deployment/hello", f"hello={image}"
    )


def _has(node: Node, image: str = NEW) -> bool:
    return bool(node.run(listed_image(image).split(), show=False).stdout.strip())


def _failed(lab: Lab, pod: PulledPod) -> str:
    return lab.kubectl(
        "get",
        "events",
        "--namespace",
        workload.NAMESPACE,
        "--field-selector",
        f"involvedObject.name={pod.name},reason=Failed",
        "-o",
        "jsonpath={.items[*].message}",
    ).stdout


def _pods(lab: Lab) -> list[PulledPod]:
    text = lab.kubectl(
        "get", "pods", "--namespace", workload.NAMESPACE, "--selector", "app=hello", "-o", "json"
    ).stdout
    return pods_of(text)


def pods_of(text: str) -> list[PulledPod]:
    """Return the pods in kubectl's JSON, without those that are terminating."""
    found = []
    for item in json.loads(text)["items"]:
        if "deletionTimestamp" in item["metadata"]:
            continue
        statuses: Sequence[Any] = item["status"].get("containerStatuses") or [{}]
        state = statuses[0].get("state") or {}
        found.append(
            PulledPod(
                item["metadata"]["name"],
                item["spec"].get("nodeName", ""),
                item["spec"]["containers"][0]["image"],
                (state.get("waiting") or {}).get("reason", ""),
                bool(statuses[0].get("ready")),
            )
        )
    return found


def _one(wanted: Callable[[PulledPod], bool]) -> Callable[[list[PulledPod]], CheckResult]:
    return lambda pods: (any(map(wanted, pods)), _told(pods))


def _all_ready(image: str, count: int) -> Callable[[list[PulledPod]], CheckResult]:
    return lambda pods: (
        len(pods) == count and all(pod.ready and pod.image == image for pod in pods),
        _told(pods),
    )


def _told(pods: list[PulledPod]) -> str:
    return (
        ", ".join(
            f"{pod.image} {pod.waits or ('ready' if pod.ready else 'not ready')}" for pod in pods
        )
        or "none"
    )
