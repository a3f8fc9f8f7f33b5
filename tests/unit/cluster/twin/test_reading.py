"""What `--like` makes of a cluster, and what it says about the rest."""

from pathlib import Path

import pytest
from source_cluster import SourceCluster

from kubedrill.cluster.config import edits
from kubedrill.cluster.config.node_settings import ZONE
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.loading.spec_loader import load
from kubedrill.drill.run.twins import omissions
from kubedrill.system.errors import KubedrillError


def list_edits(spec: ClusterSpec) -> list[str]:
    return edits.describe_all(spec.imported.edits, spec.node_keys())


def test_a_cluster_that_nobody_has_edited_has_no_edits(
    source: SourceCluster, tmp_path: Path
) -> None:
    spec = source.twin(tmp_path)
    assert (spec.control_planes, spec.workers, spec.kubernetes) == (3, 1, "~1.34.3")
    assert (spec.imported.edits, spec.imported.lacking, spec.imported.unread) == ({}, {}, ())
    assert not [path for path in source.paths if "secret" in path]


def test_hand_edits_stay_on_their_nodes_and_out_of_the_config_maps(
    source: SourceCluster, tmp_path: Path
) -> None:
    source.add_flag("abc", "etcd", "--election-timeout=2500")
    source.add_flag("b", "kube-apiserver", "--max-requests-inflight", "800")
    resources = {"limits": {"memory": "1Gi"}, "requests": {"cpu": "100m", "memory": "1Gi"}}
    source.container("c", "kube-scheduler")["resources"] = resources
    source.container("c", "kube-scheduler")["command"].remove("--leader-elect=true")
    source.add_node("x", maxPods=50, featureGates={"SomeGate": False})
    messages: list[str] = []
    spec = source.twin(tmp_path, messages.append)
    assert list_edits(spec) == [
        "etcd --election-timeout=2500 on all control planes",
        "kube-apiserver --max-requests-inflight=800 on control-plane-2",
        "kube-scheduler without --leader-elect on control-plane-3",
        "kube-scheduler limits.memory=1Gi on control-plane-3",
        "kubelet featureGates.SomeGate=false on worker-2",
        "kubelet maxPods=50 on worker-2",
    ]
    assert "election-timeout" not in str(spec.extra_args)
    (uneven,) = (line for line in messages if line.startswith("the control planes differ in"))
    assert "max-requests-inflight" in uneven
    assert "election-timeout" not in uneven
    assert any("survives: true" in line for line in messages)


def test_a_setting_of_the_config_maps_is_no_edit(source: SourceCluster, tmp_path: Path) -> None:
    with source.config_map("kubeadm-config") as cluster:
        cluster["etcd"]["local"]["extraArgs"] = [{"name": "election-timeout", "value": "2500"}]
    with source.config_map("kubelet-config") as kubelet:
        kubelet["nodeStatusUpdateFrequency"] = "60s"
    source.add_flag("ab", "etcd", "--election-timeout=2500")
    for live in source.kubelets.values():
        live.update(nodeStatusUpdateFrequency="1m0s", nodeStatusReportFrequency="1m0s")
    messages: list[str] = []
    spec = source.twin(tmp_path, messages.append)
    assert spec.extra_args["etcd"] == {"election-timeout": "2500"}
    assert (
        "lags behind the ConfigMaps: etcd without --election-timeout on control-plane-3" in messages
    )
    assert not [line for line in messages if "hand edit" in line]


def test_planted_secrets_and_addresses_arrive_nowhere(
    source: SourceCluster, tmp_path: Path
) -> None:
    flags = [
        "--oidc-issuer-url=https://planted.example.com",
        "--a-password=planted",
        "--other=u:planted@h:1",
    ]
    source.add_flag("a", "kube-apiserver", *flags, "--tomorrow=10.9.8.7")
    source.container("a", "etcd")["env"] = [{"name": "ETCDCTL_USER", "value": "root:planted"}]
    source.pod("a", "etcd")["spec"]["containers"].append({"name": "shipper", "args": ["planted"]})
    source.add_node("planted.example.com", staticPodURLHeader={"Authorization": ["planted"]})
    with source.config_map("kubeadm-config") as cluster:
        cluster.update(controlPlaneEndpoint="planted:6443", imageRepository="planted.example.com")
        cluster["apiServer"].update(
            certSANs=["10.9.8.7"], extraEnvs=[{"name": "A", "value": "planted"}]
        )
        cluster["etcd"]["local"]["extraArgs"] = [
            {"name": "initial-cluster-token", "value": "planted"}
        ]
    with source.config_map("kube-proxy") as proxy:
        proxy["nodePortAddresses"] = ["10.9.8.0/24"]
    source.config_maps["coredns"]["Corefile"] += "planted:53 {\n forward . 10.9.8.7\n}\n"

    messages: list[str] = []
    spec = source.twin(tmp_path, messages.append)
    everything = " ".join(
        [*messages, spec.to_json(), *(file.read_text() for file in tmp_path.iterdir())]
    )
    assert "planted" not in everything
    assert "10.9.8." not in everything
    for name in (
        "oidc-issuer-url",
        "a-password",
        "ETCDCTL_USER",
        "shipper",
        "extraEnvs",
        "nodePortAddresses",
    ):
        assert [line for line in messages if line.startswith("left out") and name in line], name
    assert "oidc-issuer-url" in [edit.name for edit in spec.imported.lacking["control-plane-1"]]


def test_one_worker_of_each_kind(source: SourceCluster, tmp_path: Path) -> None:
    source.add_node("gpu", taint="gpu")
    source.add_node("cordoned", taint="node.kubernetes.io/unschedulable")
    source.add_node("silent")
    del source.kubelets["silent"]
    source.add_node("far", labels={ZONE: "b"})
    spec = source.twin(tmp_path)
    workers = [spec.settings(f"worker-{number}") for number in range(1, spec.workers + 1)]
    assert [(worker.labels.get(ZONE), worker.taints) for worker in workers] == [
        (None, ()),
        ("b", ()),
        (None, ("gpu:NoSchedule",)),
    ]
    assert "hand edits of 1 kubelet of 8" in spec.imported.unread[0].text


def test_the_number_of_kinds_is_limited(source: SourceCluster, tmp_path: Path) -> None:
    for number in range(7):
        source.add_node(f"x{number}", maxPods=10 + number)
    spec = source.twin(tmp_path)
    assert spec.workers == 5
    assert "left out 3 workers: a twin has at most 5 kinds of workers" in spec.imported.changes


def test_the_plugin_and_the_load_balancer_come_first(source: SourceCluster, tmp_path: Path) -> None:
    source.daemon_sets = ["cilium", "cilium-envoy", "kube-proxy"]
    with source.config_map("kubeadm-config") as cluster:
        del cluster["controlPlaneEndpoint"]
    plugin, balancer, *_ = source.twin(tmp_path).imported.changes
    assert plugin.startswith("network plugin: the twin has flannel instead of Cilium; ")
    assert "your nodes reach the API at one control plane" in balancer


def test_an_external_etcd_is_unread(source: SourceCluster, tmp_path: Path) -> None:
    with source.config_map("kubeadm-config") as cluster:
        cluster["etcd"] = {"external": {"endpoints": ["https://10.9.8.7:2379"]}}
    source.pods = [pod for pod in source.pods if pod["metadata"]["labels"]["component"] != "etcd"]
    spec = source.twin(tmp_path)
    assert spec.etcd == "external"
    assert tuple(part.text for part in spec.imported.unread) == (
        "the settings of etcd, which is external and has no mirror pods",
    )


@pytest.mark.parametrize(
    ("path", "part"),
    [
        ("/configz", "get nodes/proxy"),
        ("/nodes", "list nodes"),
        ("/pods", "list pods"),
        ("/daemonsets", "list daemonsets"),
        *(
            (f"/{name}", f"ConfigMap {name}")
            for name in ("kubeadm-config", "kubelet-config", "kube-proxy", "coredns")
        ),
    ],
)
def test_a_missing_permission_leaves_its_part_out(
    source: SourceCluster, tmp_path: Path, path: str, part: str
) -> None:
    source.forbidden = [path]
    spec = source.twin(tmp_path)
    (unread,) = spec.imported.unread
    assert part in unread.text
    assert f"not read: {unread.text}" in spec.imported.list_remarks()
    assert spec.control_planes == 3
    assert all(edit.survives for of_node in spec.imported.edits.values() for edit in of_node)
    assert not omissions.find_untested_edits(spec)


def test_a_managed_cluster_is_refused(source: SourceCluster, tmp_path: Path) -> None:
    source.pods = []
    del source.config_maps["kubeadm-config"]
    with pytest.raises(
        KubedrillError,
        match=r"kubeadm did not make 'production'(.|\n)*checkup --context production",
    ):
        source.save(tmp_path)
    assert not list(tmp_path.iterdir())


def test_a_file_that_the_api_cannot_give_is_added_by_the_user(
    source: SourceCluster, tmp_path: Path
) -> None:
    source.add_flag("a", "kube-apiserver", "--audit-policy-file=/audit/policy.yaml")
    source.container("a", "kube-apiserver")["volumeMounts"].append(
        {"name": "audit", "mountPath": "/audit"}
    )
    source.pod("a", "kube-apiserver")["spec"]["volumes"].append(
        {"name": "audit", "hostPath": {"path": "/srv/audit"}}
    )
    assert "the API cannot give /srv/audit/policy.yaml" in str(
        source.twin(tmp_path).imported.list_remarks()
    )

    (tmp_path / "policy.yaml").write_text("rules: []")
    spec = load(tmp_path, {})
    assert spec.imported.contents == {"/srv/audit/policy.yaml": "rules: []"}
    assert [edit.name for edit in spec.imported.edits["control-plane-1"]] == [
        "audit-policy-file",
        "/audit",
    ]


@pytest.mark.parametrize(("failures", "is_named"), [(8, False), (11, True)])
def test_a_changed_probe_is_named(
    source: SourceCluster, tmp_path: Path, failures: int, *, is_named: bool
) -> None:
    probe = {"failureThreshold": failures, "periodSeconds": 10, "timeoutSeconds": 15}
    source.container("a", "etcd")["livenessProbe"] = probe
    assert (
        "liveness probe of etcd" in str(source.twin(tmp_path).imported.list_remarks())
    ) == is_named
