"""Each reader of users' files gives a result or a clear error, whatever the file holds."""

import contextlib
import io
import random
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import pytest
from kubeconfigs import ADMIN, FOREIGN, SERVER
from seeds import seeds

from kubedrill.apps.rehearsal.plan import settings
from kubedrill.cluster.kube.access import kubeconfig
from kubedrill.cluster.kube.access.login import Login
from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.manifests import objects
from kubedrill.cluster.manifests.releases import subcharts
from kubedrill.cluster.operate.network_plugin import sources
from kubedrill.cluster.twin.saved import twin_directory
from kubedrill.drill.nightly import drill_file
from kubedrill.production.endpoint import directory
from kubedrill.production.runbook.layouts import roles
from kubedrill.system import paths
from kubedrill.system.documents import limits, loading, reading
from kubedrill.system.errors import KubedrillError

POD = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: lab\nspec:\n  containers: [{name: a}]\n"
CLUSTER = """\
name: lab
workers: 2
extraArgs:
  apiserver: {v: "4"}
  kubeletConfig: {maxPods: 50}
nodes:
  worker:
    labels: {disk: fast}
    taints: ["team=drill:NoSchedule"]
"""
KIND = """\
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
name: lab
networking: {podSubnet: 10.9.0.0/16}
nodes:
- role: control-plane
  extraPortMappings: [{containerPort: 30080, hostPort: 8080}]
- role: worker
kubeadmConfigPatches:
- |
  kind: KubeletConfiguration
  maxPods: 50
"""
K3D = """\
apiVersion: k3d.io/v1alpha5
kind: Simple
metadata: {name: lab}
agents: 2
ports: [{port: "8080:80", nodeFilters: [loadbalancer]}]
options:
  k3s:
    extraArgs: [{arg: --kubelet-arg=v=2, nodeFilters: ["agent:*"]}]
"""
MINIKUBE = """\
Name: lab
Memory: 4000
KubernetesConfig:
  ExtraOptions: [{Component: kubelet, Key: v, Value: "2"}]
Nodes: [{ControlPlane: true, Worker: true}]
"""
KUBEADM = """\
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
clusterName: lab
networking: {podSubnet: 10.9.0.0/16}
apiServer:
  extraArgs: [{name: v, value: "2"}]
---
kind: ConfigMap
data:
  kubelet: |
    apiVersion: kubelet.config.k8s.io/v1beta1
    kind: KubeletConfiguration
    maxPods: 50
"""


def load_cluster(file: Path) -> object:
    return spec_loader.load(file, {})


def load_patch(file: Path) -> object:
    Path("cluster.yaml").write_text("patches: files\n")
    return load_cluster(Path("cluster.yaml"))


def use_kubeconfig(file: Path) -> object:
    kubeconfig.merge_into(file, "new", ADMIN, SERVER)
    kubeconfig.remove_from(file, "new")
    return Login.among("", [file])


class Reader(NamedTuple):
    sample: str
    read: Callable[[Path], object] = load_cluster
    name: str = "a.yaml"


YAML_READERS = {
    "manifest": Reader(POD, lambda file: objects.read([str(file)])),
    "cluster": Reader(CLUSTER),
    "kind": Reader(KIND),
    "k3d": Reader(K3D),
    "minikube": Reader(MINIKUBE),
    "kubeadm": Reader(KUBEADM),
    "patch": Reader("metadata:\n  labels: {team: lab}\n", load_patch, "etcd.yaml"),
    "drills": Reader(
        "axes:\n  workers: [2, 3]\ndrills:\n  lab: {drill: drain}\n",
        lambda file: drill_file.read(file, [], {}),
    ),
    "rehearse": Reader(
        "filename: [lab]\nclients:\n- {service: a/b, image: c, command: d}\n", settings._read_file
    ),
    "twin": Reader(
        "format: 2\nsource: lab\ncontrolPlanes:\n- {zone: a}\n",
        lambda file: twin_directory.read(file.parent),
        "twin.yaml",
    ),
    "kubeconfig": Reader(FOREIGN, use_kubeconfig),
    "playbook": Reader("- hosts: lab\n  tasks:\n  - ping:\n", roles.require_no_role),
    "chart": Reader(
        "dependencies:\n- {name: lab, version: 1.10}\n",
        lambda file: subcharts._read_dependencies(file.parent, file.name),
    ),
    "values": Reader(
        "cluster:\n  name: lab\n",
        lambda file: sources._parse_values(str(file), sources._read_text(str(file))),
    ),
}
READERS = {
    **YAML_READERS,
    "balancer": Reader(
        "frontend lab\n  bind :6443\n", lambda file: directory.read(str(file.parent)), "haproxy.cfg"
    ),
    "lab": Reader('title = "lab"\n', lambda file: loading.load_toml(reading.read_text(file), "a")),
}
ODD_VALUES = (
    *("[]", "{}", "~", "[[a]]", "[~]", "{a: {b: c}}", "{[a]: b}", "{1: 2, ~: 3}", "-1", "1e999"),
    *("*a", "&a [*a]", "{<<: 1}", "!!int x", "!!int ''", "!!bool x", "!!binary /w==", "!own x"),
    *("!!set {a}", "!!timestamp x", "!!map x", "!!str [a]", "2024-13-01", "=", "{{ x }}", "''"),
    *("true", "9" * 5000, '"\\ud800"', '"\\0"', "'a: ['", "[" * 95 + "]" * 95),
)
ODD_BYTES = (b"\0", b"\xfc", b"\xef\xbb\xbf", b"\xff\xfe", b"\t", b"\r", b"\n---\n", b'"', b": ")


@pytest.fixture(autouse=True)
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("files").mkdir()


def read(kind: str, data: bytes | str) -> object:
    file = Path("files", READERS[kind].name)
    file.write_bytes(data.encode() if isinstance(data, str) else data)
    return READERS[kind].read(file)


def damage(rng: random.Random, text: str) -> bytes:
    """Replace a value or the whole text by a generated one, or change lines or bytes."""
    lines = text.splitlines()
    index = rng.randrange(len(lines))
    data = text.encode(rng.choice(("utf-8", "utf-8", "utf-16")))
    place = rng.randrange(len(data))
    match rng.randrange(10):
        case 0:
            return data[:place]
        case 1:
            return data[:place] + rng.choice(ODD_BYTES) + data[place:]
        case 2:
            return rng.choice((rng.randbytes(40), rng.choice(ODD_VALUES).encode()))
        case 3:
            lines[index] = rng.choice(("", *lines))
        case _:
            lines[index] = f"{lines[index].rsplit(':', rng.randint(1, 2))[0]}: "
            depth = len(lines[index]) - len(lines[index].lstrip(" -"))
            closing = "]" * lines[index].count("[")
            lines[index] += rng.choice(ODD_VALUES) + "}" * lines[index].count("{") + closing
            while lines[index + 1 :] and lines[index + 1][depth:].startswith((" ", "-")):
                del lines[index + 1]
    return "\n".join(lines).encode()


@pytest.mark.parametrize("kind", READERS)
@seeds(100)
def test_a_damaged_file_gives_a_result_or_a_clear_error(kind: str, seed: int) -> None:
    data = damage(random.Random(f"{kind} {seed}"), READERS[kind].sample)
    try:
        with contextlib.suppress(KubedrillError):
            read(kind, data)
    except Exception as error:
        raise AssertionError(data[:2000]) from error


@pytest.mark.parametrize("kind", READERS)
def test_encodings_give_the_same_result(kind: str) -> None:
    text = f"# für uns\n{READERS[kind].sample}"
    expected = read(kind, text)
    assert read(kind, text.encode("utf-8-sig")) == expected
    assert read(kind, text.encode("utf-16")) == expected


@pytest.mark.parametrize("kind", sorted(READERS.keys() - {"kubeconfig"}))
def test_a_comment_may_be_in_windows_1252(kind: str) -> None:
    sample = READERS[kind].sample
    assert read(kind, f"# für\n{sample}".encode("cp1252")) == read(kind, f"# f\ufffdr\n{sample}")


@pytest.mark.parametrize("kind", sorted(READERS.keys() - {"kubeconfig", "manifest", "chart"}))
def test_a_value_in_windows_1252_is_not_changed_in_silence(kind: str) -> None:
    with pytest.raises(KubedrillError, match=r"line \d+: this is not text in UTF-8"):
        read(kind, READERS[kind].sample.replace("lab", "läb").encode("cp1252"))


@pytest.mark.parametrize("joint", ["---\n\ufeff", "\ufeff---\n"])
def test_joined_manifests_with_byte_order_marks(joint: str) -> None:
    second = POD.replace("lab", "other")
    assert read("manifest", f"\ufeff{POD}{joint}{second}") == read(
        "manifest", f"{POD}---\n{second}"
    )


@pytest.mark.parametrize("kind", READERS)
def test_a_huge_file_is_refused_with_its_limit(kind: str) -> None:
    file = Path("files", READERS[kind].name)
    with file.open("w") as sparse:
        sparse.write(READERS[kind].sample)
        sparse.truncate(3 * 2**30)
    with pytest.raises(KubedrillError, match=r"may have \d+ [KM]iB"):
        READERS[kind].read(file)


def test_standard_input_is_not_read_to_its_end(monkeypatch: pytest.MonkeyPatch) -> None:
    stream = io.BytesIO(b"#" * 2**21)
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(stream))
    with pytest.raises(KubedrillError, match=r"standard input: too large: .* 1 MiB"):
        load_cluster(Path("-"))
    assert stream.read()


def multiply(levels: int) -> str:
    """Return a list that expands to 10**levels values."""
    items = [f"&a{level + 1} [{f'*a{level}, ' * 10}]" for level in range(levels)]
    return f"[&a0 x, {', '.join(items)}]"


EXCESSES = {
    "values": (multiply(9), r"may have \d+ values"),
    "bytes": (f"[&a {'x' * 10_000}, {'*a, ' * 5000}]", "MiB in all, with aliases expanded"),
    "depth": ("[" * 5000 + "]" * 5000, r"nested more than \d+ levels"),
    "depth of JSON": ("[" * 300 + "]" * 300, r"nested more than \d+ levels"),
    "depth of aliases": (
        f"[&a0 x, {', '.join(f'&a{level + 1} [*a{level}]' for level in range(300))}]",
        r"nested more than \d+ levels",
    ),
}


@pytest.mark.parametrize("kind", YAML_READERS)
def test_a_small_file_that_expands_is_refused_with_its_limit(kind: str) -> None:
    for text, limit in EXCESSES.values():
        with pytest.raises(KubedrillError, match=limit):
            read(kind, text)


@pytest.mark.parametrize(
    "text",
    [
        KIND.replace("50", multiply(9)),
        KUBEADM.replace("50", multiply(9)),
        CLUSTER.replace("50", f"'{multiply(9)}'"),
        KIND.replace("- |", "- &patch |").replace("50", multiply(4)) + "- *patch\n" * 100,
    ],
    ids=["kind", "ConfigMap", "field of the kubelet", "many small ones"],
)
def test_embedded_yaml_has_the_same_limits(text: str) -> None:
    with pytest.raises(KubedrillError, match="may have 100000 values"):
        read("cluster", text)


@pytest.mark.parametrize("kind", ["cluster", "twin", "drills"])
def test_errors_are_bounded(kind: str) -> None:
    unknown_keys = "".join(f"key{number}: 1\n" for number in range(100))
    with pytest.raises(KubedrillError) as caught:
        read(kind, READERS[kind].sample + unknown_keys)
    assert len(caught.value.evidence) == limits.MAX_PROBLEMS + 1


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (f"```yaml\n{POD}```\n", "line 1: .* Markdown"),
        (POD.replace("kind: ", "kind:\xa0"), "line 2: .* no-break space"),
        (POD.replace("  name", "\tname"), "line 4: .* tab"),
    ],
)
def test_an_error_names_what_pasting_has_done(text: str, cause: str) -> None:
    with pytest.raises(KubedrillError, match=cause):
        read("manifest", text)


def test_the_manual_has_each_limit() -> None:
    manual = (paths.repository() / "docs/reference/commands.md").read_text()
    for kind in (limits.MANIFESTS, limits.KUBECONFIG, limits.SETTINGS):
        assert f"| {kind.max_bytes >> 20} MiB | {kind.max_values:,} | {kind.max_depth} |" in manual
    assert f"| {limits.LOAD_BALANCER.max_bytes >> 10} KiB |" in manual
