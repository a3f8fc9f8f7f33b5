"""kubeadm's files give the user's settings, and nothing that reaches the user's real cluster."""

import base64
import json
import re
import shutil
import textwrap
from pathlib import Path
from typing import Any

import pytest
import yaml

from kubedrill.cluster.config.adapting import production
from kubedrill.cluster.config.differences import list_differences
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.kube.network import POOL, Addresses
from kubedrill.cluster.kubeadm import kubeadm_config
from kubedrill.cluster.loading.spec_loader import load
from kubedrill.drill.run import scenario, settings
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.paths import repository

HARDENED = repository() / "tests" / "data" / "kubeadm" / "hardened.yaml"
CLUSTER = "apiVersion: kubeadm.k8s.io/v1beta3\nkind: ClusterConfiguration\n"
SECURITY = "/etc/kubernetes/security"


def read(directory: Path, text: str, **files: str) -> ClusterSpec:
    """Load a configuration, beside files whose names end with .yaml."""
    for name, content in {"config": text, **files}.items():
        (directory / f"{name}.yaml").write_text(content)
    return load(directory / "config.yaml", {})


def refuse(directory: Path, text: str, **files: str) -> str:
    with pytest.raises(InvalidSpec) as raised:
        read(directory, text, **files)
    return str(raised.value)


def with_flags(**flags: str) -> str:
    named = {name.replace("_", "-"): value for name, value in flags.items()}
    return CLUSTER + yaml.safe_dump({"apiServer": {"extraArgs": named}})


def render(spec: ClusterSpec) -> dict[str, Any]:
    """Return the documents that `kubeadm init` gets, by their kinds."""
    machine, keys = kubeadm_config.NodeFacts(2, None, None), kubeadm_config.Secrets("", "")
    text = kubeadm_config.init_config(spec.with_version("v1.34.3"), Addresses(POOL), machine, keys)
    return {document["kind"]: document for document in yaml.safe_load_all(text)}


def test_a_hardened_file_keeps_its_settings() -> None:
    spec = load(HARDENED, {"controlPlanes": 3})
    documents = render(spec)
    cluster, kubelet = documents["ClusterConfiguration"], documents["KubeletConfiguration"]
    assert (cluster["networking"]["dnsDomain"], kubelet["clusterDomain"]) == (
        "shop.internal",
        "shop.internal",
    )
    assert (kubelet["serverTLSBootstrap"], kubelet["maxPods"]) == (True, 60)
    assert kubelet["evictionHard"]["nodefs.available"] == "0%"
    assert {"name": "leader-elect-lease-duration", "value": "60s"} in cluster["scheduler"][
        "extraArgs"
    ]
    assert len(cluster["apiServer"]["extraVolumes"]) == 3
    contents = spec.imported.contents
    assert (
        contents[f"{SECURITY}/pod-security.yaml"]
        == (HARDENED.parent / "pod-security.yaml").read_text()
    )
    assert "team: shop" in contents["/etc/kubernetes/patches/kube-apiserver-user+strategic.yaml"]


def test_no_server_of_the_real_cluster_reaches_a_node() -> None:
    spec = load(HARDENED, {})
    for_nodes = json.dumps([render(spec), spec.imported.contents])
    assert "127.0.0.2" not in for_nodes
    assert "webhook.conf" not in for_nodes
    kept = yaml.safe_load(spec.imported.contents[f"{SECURITY}/authorization.yaml"])["authorizers"]
    assert [authorizer["type"] for authorizer in kept] == ["Node", "RBAC"]


def test_each_change_is_reported_with_its_line_and_stored() -> None:
    messages: list[str] = []
    spec = load(HARDENED, {}, messages.append)
    line = (
        HARDENED.read_text().splitlines().index("    - {name: oidc-client-id, value: kubernetes}")
        + 1
    )
    assert (
        f"hardened.yaml, line {line}: left out oidc-client-id of apiserver: "
        "it belongs to OIDC, whose issuer the new cluster must not contact" in messages
    )
    stored = ClusterSpec.from_json(spec.to_json()).imported.changes
    assert set(stored) == {line for line in messages[1:] if "--verbose" not in line}


def test_keys_and_tokens_are_neither_reported_nor_stored() -> None:
    messages: list[str] = []
    spec = load(HARDENED, {}, messages.append)
    public = " ".join(
        [*messages, spec.to_json(), json.dumps(spec.model_dump(by_alias=True)), repr(spec)]
    )
    assert "0123456789abcdef" not in public
    assert "b25seS1mb3It" not in public


def test_encryption_stays_on_but_with_other_keys() -> None:
    spec = load(HARDENED, {})
    (resource,) = yaml.safe_load(spec.imported.contents[f"{SECURITY}/encryption.yaml"])["resources"]
    (key,) = resource["providers"][0]["secretbox"]["keys"]
    assert len(base64.b64decode(key["secret"])) == 32
    assert "b25seS1mb3It" not in json.dumps(spec.imported.contents)
    assert "replaced the keys in encryption.yaml" in str(spec.imported.changes)


def test_a_changed_file_makes_another_cluster_and_a_moved_line_does_not(tmp_path: Path) -> None:
    directory = shutil.copytree(HARDENED.parent, tmp_path / "copy")
    file, existing = directory / HARDENED.name, ClusterSpec.from_json(load(HARDENED, {}).to_json())
    existing = existing.with_version("v1.34.3")
    file.write_text("\n" + file.read_text())
    assert list_differences(load(file, {}), existing) == []
    (directory / "audit.yaml").write_text("rules: []")
    (difference,) = list_differences(load(file, {}), existing)
    assert "audit.yaml" in difference


@pytest.mark.parametrize("in_a_list", [False, True])
def test_config_maps_as_kubectl_prints_them(tmp_path: Path, *, in_a_list: bool) -> None:
    inside = textwrap.indent(
        f"{CLUSTER}etcd:\n  local:\n    extraArgs: {{election-timeout: '5000'}}\ndsn: x", "    "
    )
    text = f"apiVersion: v1\ndata:\n  ClusterConfiguration: |\n{inside}\nkind: ConfigMap\n"
    if in_a_list:
        text = f"apiVersion: v1\nkind: List\nitems:\n- {textwrap.indent(text, '  ').lstrip()}"
    line = [line.strip() for line in text.splitlines()].index("dsn: x") + 1
    assert f"line {line}: kubeadm has no field ClusterConfiguration.dsn" in refuse(tmp_path, text)
    assert read(tmp_path, text.replace("dsn: x", "dns: {}")).extra_args == {
        "etcd": {"election-timeout": "5000"}
    }


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"{CLUSTER}networking:\n  podSubent: 10.0.0.0/16", "line 4: kubeadm has no field"),
        (f"{CLUSTER}podSubnet: 10.0.0.0/16", "it belongs at another place"),
        (CLUSTER.replace("v1beta3", "v1beta2"), "reads only v1beta3 and v1beta4"),
        (f"{CLUSTER}---\n{CLUSTER}", "'ClusterConfiguration' appears twice"),
        (
            f"{CLUSTER}---\napiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfig",
            "did you mean 'KubeletConf",
        ),
        (f"{CLUSTER}---\nmaxPods: 3", "this document has no kind"),
        (
            CLUSTER.replace("Cluster", "Kubelet"),
            "line 1: KubeletConfiguration belongs to kubelet.config.k8s.io",
        ),
        ("controlPlaneEndpoint: api:6443", "is a key of kubeadm"),
        (
            f"{CLUSTER}apiServer: {{extraVolumes: [{{name: a, hostPath: b, mountPath: /b}}]}}",
            "line 3",
        ),
    ],
)
def test_mistakes_are_refused(tmp_path: Path, text: str, expected: str) -> None:
    assert expected in refuse(tmp_path, text)


def test_no_plugin_makes_nodes_pull_our_images(tmp_path: Path) -> None:
    spec = read(
        tmp_path,
        with_flags(enable_admission_plugins="AlwaysPullImages,NodeRestriction,ImagePolicyWebhook"),
    )
    assert spec.extra_args["apiserver"] == {"enable-admission-plugins": "NodeRestriction"}
    assert "left out AlwaysPullImages" in str(spec.imported)


@pytest.mark.parametrize(
    ("version", "flags", "is_reported"),
    [
        ("3", "{v: 2}", False),
        ("4", "{v: 2}", True),
        ("3", "[{name: v, value: 2}]", True),
        ("4", "[]", False),
    ],
)
def test_flags_in_the_form_of_another_version(
    tmp_path: Path, version: str, flags: str, is_reported: bool
) -> None:
    spec = read(
        tmp_path, f"{CLUSTER.replace('beta3', f'beta{version}')}scheduler: {{extraArgs: {flags}}}"
    )
    assert ("line 3: kubeadm itself would refuse" in str(spec.imported)) == is_reported


@pytest.mark.parametrize(
    "line", ["   token: abcdef.0123", "\ttoken: abcdef.0123", "token:abcdef.0123\nttl: 1"]
)
def test_a_mistake_in_yaml_shows_no_token(tmp_path: Path, line: str) -> None:
    message = refuse(tmp_path, f"{CLUSTER}{line}\n")
    assert re.search(r"line [34]: ", message)
    assert "abcdef" not in message


def test_all_missing_files_are_named_and_the_hosts_own_are_never_read(tmp_path: Path) -> None:
    error = refuse(
        tmp_path,
        with_flags(audit_policy_file="/etc/passwd", encryption_provider_config="/etc/keys.yaml"),
    )
    assert "config.yaml, line 5: /etc/passwd is missing" in error
    assert "config.yaml, line 6: /etc/keys.yaml is missing" in error


@pytest.mark.parametrize("path", ["/proc/sys/x.yaml", "/sys/x.yaml", "/var/lib/etcd/x.yaml"])
def test_no_file_goes_where_the_kernel_or_the_node_keeps_its_own(tmp_path: Path, path: str) -> None:
    assert "belongs to the node itself" in refuse(
        tmp_path, with_flags(audit_policy_file=path), x="rules: []"
    )


def test_the_real_clusters_certificate_authority_is_not_copied(tmp_path: Path) -> None:
    (tmp_path / "ca.key").write_text("the key of production")
    flags = with_flags(
        client_ca_file="/etc/kubernetes/pki/ca.crt", service_account_signing_key_file="/srv/ca.key"
    )
    spec = read(tmp_path, flags)
    assert (list(spec.extra_args["apiserver"]), spec.imported.contents) == (["client-ca-file"], {})


@pytest.mark.parametrize(
    ("component", "name", "value", "is_kept"),
    [
        ("apiserver", "etcd-servers", "https://10.0.0.1:2379", False),
        ("apiserver", "audit-webhook-config-file", "/a", False),
        ("apiserver", "tracing-config-file", "/a", False),
        ("apiserver", "a-flag-of-tomorrow", "collector.example.com:4317", False),
        ("apiserver", "a-flag-of-tomorrow", "10.1.2.3", False),
        ("apiserver", "a-flag-of-tomorrow", "https://collector.example.com/traces", False),
        ("apiserver", "bind-address", "127.0.0.1", False),
        ("apiserver", "service-account-issuer", "https://issuer.example.com", False),
        (
            "apiserver",
            "service-account-issuer",
            "https://kubernetes.default.svc.shop.internal",
            True,
        ),
        ("apiserver", "api-audiences", "https://kubernetes.default.svc,istio-ca", True),
        ("apiserver", "api-audiences", "https://kubernetes.default.svc,vault.example.com", False),
        ("apiserver", "cors-allowed-origins", "//shop.example.com$", False),
        ("apiserver", "token-auth-file", "/etc/tokens.csv", False),
        ("apiserver", "a-password", "hunter2", False),
        ("apiserver", "a-flag-of-tomorrow", "fd00:10::1", False),
        ("apiserver", "a-flag-of-tomorrow", "user:hunter2@proxy.example:3128", False),
        ("apiserver", "service-node-port-range", "30000-32767", True),
        ("apiserver", "runtime-config", "api/all=true", True),
        ("controllerManager", "cloud-provider", "external", False),
        ("controllerManager", "bind-address", "0.0.0.0", True),
        ("controllerManager", "bind-address", "10.0.0.1", False),
        ("etcd", "listen-metrics-urls", "http://0.0.0.0:2381", True),
        ("etcd", "initial-cluster", "a=b", False),
        ("kubelet", "node-ip", "fd00::1", False),
        ("kubelet", "authorization-mode", "Webhook", True),
        ("kubeletConfig", "staticPodURL", '"x"', False),
        ("kubeletConfig", "systemReserved", '{"cpu": "64"}', False),
        ("kubeletConfig", "readOnlyPort", "0", True),
        (
            "kubeletConfig",
            "authentication",
            '{"x509": {"clientCAFile": "/etc/kubernetes/pki/ca.crt"}}',
            True,
        ),
        (
            "kubeletConfig",
            "authentication",
            '{"x509": {"clientCAFile": "/etc/ssl/company.crt"}}',
            False,
        ),
    ],
)
def test_flags_and_fields(component: str, name: str, value: str, *, is_kept: bool) -> None:
    assert (production.why_left_out(component, name, value) == "") == is_kept


@pytest.mark.parametrize(
    ("document", "kept"),
    [
        ("jwt: [{issuer: {url: 'https://a'}}]\nanonymous: {}", {"jwt": [], "anonymous": {}}),
        ("extenders: [{urlPrefix: 'http://a'}]", {"extenders": []}),
        (
            "resources: [{providers: [{kms: {endpoint: 'unix:///a'}}, {identity: {}}]}]",
            {"resources": [{"providers": [{"identity": {}}]}]},
        ),
        ("resources: [{providers: [{kms: {endpoint: 'unix:///a'}}]}]", None),
        ("clusters: [{cluster: {server: 'https://a'}}]", None),
        ("endpoint: collector:4317", None),
        ("token,user,1,https://a", None),
        ("[{op: replace, path: /spec/containers/0/image, value: a}]", []),
        (
            "[{op: add, path: /a, value: '--etcd-servers=a'}, {op: add, value: --v=2}]",
            [{"op": "add", "value": "--v=2"}],
        ),
        ("containers: [{name: a, image: b}]", {"containers": [{"name": "a"}]}),
        ("users: [{name: a, user: {token: b}}]", {"users": []}),
        ("# see https://kubernetes.io\nrules: [{level: None}]", {"rules": [{"level": "None"}]}),
    ],
)
def test_servers_inside_files(document: str, kept: object) -> None:
    text, _ = production.prune(document, production.points_outside)
    assert (text and yaml.safe_load(text)) == kept


def test_a_webhook_leaves_the_lists_that_switch_it_on(tmp_path: Path) -> None:
    admission = "plugins: [{name: ImagePolicyWebhook, path: images.yaml}]"
    flags = with_flags(
        authorization_mode="Node,Webhook,RBAC",
        enable_admission_plugins="NodeRestriction,ImagePolicyWebhook",
        admission_control_config_file="/etc/kubernetes/pki/admission.yaml",
    )
    spec = read(tmp_path, flags, admission=admission, images="imagePolicy: {kubeConfigFile: /a}")
    assert [*spec.extra_args["apiserver"].values()][1:] == ["Node,RBAC", "NodeRestriction"]
    assert spec.imported.contents == {"/etc/kubernetes/pki/admission.yaml": "plugins: []\n"}


def test_what_cannot_run_here_is_mapped_or_left_out(tmp_path: Path) -> None:
    text = (
        "kubernetesVersion: v1.24.0\netcd: {external: {endpoints: [a]}}\n"
        "networking: {podSubnet: 10.1.0.0/24}"
    )
    spec = read(tmp_path, CLUSTER + text)
    assert (spec.etcd, spec.wanted_kubernetes(), spec.pod_subnet) == (
        "external",
        "1.32",
        "10.244.0.0/16",
    )
    assert len(spec.imported.changes) == 3
    assert read(tmp_path, f"{CLUSTER}kubernetesVersion: v1.34.1").kubernetes == "~1.34.1"


@pytest.mark.parametrize(
    ("subnets", "kept", "named"),
    [
        ("10.1.0.0/21", ["10.1.0.0/21"], ""),
        ("10.1.0.0/24", ["10.244.0.0/16"], "10.1.0.0/24 is no subnet with room"),
        ("10.1.0.0/16,fd00:8::/61", ["10.1.0.0/16", "fd00:8::/61"], ""),
        ("10.1.0.0/16,fd00:8::/64", ["10.1.0.0/16"], "only 10.1.0.0/16 stays"),
    ],
)
def test_subnets_stay_if_they_have_room(
    tmp_path: Path, subnets: str, kept: list[str], named: str
) -> None:
    spec = read(tmp_path, f"{CLUSTER}networking:\n  podSubnet: {subnets}")
    assert list(spec.pod_subnets()) == kept
    assert [named in change for change in spec.imported.changes] == [True] * bool(named)


def test_an_empty_file_does_not_pass_for_the_users_settings(tmp_path: Path) -> None:
    """A shell leaves such a file if kubectl fails."""
    file, messages = tmp_path / "kubeadm-config.yaml", []
    file.write_text("# nothing\n")
    load(file, {}, messages.append)
    assert messages == [f"{file} is empty, so it changes no setting"]
    with pytest.raises(InvalidSpec, match="is empty"):
        settings.read_file(file, {"controlPlanes": 1, "workers": 1})


def test_our_own_file_brings_volumes_and_patches(tmp_path: Path) -> None:
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine" / "etcd0+merge.yaml").write_text("metadata: {labels: {a: b}}")
    (tmp_path / "mine" / "kubeletconfiguration.yaml").write_text(
        "maxPods: 50\ncgroupDriver: systemd"
    )
    text = """
        patches: mine
        extraArgs: {scheduler: {config: /in/profile.yaml, master: "https://as-the-user-wants"}}
        extraVolumes:
          scheduler:
            - {name: profile, hostPath: /srv/profile.yaml, mountPath: /in/profile.yaml}
            - {name: time, hostPath: /etc/localtime, mountPath: /etc/localtime, pathType: File}
    """
    spec = read(tmp_path, textwrap.dedent(text), profile="profiles: []")
    assert spec.imported.files.keys() == {
        "/etc/kubernetes/patches/etcd-user0+merge.yaml",
        "/srv/profile.yaml",
    }
    types = [(volume.name, volume.path_type) for volume in spec.extra_volumes["scheduler"]]
    assert types == [("profile", ""), ("time", "File")]
    assert (spec.extra_args["kubeletConfig"], len(spec.extra_args["scheduler"])) == (
        {"maxPods": "50"},
        2,
    )


def test_a_mount_over_the_patches_is_refused(tmp_path: Path) -> None:
    mount = (
        "nodes: {control-plane: {mounts: [{hostPath: /srv, nodePath: /etc/kubernetes/patches}]}}"
    )
    assert "the key `patches`" in refuse(tmp_path, mount)


@pytest.mark.parametrize(
    "given", [{"kubeletConfig": {"clusterDomain": "a.b"}}, {"kubelet": {"cluster-domain": "a.b"}}]
)
def test_the_kubelets_domain_is_that_of_the_cluster(given: dict[str, Any]) -> None:
    assert (
        render(load(None, {"extraArgs": given}))["ClusterConfiguration"]["networking"]["dnsDomain"]
        == "a.b"
    )


def list_anonymous_paths(spec: ClusterSpec) -> list[str]:
    (text,) = spec.imported.contents.values()
    return [condition["path"] for condition in yaml.safe_load(text)["anonymous"]["conditions"]]


def test_without_anonymous_requests_only_health_stays_open(tmp_path: Path) -> None:
    spec = load(None, {"extraArgs": {"apiserver": {"anonymous-auth": "false"}}})
    assert list(spec.extra_args["apiserver"]) == ["authentication-config"]
    assert list_anonymous_paths(spec) == ["/livez", "/readyz", "/healthz"]
    flags = with_flags(authentication_config="/etc/kubernetes/pki/login.yaml")
    spec = read(
        tmp_path,
        flags,
        login="anonymous: {enabled: true, conditions: [{path: /readyz}, {path: /version}]}",
    )
    assert list_anonymous_paths(spec) == ["/readyz", "/version", "/livez", "/healthz"]
    assert not read(tmp_path, flags, login="anonymous: {enabled: true}").imported.changes


def test_a_joining_node_can_log_in_to_read_cluster_info() -> None:
    config = yaml.safe_load(kubeadm_config.discovery_file("CA", "10.0.0.1", "a.b"))
    ((cluster,), (user,), (context,)) = config["clusters"], config["users"], config["contexts"]
    assert (context["name"], user["user"]) == (config["current-context"], {"token": "a.b"})
    assert context["context"] == {"cluster": cluster["name"], "user": user["name"]}
    assert cluster["name"]


def test_a_flag_that_would_kill_the_api_server_is_refused_if_it_cannot_be_replaced() -> None:
    with pytest.raises(InvalidSpec, match="would kill the API server"):
        load(None, {"extraArgs": {"apiserver": {"anonymous-auth": "false", "oidc-client-id": "a"}}})


def test_a_drill_decides_the_nodes_and_the_file_all_else(tmp_path: Path) -> None:
    tuned = {"controllerManager": {"node-monitor-grace-period": "20s"}}
    drill = scenario(control_planes=3, workers=1, extraArgs=tuned, prefers=["extraArgs"])(
        lambda lab: None
    ).without_preferred_settings()
    drill = drill.within(settings.read_file(HARDENED, drill.needs))
    spec, direct = (
        drill.spec("new"),
        load(HARDENED, {"name": "new", "controlPlanes": 3, "workers": 1}),
    )
    assert spec == direct.model_copy(update={"patches": ""})
    assert spec.imported.contents == direct.imported.contents
    assert drill.misfits(ClusterSpec.from_json(spec.to_json())) == []
    (tmp_path / "own.yaml").write_text("name: prod\nworkers: 9\nproxyMode: nftables")
    assert settings.read_file(tmp_path / "own.yaml", drill.needs) == {"proxyMode": "nftables"}
