"""The settings `network` and `proxyMode`: what they accept,
and what kubeadm and Helm get of them.
"""

import functools
import http.server
import ipaddress
import json
import threading
from pathlib import Path

import pytest
import yaml
from source_cluster import SourceCluster

from kubedrill.cluster.config.differences import list_differences
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.kube.network import Addresses
from kubedrill.cluster.kubeadm import init_phases, kubeadm_config
from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.manifests.sources import rendering
from kubedrill.cluster.operate.network_plugin.sources import PluginSource
from kubedrill.drill.run import settings
from kubedrill.production.survey import saving, survey
from kubedrill.system.errors import InvalidSpec

ADDRESSES = Addresses(ipaddress.IPv4Network("172.28.0.0/24"))
TEMPLATE = """\
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {host: "{{ .Values.k8sServiceHost }}", pods: "{{ .Values.podCidr }}"}
"""


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """A chart whose own values name production, and a file of values that overrides this."""
    (tmp_path / "net" / "templates").mkdir(parents=True)
    (tmp_path / "net" / "Chart.yaml").write_text("{apiVersion: v2, name: net, version: 1.0.0}")
    (tmp_path / "net" / "values.yaml").write_text(
        "{k8sServiceHost: 192.168.1.10, podCidr: 10.0.0.0/8}"
    )
    (tmp_path / "net" / "templates" / "settings.yaml").write_text(TEMPLATE)
    (tmp_path / "values.yaml").write_text("{k8sServiceHost: ${CONTROL_PLANE_1}}")
    return tmp_path


def load(directory: Path, text: str) -> ClusterSpec:
    (directory / "cluster.yaml").write_text(text)
    return spec_loader.load(directory / "cluster.yaml", {})


def render(wanted: ClusterSpec) -> dict[str, str]:
    with PluginSource(wanted.network).fitted(wanted, ADDRESSES) as plugin:
        return dict(plugin.objects[0]["data"])


def test_paths_begin_at_the_file_and_survive_storing(directory: Path) -> None:
    wanted = load(directory, "network: {chart: net, values: values.yaml}\nproxyMode: none")
    assert (wanted.network.chart, wanted.network.values) == (
        f"{directory}/net",
        (f"{directory}/values.yaml",),
    )
    assert ClusterSpec.from_json(wanted.to_json()).network == wanted.network
    assert spec_loader.load(None, wanted.as_settings()).network == wanted.network


def test_a_cluster_with_other_values_differs(directory: Path) -> None:
    text = "network: {chart: net, values: values.yaml}"
    there = load(directory, text).with_version("v1.34.3")
    assert list_differences(load(directory, text), there) == []
    (directory / "values.yaml").write_text("k8sServiceHost: auto")
    (difference,) = list_differences(load(directory, text), there)
    assert difference == "network: the values or manifests have other content than the cluster got"


@pytest.mark.parametrize(
    ("text", "error"),
    [
        (
            "network: cilium",
            "network: write flannel, none, or {chart: DIRECTORY, values: [FILE]}, not 'cilium'",
        ),
        ("network: {chart: net, value: x}", "unknown key 'network.value'; did you mean 'values'?"),
        ("network: {chart: net, values: missing.yaml}", "there is no file"),
        ("network: {values: values.yaml, manifests: values.yaml}", "need a chart"),
        ("network: {manifests: 'https://example.com/calico.yaml'}", "download it"),
        ("network: {chart: net, repository: 'https://me:hunter2@example.com'}", "write no login"),
        (
            "network: {chart: net, values: {debug: true}}",
            "network.values: write the names of files",
        ),
        ("network: {chart: net, namespace: Bad_NS}", "write up to 53 lowercase letters"),
        ("proxyMode: none", "flannel needs kube-proxy"),
    ],
)
def test_a_mistake_is_named(directory: Path, text: str, error: str) -> None:
    with pytest.raises(InvalidSpec) as raised:
        load(directory, text)
    assert error in str(raised.value)
    assert "hunter2" not in str(raised.value)


def test_a_setting_overrides_one_key_of_the_files_plugin(directory: Path) -> None:
    load(directory, "network: {chart: net, values: values.yaml}")
    chosen = settings.parse(["network.namespace=net", "proxyMode=none"])
    merged = settings.read_file(
        directory / "cluster.yaml", {"controlPlanes": 1, "workers": 2}, chosen=chosen
    )
    assert (merged["network"]["chart"], merged["network"]["namespace"]) == (
        f"{directory}/net",
        "net",
    )


def test_repeated_settings_add_files_of_values(directory: Path) -> None:
    files = [str(directory / "values.yaml"), str(directory / "net" / "values.yaml")]
    assert settings.parse([f"network.values={file}" for file in files]) == {
        "network": {"values": files}
    }


@pytest.mark.thorough
def test_a_charts_own_values_may_have_placeholders(directory: Path) -> None:
    (directory / "net" / "values.yaml").write_text("k8sServiceHost: ${API_ENDPOINT}")
    assert (
        render(load(directory, "network: {chart: net}\ncontrolPlanes: 3"))["host"] == "172.28.0.2"
    )


@pytest.mark.parametrize(
    ("keys", "error"),
    [
        ("", "this is no network plugin"),
        (", version: 2.0.0", "has the version 1.0.0, and not 2.0.0"),
    ],
)
@pytest.mark.thorough
def test_a_chart_that_is_not_what_was_meant_is_refused(
    directory: Path, keys: str, error: str
) -> None:
    wanted = load(directory, f"network: {{chart: net, values: values.yaml{keys}}}")
    with pytest.raises(InvalidSpec, match=error):
        PluginSource(wanted.network).check(wanted)


@pytest.mark.thorough
def test_helm_gets_this_clusters_addresses(directory: Path) -> None:
    wanted = load(directory, "network: {chart: net, values: values.yaml}\ncontrolPlanes: 3")
    assert render(wanted) == {"host": "172.28.0.11", "pods": "10.244.0.0/16"}


@pytest.mark.thorough
def test_an_address_in_the_charts_own_values_or_templates_is_refused(directory: Path) -> None:
    with pytest.raises(
        InvalidSpec, match=r"k8sServiceHost: 192\.168\.1\.10 is not in this cluster"
    ):
        render(load(directory, "network: {chart: net}"))
    (directory / "net" / "templates" / "settings.yaml").write_text(
        TEMPLATE.replace("{{ .Values.podCidr }}", "10.1.1.1")
    )
    with pytest.raises(InvalidSpec, match=r"ConfigMap/settings\.data\.pods: 10\.1\.1\.1 is not"):
        render(load(directory, "network: {chart: net, values: values.yaml}"))


CRD = """\
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: pools.net.test}
spec: {group: net.test, names: {kind: Pool}, versions: [{name: v1}]}
"""
POOL = """\
{{ if not (.Capabilities.APIVersions.Has "net.test/v1") }}{{ fail "no CRD" }}{{ end }}
{{ $crd := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "pools.net.test" }}
apiVersion: net.test/v1
kind: Pool
metadata: {name: {{ if $crd }}found{{ else }}missing{{ end }}}
"""


@pytest.mark.thorough
def test_a_chart_sees_the_crds_of_the_manifests(directory: Path) -> None:
    (directory / "crd.yaml").write_text(CRD)
    (directory / "net" / "templates" / "pool.yaml").write_text(POOL)
    with pytest.raises(InvalidSpec, match="no CRD"):
        render(load(directory, "network: {chart: net, values: values.yaml}"))
    wanted = load(directory, "network: {chart: net, values: values.yaml, manifests: crd.yaml}")
    with PluginSource(wanted.network).fitted(wanted, ADDRESSES) as plugin:
        names = [item["metadata"]["name"] for item in plugin.objects]
    assert names == ["pools.net.test", "settings", "found"]


@pytest.mark.thorough
def test_a_loopback_api_in_a_template_is_refused_if_there_are_workers(directory: Path) -> None:
    (directory / "net" / "templates" / "settings.yaml").write_text(
        TEMPLATE.replace("{host:", "{KUBERNETES_SERVICE_HOST: localhost, host:")
    )
    network = "network: {chart: net, values: values.yaml}"
    assert render(load(directory, f"{network}\nworkers: 0"))
    with pytest.raises(InvalidSpec, match="HOST is localhost, but workers have no API server"):
        render(load(directory, network))


@pytest.mark.thorough
def test_a_chart_comes_from_a_repository(directory: Path) -> None:
    rendering.run_helm(["package", str(directory / "net"), f"--destination={directory}"], "package")
    rendering.run_helm(["repo", "index", str(directory)], "index")
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=directory)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            source = (
                f"chart: net, repository: 'http://127.0.0.1:{server.server_port}', "
                "values: values.yaml"
            )
            assert (
                render(load(directory, f"network: {{{source}, version: 1.0.0}}"))["host"]
                == "172.28.0.11"
            )
            with pytest.raises(InvalidSpec, match="Helm cannot get the chart net"):
                render(load(directory, f"network: {{{source}, version: 2.0.0}}"))
        finally:
            server.shutdown()


def test_kubeadm_leaves_out_kube_proxy_for_good() -> None:
    wanted = spec_loader.load(None, {"network": "none", "proxyMode": "none"}).with_version(
        "v1.34.3"
    )
    facts = kubeadm_config.NodeFacts(2, None, None)
    text = kubeadm_config.init_config(wanted, ADDRESSES, facts, kubeadm_config.new_secrets())
    documents = {document["kind"]: document for document in yaml.safe_load_all(text)}
    assert documents["ClusterConfiguration"]["proxy"] == {"disabled": True}
    assert "KubeProxyConfiguration" not in documents
    phases = " ".join(
        init_phases.api_phases(has_further_control_planes=False, dns=True, proxy=False)
    )
    assert "addon coredns" in phases
    assert "addon/kube-proxy" in init_phases.remaining_phases(dns=True, proxy=False)[-1]


class TestTwins:
    @pytest.fixture
    def source(self) -> SourceCluster:
        source = SourceCluster()
        source.daemon_sets = ["cilium"]
        return source

    def test_a_twin_with_flannel_says_so_and_what_to_add(
        self, source: SourceCluster, tmp_path: Path
    ) -> None:
        lines: list[str] = []
        twin = source.twin(tmp_path, lines.append)
        assert (twin.imported.missing_plugin, twin.proxy_mode) == ("Cilium", "iptables")
        assert (
            "flannel instead of Cilium; to test yours, give a drill --setting network.chart="
            in lines[0]
        )
        assert lines[1] == "the twin has kube-proxy, but your cluster has none"

    def test_with_the_plugin_it_lacks_kube_proxy_like_its_source(
        self, source: SourceCluster, directory: Path
    ) -> None:
        saved = source.save(directory / "twin")
        with (saved / "twin.yaml").open("a") as file:
            file.write("network: {chart: ../net}\n")
        twin = spec_loader.load(saved, {})
        assert (twin.network.chart, twin.proxy_mode) == (f"{directory}/net", "none")
        assert not twin.imported.missing_plugin
        assert not [change for change in twin.imported.changes if "flannel" in change]

    def test_an_endpoint_that_is_one_control_plane_does_not_become_the_load_balancer(
        self, source: SourceCluster
    ) -> None:
        source.nodes[1]["status"]["addresses"] = [{"type": "InternalIP", "address": "192.168.1.10"}]
        with source.config_map("kubeadm-config") as cluster:
            cluster["controlPlaneEndpoint"] = "192.168.1.10:6443"
        texts, twin = saving.render(survey.read(source, "production"), "production")
        assert twin.addresses["192.168.1.10"] == "CONTROL_PLANE_2"
        assert "192.168.1.10" not in json.dumps(texts)
