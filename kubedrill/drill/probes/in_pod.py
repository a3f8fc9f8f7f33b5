"""Build the probe pod, and parse the samples in its log.

The program `probe` prints each sample as a line of JSON, in which a probe is called a 'lane'.

The pod's log is a file on its node, so it can be read while the API is down, and after the pod has
been deleted. The program reads its node's wall clock once at startup, and uses a monotonic clock
from then on.
"""

import base64
import gzip
import io
import json
import re
import tarfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any

from kubedrill.cluster.images.nodes.store import HELLO
from kubedrill.cluster.kube.namespaces import PROBE_APP_NAME
from kubedrill.cluster.kube.network import to_yaml
from kubedrill.drill.probes.manifest import NAMESPACE, OWNER
from kubedrill.drill.probes.resources import MEBIBYTES, MILLICORES, build_resources
from kubedrill.drill.results.run import ProbeInfo, Sample, Window
from kubedrill.system.masking.redaction import without_url

POD_LOGS_DIRECTORY = "/var/log/pods"
# Stands among the lines of a log where others may be missing, such as between two of its files.
SEAM = "(seam)\n"
# The name of the Secret that holds those targets which may contain a token.
SECRET = "probe-requests"
# Name of the service account, and of its role, with which the probe pod uses the API.
ACCOUNT = "kubedrill-probe"
# A pod with more probes than this gets the higher CPU limit. Twenty use a sixth of a core.
_FEW_PROBES = 20
# For each kind of probe that uses the API, the name by which the Go program knows it.
_API_KINDS = {"read": "api", "watch": "watches"}
# A line of a container's log: TIME, STREAM, TAGS and, unless the line is empty, TEXT.
_CRI_LINE = re.compile(r"[^ ]* (?P<stream>stdout|stderr) (?P<tags>[^ ]*)( (?P<text>.*))?", re.S)
# When the program rejects an argument, it quotes it. The quote may contain a token, so this pattern
# removes it.
_QUOTED_ARGUMENT = re.compile(r'^"(own,|\{)(?:[^"\\]|\\.)*": ')
# The program's own words at the beginning of a detail, and those of kubedrill's other probes.
_OWN_WORDS = (
    (re.compile(r"^answered\s(?=\d)"), "returned "),
    (re.compile(r"^a\swrong\sanswer:"), "a wrong response:"),
)


@dataclass(frozen=True)
class PodProbe:
    """A probe that runs in the probe pod.

    Args:
        probe_info: its kind selects the protocol: 'service' for HTTP, 'dns' for a DNS query, any
            other for the API.
        target: a URL such as http://hello.default/, or a DNS name. End a name with a dot, or the
            pod's search list turns it into several queries.
        own: whether the target is one of the user's Services, as JSON from `UserService.question`.
        confidential: whether the target is passed in a Secret instead of on the command line.
        reads_endpoints: whether the pod watches the EndpointSlices of the target.
    """

    probe_info: ProbeInfo
    target: str
    own: bool = False
    confidential: bool = False
    reads_endpoints: bool = False

    def argument(self) -> str:
        """Return the probe as an argument of the program `probe`."""
        if self.own:
            kind = "own"
        elif self.probe_info.kind == "dns":
            kind = "dns"
        else:
            kind = _API_KINDS.get(self.probe_info.kind, "http")
        # The kubelet expands $(NAME) in a command from the environment, and turns $$ into $.
        target = f"$({self.variable})" if self.confidential else self.target.replace("$", "$$")
        return f"{kind},{self.probe_info.name},{self.probe_info.interval:g}s,{target}"

    @property
    def uses_api(self) -> bool:
        """Whether the pod needs its service account for this probe."""
        return self.probe_info.kind in _API_KINDS

    @property
    def variable(self) -> str:
        """Name of the environment variable, and key in the Secret, for a confidential target."""
        return self.probe_info.name.upper().replace("-", "_")


@dataclass(frozen=True)
class ProbePodTuning:
    """Settings that keep the probe pod's requests on time while other pods take the host's CPU.

    Args:
        millicores: the pod's CPU request, which is its weight among the pods of its node.
        addresses: the address of each host name that the pod need not look up in DNS.
    """

    millicores: int = MILLICORES
    addresses: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class PodSamples:
    """The parsed content of the probe pod's log.

    Args:
        probes: the samples, by probe name.
        overhead: share of one core that the program used for each probe, 0 to 1.
        noise: lines that are not samples, such as errors or a panic. If there are any, the probes
            are inconclusive.
        seams: the periods between the two samples around each `SEAM`.
    """

    probes: dict[str, tuple[Sample, ...]]
    overhead: float
    noise: tuple[str, ...]
    seams: tuple[Window, ...] = ()


def build_arguments(probes: Sequence[PodProbe], timeout: float) -> list[str]:
    """Return the arguments with which the program `probe` samples probes."""
    probe_arguments = [probe.argument() for probe in probes if not probe.uses_api]
    return ["-timeout", f"{timeout:g}s", *probe_arguments]


def build_secret(probes: Sequence[PodProbe]) -> dict[str, Any] | None:
    """Return the Secret with the targets of confidential probes; None if there are none."""
    data = {
        probe.variable: base64.b64encode(probe.target.encode()).decode()
        for probe in probes
        if probe.confidential
    }
    if not data:
        return None
    metadata = {"name": SECRET, "namespace": NAMESPACE}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}


def build_environment(probes: Sequence[PodProbe]) -> dict[str, Any]:
    """Return the container's `envFrom` for the Secret, and its `env` with the API probes."""
    fields: dict[str, Any] = {}
    if build_secret(probes):
        fields["envFrom"] = [{"secretRef": {"name": SECRET}}]
    api_arguments = [probe.argument() for probe in probes if probe.uses_api]
    if api_arguments:
        fields["env"] = [{"name": "PROBE_LANES", "value": "\n".join(api_arguments)}]
    return fields


def build_probe_resources(
    probes: Sequence[PodProbe], millicores: int = MILLICORES
) -> dict[str, dict[str, str]]:
    """Return the container's `resources`, which grow with the number of probes."""
    return build_resources(
        millicores=millicores,
        # During an outage, each probe has a dozen requests open.
        mebibytes=MEBIBYTES + len(probes),
        is_busy=len(probes) > _FEW_PROBES or millicores > MILLICORES,
    )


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
    """Return the manifest of a pod that runs the probes.

    The pod is bound to its node without the scheduler, tolerates all taints, and is restarted if it
    exits.

    Args:
        timeout: seconds for each request.
        image: must contain the program `probe`, as the image of `hello` does.
    """
    tuning = comfort or ProbePodTuning()
    container = {
        "name": "probe",
        "image": image,
        "imagePullPolicy": "Never",
        "command": ["/usr/local/bin/probe", *build_arguments(probes, timeout)],
        **build_environment(probes),
        "resources": build_probe_resources(probes, tuning.millicores),
    }
    aliases = [{"ip": address, "hostnames": [host]} for host, address in tuning.addresses.items()]
    uses_api = any(probe.uses_api or probe.reads_endpoints for probe in probes)
    spec: dict[str, Any] = {
        "nodeName": node,
        "hostNetwork": host_network,
        "automountServiceAccountToken": uses_api,
    }
    if uses_api:
        spec["serviceAccountName"] = ACCOUNT
    spec["terminationGracePeriodSeconds"] = 1
    spec["tolerations"] = [{"operator": "Exists"}]
    if aliases:
        spec["hostAliases"] = aliases
    spec["containers"] = [container]
    metadata = {"name": name, "namespace": namespace, "labels": {"app": PROBE_APP_NAME, **OWNER}}
    return to_yaml([{"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}])


def unpack_logs(tree: bytes, directory: str) -> dict[str, bytes]:
    """Return the probe pods' log files in a tar archive, each by its path before any compression.

    Args:
        directory: the node's directory to which the archive's names are relative.
    """
    files = {}
    with tarfile.open(fileobj=io.BytesIO(tree)) as tar:
        for member in tar:
            path = f"{directory}/{member.name}"
            # The kubelet compresses into a file *.tmp, and renames it when it is whole.
            is_log = f"/{NAMESPACE}_" in path and "/probe/" in path and not path.endswith(".tmp")
            file = tar.extractfile(member) if is_log else None
            if file:
                content = gzip.decompress(file.read()) if path.endswith(".gz") else file.read()
                files[path.removesuffix(".gz")] = content
    return files


def process_logs(files: Mapping[str, bytes], pod: str) -> list[list[str]]:
    """Return the lines of a pod's logs, in one list for each start of its container."""
    # A pod's directory is NAMESPACE_POD_UID. A DaemonSet's pod has a suffix of five characters.
    pod_directory = re.compile(rf"/{NAMESPACE}_{re.escape(pod)}(-\w{{5}})?_")
    paths_by_process: dict[str, list[str]] = {}
    # The log of restart N is N.log, which follows its rotated parts N.log.TIME.
    for path in sorted(files, key=lambda path: (path.endswith(".log"), path)):
        if pod_directory.search(path):
            paths_by_process.setdefault(path.rpartition(".log")[0], []).append(path)
    return [_join_parts(paths, files) for _, paths in sorted(paths_by_process.items())]


def _join_parts(paths: Sequence[str], files: Mapping[str, bytes]) -> list[str]:
    was_rotated = not paths[0].endswith(".log")
    lines = []
    previous = b""
    for path in paths:
        # A file that was rotated while the node was read is there under both names.
        if previous.startswith(files[path]):
            continue
        if was_rotated:
            lines.append(SEAM)
        lines += files[path].decode(errors="replace").splitlines(keepends=True)
        previous = files[path]
    return lines


def build_tail_script(pods: str, line_count: int) -> str:
    """Return a script that prints the last lines of the newest probe process, across a rotation.

    Args:
        pods: a shell pattern for the names of the pods' directories, after the namespace.
    """
    directory = f"{POD_LOGS_DIRECTORY}/{NAMESPACE}_{pods}/probe"
    return (
        f'log=$(ls -t {directory}/* | grep -v "gz$\\|tmp$" | head -n 1); log=${{log%.log*}}.log; '
        f'tail -q -n {line_count} "$log".*[0-9] "$log" 2>/dev/null | tail -n {line_count}'
    )


def tail_command(pod: str) -> list[str]:
    """Return the command that prints the newest samples of kubedrill's own probes on a node."""
    tail = build_tail_script(f"{pod}_*", 5000)
    # The names of the built-in probes begin with 'pod-'.
    return ["sh", "-c", f"""{tail} | grep -F '":"pod-' | tail -n 150"""]


def unwrap_cri_lines(lines: Iterable[str]) -> list[tuple[str, str]]:
    """Remove the CRI log format from lines: 'TIME STREAM TAG TEXT'.

    The tag P marks a line that goes on in the next one.

    Args:
        lines: with their line ends. A line without one was cut off while it was written, and is
            skipped.

    Returns:
        (stream, text) of each complete line. The stream is empty if a line is not in this format.
    """
    complete_lines: list[tuple[str, str]] = []
    partial_lines: dict[str, str] = {}
    for line in lines:
        if not line.endswith("\n"):
            continue
        match = _CRI_LINE.fullmatch(line.rstrip("\n"))
        if not match:
            complete_lines.append(("", line.rstrip("\n")))
            continue
        stream = match["stream"]
        tag, _, _further_tags = match["tags"].partition(":")
        text = partial_lines.pop(stream, "") + (match["text"] or "")
        if tag == "P":
            partial_lines[stream] = text
        else:
            complete_lines.append((stream, text))
    return complete_lines


def parse(lines: Iterable[str], started_wall: float) -> PodSamples:
    """Return the samples in a pod's log.

    Args:
        started_wall: time.time() at second 0 of the run.
    """
    samples_by_probe: dict[str, list[Sample]] = {}
    noise: list[str] = []
    # For each start of the program: the share of a core that it last reported for one probe.
    overheads: dict[float, float] = {}
    # When each sample ended, in the order of the log, and how many came before each seam.
    ends: list[float] = []
    seam_positions: list[int] = []
    for stream, text in unwrap_cri_lines(lines):
        if (stream, text) == ("", SEAM.strip()):
            seam_positions.append(len(ends))
            continue
        try:
            record = json.loads(text) if stream == "stdout" else None
            # A record with 'cpu' is not a sample, but the program's report of its own CPU time.
            if record and "cpu" in record:
                overheads[record["began"]] = _compute_overhead(record)
            elif record:
                sample = _to_sample(record, started_wall)
                samples_by_probe.setdefault(record["lane"], []).append(sample)
                ends.append(sample.end)
            elif text:
                noise.append(text)
        except ValueError, KeyError, TypeError, ZeroDivisionError:
            noise.append(text)
    for samples in samples_by_probe.values():
        samples.sort(key=lambda sample: sample.start)
    # Before the first sample, the program began. If it has not said when, it has just begun.
    began = min(overheads) - started_wall if overheads else min(ends, default=0.0)
    moments = [began, *ends]
    return PodSamples(
        probes={name: tuple(samples) for name, samples in samples_by_probe.items()},
        overhead=max(overheads.values(), default=0.0),
        noise=tuple(_QUOTED_ARGUMENT.sub("", without_url(text)) for text in noise),
        seams=tuple((moments[index], ends[index]) for index in seam_positions if index < len(ends)),
    )


def _compute_overhead(cpu_report: Mapping[str, Any]) -> float:
    """Return the share of one core that the program has used for each probe ('lane')."""
    running_seconds = cpu_report["at"] - cpu_report["began"]
    share: float = cpu_report["cpu"] / running_seconds / cpu_report["lanes"]
    return share


def _to_sample(record: Mapping[str, Any], started_wall: float) -> Sample:
    detail = without_url(record["detail"])
    for beginning, replacement in _OWN_WORDS:
        detail = beginning.sub(replacement, detail)
    start = record["start"] - started_wall
    end = record["end"] - started_wall
    return Sample(start, end, record["outcome"], detail, record.get("failure", ""))


def list_log_times(lines: Iterable[str]) -> Iterator[tuple[float, float]]:
    """Yield for each sample when the node logged it, and when it ended by the program's clock."""
    for line in lines:
        logged_at, _, text = line.partition(" stdout F ")
        try:
            yield datetime.fromisoformat(logged_at).timestamp(), float(json.loads(text)["end"])
        except ValueError, KeyError, TypeError:
            continue  # no sample, or a part of one


def convert_times(samples: PodSamples, place: Callable[[float], float]) -> PodSamples:
    """Return the samples with their times converted.

    Args:
        place: turns a time of the probe into seconds of the run.
    """

    def convert(sample: Sample) -> Sample:
        return replace(sample, start=place(sample.start), end=place(sample.end))

    converted = {}
    for name, probe_samples in samples.probes.items():
        converted[name] = tuple(convert(sample) for sample in probe_samples)
    seams = tuple((place(start), place(end)) for start, end in samples.seams)
    return replace(samples, probes=converted, seams=seams)
