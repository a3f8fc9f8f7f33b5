"""The values that kubeadm computes are compared too, and never reach the twin."""

import json
from pathlib import Path
from typing import Any

import pytest
from source_cluster import SourceCluster

from kubedrill.drill.run.twins import omissions

API_SERVER = "kube-apiserver"
MANAGER = "kube-controller-manager"


def set_flags(source: SourceCluster, component: str, flags: dict[str, str | None]) -> None:
    """Replace flags on all control planes. None removes a flag."""
    for node in "abc":
        command = source.container(node, component)["command"]
        command[:] = [word for word in command if word.partition("=")[0][2:] not in flags]
        command += [f"--{name}={value}" for name, value in flags.items() if value is not None]


def replace_in_pods(source: SourceCluster, old: str, new: str) -> None:
    source.pods = json.loads(json.dumps(source.pods).replace(old, new))


def configure(source: SourceCluster, **fields: Any) -> None:
    with source.config_map("kubeadm-config") as cluster:
        cluster.update(fields)


def list_edits(source: SourceCluster, directory: Path) -> list[str]:
    """Return the names of the source's edits, none of which the twin may have."""
    spec = source.twin(directory)
    assert spec.imported.edits == {}
    assert "planted" not in spec.to_json() + (directory / "twin.yaml").read_text()
    return [item.name for item in omissions.list_all(spec) if item.kind == "edit"]


@pytest.mark.parametrize(
    ("component", "flag", "value"),
    [
        (API_SERVER, "service-account-key-file", "/etc/kubernetes/pki/planted.pub"),
        (API_SERVER, "client-ca-file", "/etc/kubernetes/pki/front-proxy-ca.crt"),
        (API_SERVER, "service-cluster-ip-range", "10.96.0.0/12"),
        (API_SERVER, "service-account-issuer", "https://kubernetes.default.svc.planted"),
        (API_SERVER, "advertise-address", "10.9.8.7"),
        (API_SERVER, "secure-port", "8443"),
        (API_SERVER, "etcd-servers", "https://planted:2379"),
        (API_SERVER, "etcd-cafile", None),
        (MANAGER, "cluster-name", "planted"),
        (MANAGER, "cluster-cidr", "10.0.0.0/8"),
        (MANAGER, "cluster-signing-key-file", "/planted.key"),
        (MANAGER, "root-ca-file", ""),
        ("kube-scheduler", "kubeconfig", "/etc/kubernetes/admin.conf"),
        ("kube-scheduler", "client-ca-file", "/etc/kubernetes/pki/ca.crt"),
        ("etcd", "data-dir", "/var/lib/etcd/planted"),
        ("etcd", "listen-client-urls", "https://0.0.0.0:2379"),
    ],
)
def test_another_value_is_a_hand_edit(
    source: SourceCluster, tmp_path: Path, component: str, flag: str, value: str | None
) -> None:
    set_flags(source, component, {flag: value})
    assert list_edits(source, tmp_path) == [f"{component}:{flag}"]


def test_another_host_path_is_a_hand_edit(source: SourceCluster, tmp_path: Path) -> None:
    source.pod("a", "etcd")["spec"]["volumes"][1]["hostPath"]["path"] = "/planted"
    assert list_edits(source, tmp_path) == ["etcd:/var/lib/etcd"]


def test_a_volume_of_the_host_counts_if_it_mounts_another_path(
    source: SourceCluster, tmp_path: Path
) -> None:
    source.pod("b", API_SERVER)["spec"]["volumes"][0]["hostPath"]["path"] = "/srv/certs"
    (edit,) = source.twin(tmp_path).imported.edits["control-plane-2"]
    assert edit.full_name == "kube-apiserver:/etc/ssl/certs"


def test_the_twin_keeps_a_volume_that_the_source_lacks(
    source: SourceCluster, tmp_path: Path
) -> None:
    source.container("a", "etcd")["volumeMounts"].pop()
    assert list_edits(source, tmp_path) == ["etcd:/etc/kubernetes/pki/etcd"]


def test_configured_directories_are_no_edits(source: SourceCluster, tmp_path: Path) -> None:
    configure(source, certificatesDir="/srv/ssl/", etcd={"local": {"dataDir": "/data/"}})
    replace_in_pods(source, "/etc/kubernetes/pki", "/srv/ssl")
    replace_in_pods(source, "/var/lib/etcd", "/data/")
    assert list_edits(source, tmp_path) == []


def test_kubeadms_defaults_are_no_edits(source: SourceCluster, tmp_path: Path) -> None:
    configure(source, certificatesDir=None, clusterName=None, networking={}, etcd={})
    set_flags(source, API_SERVER, {"service-cluster-ip-range": "10.96.0.0/12"})
    unset = dict.fromkeys(("cluster-cidr", "service-cluster-ip-range", "allocate-node-cidrs"))
    set_flags(source, MANAGER, {**unset, "cluster-name": "kubernetes"})
    assert list_edits(source, tmp_path) == []


def test_another_domain_is_no_edit(source: SourceCluster, tmp_path: Path) -> None:
    with source.config_map("kubeadm-config") as cluster:
        cluster["networking"]["dnsDomain"] = "k8s.test"
    replace_in_pods(source, "cluster.local", "k8s.test")
    assert list_edits(source, tmp_path) == []


def test_ipv6_addresses_are_no_edits(source: SourceCluster, tmp_path: Path) -> None:
    replace_in_pods(source, "172.18.0.3:", "[fd00::3]:")
    replace_in_pods(source, "172.18.0.3", "fd00::3")
    replace_in_pods(source, "127.0.0.1:2379", "[::1]:2379")
    assert list_edits(source, tmp_path) == []


def test_addresses_are_not_judged_without_kubeadms_annotation(
    source: SourceCluster, tmp_path: Path
) -> None:
    replace_in_pods(source, "advertise-address.endpoint", "other")
    assert list_edits(source, tmp_path) == []


def test_a_joined_member_and_an_external_ca_are_no_edits(
    source: SourceCluster, tmp_path: Path
) -> None:
    set_flags(source, "etcd", {"initial-cluster": "a=x,b=y", "initial-cluster-state": "existing"})
    set_flags(source, MANAGER, {"cluster-signing-cert-file": "", "cluster-signing-key-file": ""})
    assert list_edits(source, tmp_path) == []


def test_the_api_server_follows_etcds_configured_address(
    source: SourceCluster, tmp_path: Path
) -> None:
    urls = "https://b:2379,https://a:2379"
    configure(source, etcd={"local": {"extraArgs": {"advertise-client-urls": urls}}})
    set_flags(source, "etcd", {"advertise-client-urls": urls})
    set_flags(source, API_SERVER, {"etcd-servers": urls})
    assert list_edits(source, tmp_path) == []


def test_an_extra_volume_replaces_kubeadms_own(source: SourceCluster, tmp_path: Path) -> None:
    volume = {"name": "kubeconfig", "hostPath": "/srv", "mountPath": "/srv", "readOnly": True}
    configure(source, scheduler={"extraVolumes": [volume]})
    for node in "abc":
        source.pod(node, "kube-scheduler")["spec"]["volumes"][0]["hostPath"]["path"] = "/srv"
        source.container(node, "kube-scheduler")["volumeMounts"][0]["mountPath"] = "/srv"
    assert list_edits(source, tmp_path) == []


@pytest.mark.parametrize(
    ("servers", "names"),
    [
        ("https://e1:2379,https://e2:2379", []),
        ("https://e2:2379,https://e1:2379", []),
        ("https://e1:2379,https://e3:2379", ["kube-apiserver:etcd-servers"]),
    ],
)
def test_the_members_of_an_external_etcd_are_compared(
    source: SourceCluster, tmp_path: Path, servers: str, names: list[str]
) -> None:
    """As Kubespray sets it up, with a certificate for each node."""
    external = {
        "endpoints": ["https://e2:2379", "https://e1:2379"],
        "caFile": "/ssl/ca.pem",
        "certFile": "/ssl/node-a.pem",
        "keyFile": "/ssl/node-a-key.pem",
    }
    configure(source, etcd={"external": external})
    source.pods = [pod for pod in source.pods if pod["metadata"]["labels"]["component"] != "etcd"]
    own_pair = {"etcd-certfile": "/ssl/node-b.pem", "etcd-keyfile": "/ssl/node-b-key.pem"}
    set_flags(source, API_SERVER, {"etcd-servers": servers, "etcd-cafile": "/ssl/ca.pem"})
    set_flags(source, API_SERVER, dict(own_pair))
    assert list_edits(source, tmp_path) == names
    assert "unread" not in [item.kind for item in omissions.list_all(source.twin(tmp_path / "b"))]


def test_nothing_is_computed_without_the_config_map(source: SourceCluster, tmp_path: Path) -> None:
    source.forbidden = ["/kubeadm-config"]
    replace_in_pods(source, "/var/lib/etcd", "/planted")
    spec = source.twin(tmp_path)
    names = {edit.name for edits in spec.imported.edits.values() for edit in edits}
    assert names == {"runtime-config", "enable-hostpath-provisioner"}
    assert "planted" not in spec.to_json()
