"""Read the samples of the probe that runs inside a pod.

The pod's log is a file on its node. So it can be read while the API is down, and after the pod is
gone from the API. The probe reads its node's wall clock once, when it begins, and counts on from
there (cmd/probe/main.go). `convert_times` turns its times into those of the run.
"""

from __future__ import annotations

import base64
import gzip
import io
import json
import re
import tarfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from pathlib import PurePath
from typing import TYPE_CHECKING, Any

from kubedrill._renamed import OldName, moved_names, old_parameters
from kubedrill.images.nodes.store import HELLO
from kubedrill.kube.namespaces import PROBE_LABEL
from kubedrill.kube.network import to_yaml
from kubedrill.probes.manifest import NAMESPACE, OWNER
from kubedrill.results import stored_words
from kubedrill.results.run import ProbeInfo, Sample
from kubedrill.system.redaction import without_url

LOGS = "/var/log/pods"
# Name of the Secret with the requests that may hold a token.
SECRET = "probe-requests"
# Name of the service account, and of its role, with which the probe pod uses the API.
ACCOUNT = "kubedrill-probe"
# The program's name for each kind of probe that uses the API.
_OF_API = {"read": "api", "watch": "watches"}
_QUOTED = re.compile(r'^"(own,|\{)(?:[^"\\]|\\.)*": ')


@old_parameters(lane="probe_info")
@dataclass(frozen=True)
class PodProbe:
    """A probe that a pod samples.

    Args:
        probe_info: its kind selects the protocol: 'service' for HTTP, 'dns' for a DNS query, any
            other for the API.
        target: a URL such as http://hello.default/, or a DNS name. End the name with a dot: the
            search list of the pod would turn any other name into several queries.
        own: whether the target is a service of the user's, as `OwnService.question` returns it.
        confidential: whether the pod gets the target from the Secret that `secret` returns.
        reads_endpoints: whether the pod watches the EndpointSlices of the target.
    """

    probe_info: ProbeInfo
    target: str
    own: bool = False
    confidential: bool = False
    reads_endpoints: bool = False

    def argument(self) -> str:
        """Return the probe as an argument of the program `probe`."""
        kind = "own" if self.own else {**_OF_API, "dns": "dns"}.get(self.probe_info.kind, "http")
        # The kubelet expands $(NAME) in a command, and turns $$ into $.
        target = f"$({self.variable})" if self.confidential else self.target.replace("$", "$$")
        return f"{kind},{self.probe_info.name},{self.probe_info.interval:g}s,{target}"

    @property
    def uses_api(self) -> bool:
        """Whether the pod needs its service account for this probe."""
        return self.probe_info.kind in _OF_API

    @property
    def variable(self) -> str:
        """Name of the environment variable, and of the key in the Secret,
        that holds a confidential target.
        """
        return self.probe_info.name.upper().replace("-", "_")

    # Name of earlier releases.
    lane = OldName("probe_info")


@dataclass(frozen=True)
class ProbePodTuning:
    """What keeps the probe pod's requests on time while other pods take the host's CPU.

    Args:
        millicores: its request, which is its weight among the pods of its node.
        addresses: by host name, those that it need not ask DNS for.
    """

    millicores: int = 50
    addresses: Mapping[str, str] = field(default_factory=dict)


@old_parameters(lanes="probes")
@dataclass(frozen=True)
class PodSamples:
    """The content of the probe pod's log.

    Args:
        overhead: share of one core that the program used for each probe, 0 to 1.
        noise: lines that are not samples: errors of the program, or a panic. If there are any, the
            probes are inconclusive.
        version: of the program, which comes with the nodes. 1 has modes, and 2 sends methods and
            bodies.
    """

    probes: dict[str, tuple[Sample, ...]]
    overhead: float
    noise: tuple[str, ...]
    version: int = 0

    # Name of earlier releases.
    lanes = OldName("probes")


@old_parameters(lanes="probes")
def arguments(probes: Sequence[PodProbe], timeout: float) -> list[str]:
    """Return the arguments with which the program `probe` samples probes."""
    return [
        "-timeout",
        f"{timeout:g}s",
        *(probe.argument() for probe in probes if not probe.uses_api),
    ]


def secret(probes: Sequence[PodProbe]) -> dict[str, Any] | None:
    """Return the Secret with the targets of confidential probes; None if there are none."""
    data = {
        probe.variable: base64.b64encode(probe.target.encode()).decode()
        for probe in probes
        if probe.confidential
    }
    about = {"name": SECRET, "namespace": NAMESPACE}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": about, "data": data} if data else None


def environment(probes: Sequence[PodProbe]) -> dict[str, Any]:
    """Return the fields by which a container gets the Secret of `secret`,
    and the probes that use the API.

    The program of an older cluster ignores these probes. As arguments, they would end it.
    """
    fields: dict[str, Any] = (
        {"envFrom": [{"secretRef": {"name": SECRET}}]} if secret(probes) else {}
    )
    if of_api := [probe.argument() for probe in probes if probe.uses_api]:
        fields["env"] = [{"name": "PROBE_LANES", "value": "\n".join(of_api)}]
    return fields


@old_parameters(lanes="probes")
def pod_manifest(
    name: str,
    node: str,
    probes: Sequence[PodProbe],
    *,
    timeout: float = 1.0,
    image: str = HELLO,
    host_network: bool = False,
    namespace: str = NAMESPACE,
    comfort: ProbePodTuning | None = None,
) -> str:
    """Return the manifest of a pod that samples probes.

    The pod is bound to its node without the scheduler, tolerates all taints, and restarts when it
    ends.

    Args:
        timeout: seconds for each request.
        image: must contain the program `probe`.
    """
    comfort = comfort or ProbePodTuning()
    aliases = [{"ip": address, "hostnames": [host]} for host, address in comfort.addresses.items()]
    uses_api = any(probe.uses_api or probe.reads_endpoints for probe in probes)
    return to_yaml(
        [
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {
                    "name": name,
                    "namespace": namespace,
                    "labels": {"app": PROBE_LABEL, **OWNER},
                },
                "spec": {
                    "nodeName": node,
                    "hostNetwork": host_network,
                    "automountServiceAccountToken": uses_api,
                    **({"serviceAccountName": ACCOUNT} if uses_api else {}),
                    "terminationGracePeriodSeconds": 1,
                    "tolerations": [{"operator": "Exists"}],
                    **({"hostAliases": aliases} if aliases else {}),
                    "containers": [
                        {
                            "name": "probe",
                            "image": image,
                            "imagePullPolicy": "Never",
                            "command": ["/usr/local/bin/probe", *arguments(probes, timeout)],
                            **environment(probes),
                            # Without a CPU request, the pod would be the last on its node to get
                            # CPU, and its samples would be late.
                            "resources": {"requests": {"cpu": f"{comfort.millicores}m"}},
                        }
                    ],
                },
            }
        ]
    )


def process_logs(tree: bytes, pod: str, namespace: str = NAMESPACE) -> list[list[str]]:
    """Return the lines of `log_lines`, in one list for each process:
    a container that restarts begins a new one.
    """
    found: dict[str, list[str]] = {}
    # A DaemonSet appends five characters.
    directory = re.compile(rf"/{namespace}_{re.escape(pod)}(-\w{{5}})?_")
    with tarfile.open(fileobj=io.BytesIO(tree)) as tar:
        for member in tar:
            opened = tar.extractfile(member) if directory.search(f"/{member.name}") else None
            if opened is None:
                continue
            content = opened.read()
            if member.name.endswith(".gz"):
                content = gzip.decompress(content)
            # The log of restart N is N.log; rotated parts are N.log.TIME.
            process = str(
                PurePath(member.name).with_name(PurePath(member.name).name.partition(".")[0])
            )
            found.setdefault(process, []).extend(
                content.decode(errors="replace").splitlines(keepends=True)
            )
    return list(found.values())


def tail_command(pod: str) -> list[str]:
    """Return the command for a pod's node that prints the newest samples of
    kubedrill's own probes.
    """
    newest = f"$(ls -t {LOGS}/{NAMESPACE}_{pod}_*/probe/*.log | head -n 1)"
    return ["sh", "-c", f"""tail -n 5000 "{newest}" | grep -F '":"pod-' | tail -n 150"""]


def unwrap(lines: Iterable[str]) -> list[tuple[str, str]]:
    """Remove the CRI log format from lines: 'TIME STREAM TAG TEXT'.

    The tag P marks a line that goes on in the next one.

    Args:
        lines: with their line ends. A line without one was cut off while it was written, and is
            skipped.

    Returns:
        (stream, text) of each complete line. The stream is empty if a line is not in this format.
    """
    whole: list[tuple[str, str]] = []
    begun: dict[str, str] = {}
    for line in lines:
        if not line.endswith("\n"):
            continue
        parts = line.rstrip("\n").split(" ", 3)
        if len(parts) < 3 or parts[1] not in ("stdout", "stderr"):
            whole.append(("", line.rstrip("\n")))
            continue
        stream, text = parts[1], begun.pop(parts[1], "") + (parts[3] if len(parts) == 4 else "")
        if parts[2].split(":")[0] == "P":
            begun[stream] = text
        else:
            whole.append((stream, text))
    return whole


def parse(lines: Iterable[str], started_wall: float) -> PodSamples:
    """Return the samples in a pod's log.

    Args:
        started_wall: time.time() at second 0 of the run.
    """
    probes: dict[str, list[Sample]] = {}
    noise: list[str] = []
    costs: dict[float, float] = {}
    version = 0
    for stream, text in unwrap(lines):
        try:
            told = json.loads(text) if stream == "stdout" else None
            if told and "cpu" in told:
                costs[told["began"]] = told["cpu"] / (told["at"] - told["began"]) / told["lanes"]
            elif told:
                detail = stored_words.current(without_url(told["detail"]))
                start, end = told["start"] - started_wall, told["end"] - started_wall
                sample = Sample(start, end, told["outcome"], detail, told.get("failure", ""))
                probes.setdefault(told["lane"], []).append(sample)
                version = max(version, told.get("version", 1 if "mode" in told else 0))
            elif text:
                noise.append(text)
        except (ValueError, KeyError, TypeError, ZeroDivisionError):
            noise.append(text)
    # The probe quotes an argument that it cannot use.
    noise = [_QUOTED.sub("", without_url(text)) for text in noise]
    return PodSamples(
        probes={
            name: tuple(sorted(samples, key=lambda sample: sample.start))
            for name, samples in probes.items()
        },
        overhead=max(costs.values(), default=0.0),
        noise=tuple(noise),
        version=version,
    )


def moments(lines: Iterable[str]) -> Iterator[tuple[float, float]]:
    """Yield when each sample was written, by the node's wall clock,
    and the end that the probe gave it.
    """
    for line in lines:
        written, _, text = line.partition(" stdout F ")
        try:
            yield datetime.fromisoformat(written).timestamp(), float(json.loads(text)["end"])
        except (ValueError, KeyError, TypeError):
            continue  # no sample, or a part of one


def convert_times(samples: PodSamples, place: Callable[[float], float]) -> PodSamples:
    """Return the samples with other times.

    Args:
        place: turns a time of the probe into seconds of the run.
    """
    return replace(
        samples,
        probes={
            name: tuple(
                replace(sample, start=place(sample.start), end=place(sample.end))
                for sample in probe
            )
            for name, probe in samples.probes.items()
        },
    )


# Names of earlier releases.
PodLane = PodProbe
placed = convert_times

# Released names that have moved to other modules.
_MOVED = {"log_lines": "kubedrill._compat.drills", "while_off": "kubedrill._compat.drills"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
