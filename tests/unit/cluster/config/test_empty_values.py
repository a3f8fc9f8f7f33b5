"""A key without a value never becomes a default, and an empty or damaged twin is called so."""

import json
import shutil
from pathlib import Path

import pytest

from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.loading import spec_loader
from kubedrill.system.errors import InvalidSpec, KubedrillError

KIND = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n"
K3D = "kind: Simple\napiVersion: k3d.io/v1alpha5\n"
KUBEADM = "kind: ClusterConfiguration\napiVersion: kubeadm.k8s.io/v1beta4\n"
TWIN = "source: production\ncontrolPlanes: [{}]\n"


def load(directory: Path, text: str) -> ClusterSpec:
    (directory / "cluster.yaml").write_text(text)
    return spec_loader.load(directory / "cluster.yaml", {})


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("workers: 1\nname:", "line 2: name"),
        ("reach: null", "line 1: reach"),
        ("reach:\n- db.example\n-", "line 3: reach.2"),
        ("vm:\n  driver:", "line 2: vm.driver"),
        ("hostCluster: {context: ''}", "line 1: hostCluster.context"),
        ("extraArgs:\n  apiserver:", "line 2: extraArgs.apiserver"),
        ("extraArgs:\n  apiserver:\n    v:", "line 3: extraArgs.apiserver.v"),
        ("nodes:\n  worker-1:", "line 2: nodes.worker-1"),
        ('nodes: {worker: {kubernetes: " "}}', "line 1: nodes.worker.kubernetes"),
        (
            "nodes: {worker: {mounts: [{hostPath: /a, nodePath: /a, readOnly: }]}}",
            "line 1: nodes.worker.mounts.1.readOnly",
        ),
        (f"{KIND}name:", "line 3: name"),
        (f"{KIND}nodes:\n- role:", "line 4: nodes.1.role"),
        (f"{KIND}networking:\n  kubeProxyMode:", "line 4: networking.kubeProxyMode"),
        (f"{K3D}servers: $KUBEDRILL_TEST_UNSET", "line 3: servers"),
        (f"{KUBEADM}kubernetesVersion:", "line 3: ClusterConfiguration.kubernetesVersion"),
        (
            f"{KUBEADM}networking:\n  podSubnet:",
            "line 4: ClusterConfiguration.networking.podSubnet",
        ),
        ("cpus:\ndriver: docker", "line 1: cpus"),
    ],
)
def test_a_key_without_a_value_is_refused(text: str, problem: str, tmp_path: Path) -> None:
    with pytest.raises(InvalidSpec) as caught:
        load(tmp_path, text)
    assert list(caught.value.evidence) == [f"{problem} has no value"]


def test_labels_and_flags_may_be_empty(tmp_path: Path) -> None:
    text = "nodes: {worker: {labels: {gpu: }}}\nextraArgs: {apiserver: {cloud-provider: ''}}"
    spec = load(tmp_path, text)
    assert spec.nodes["worker"].labels == {"gpu": ""}
    assert spec.extra_args["apiserver"] == {"cloud-provider": ""}


@pytest.mark.parametrize(
    "text",
    [
        f"{KIND}networking:\n  # ipFamily: dual\nfeatureGates:\nname: null",
        f"{K3D}token: $KUBEDRILL_TEST_UNSET\nimage: ''",
        f"{KUBEADM}controlPlaneEndpoint:\napiServer:\n  extraArgs:\nnetworking: {{podSubnet: ''}}",
    ],
)
def test_other_tools_may_have_empty_sections_and_write_defaults(text: str, tmp_path: Path) -> None:
    assert load(tmp_path, text).control_planes == 1


def test_stored_settings_with_null_still_open() -> None:
    stored = json.loads(ClusterSpec().to_json()) | {"reach": None, "vm": None}
    assert ClusterSpec.from_json(json.dumps(stored)).reach is None


@pytest.fixture
def twin(tmp_path: Path) -> Path:
    source = Path(__file__).parents[3] / "data/rehearsals/small/twin"
    return shutil.copytree(source, tmp_path / "twin")


@pytest.mark.parametrize(
    ("file", "text", "problem"),
    [
        ("twin.yaml", "", "twin.yaml is empty"),
        ("twin.yaml", "# a comment\n", "twin.yaml is empty"),
        ("kubeadm.yaml", "", "kubeadm.yaml is empty"),
        ("twin.yaml", f"format: 2\n{TWIN}workers:", "line 4: workers has no value"),
        ("twin.yaml", f"format: two\n{TWIN}", "its format is no whole number"),
        ("twin.yaml", f"format: 0\n{TWIN}", "its format is no whole number"),
        ("twin.yaml", f"format: true\n{TWIN}", "its format is no whole number"),
    ],
)
def test_damage_is_not_blamed_on_a_newer_kubedrill(
    file: str, text: str, problem: str, twin: Path
) -> None:
    (twin / file).write_text(text)
    with pytest.raises(InvalidSpec, match=problem) as caught:
        spec_loader.load(twin, {})
    assert "a newer" not in str(caught.value)


def test_a_format_in_quotes_is_its_number(twin: Path) -> None:
    (twin / "twin.yaml").write_text(f'format: "1"\n{TWIN}')
    assert spec_loader.load(twin, {}).imported.like == "production"
    (twin / "twin.yaml").write_text(f'format: "3"\n{TWIN}')
    with pytest.raises(KubedrillError, match="a newer kubedrill wrote"):
        spec_loader.load(twin, {})
