"""An upgrade is judged by the hand edits of the source, also by those that its twin lacks."""

import copy
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from source_cluster import CONTROL_PLANE, RECORDED, SourceCluster

from kubedrill.cluster.config.differences import list_differences
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.kube.client import HOLLOW
from kubedrill.cluster.loading.spec_loader import load
from kubedrill.drill.judge.findings import omissions as weighing
from kubedrill.drill.judge.verdict import Ending, judge
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.results.run import Requirement
from kubedrill.drill.run import settings
from kubedrill.drill.run.caretaker import Caretaker
from kubedrill.drill.run.lab_parts.lab_record import LabRecord
from kubedrill.drill.run.twins import omissions
from kubedrill.production.runbook.checks.settings_check import SettingsCheck

API_SERVER = "kube-apiserver"
OIDC = "--oidc-issuer-url=https://login.example.com"
OIDC_NAME = "kube-apiserver:oidc-issuer-url"
INFLIGHT = "--max-requests-inflight=800"
INFLIGHT_NAME = "kube-apiserver:max-requests-inflight"
OTHER_KINDS = ("added-nodes", "version", "plugin", "load-balancer")
FIRST, SECOND, THIRD = (f"lab-control-plane-{number}" for number in (1, 2, 3))


class Upgrade:
    """The upgrade of a twin whose nodes have no edits, except those that `before` makes."""

    def __init__(
        self, spec: ClusterSpec, before: Callable[[SourceCluster], object] = lambda _: None
    ) -> None:
        self.api = SourceCluster()
        for key in spec.node_keys():
            self.api.add_node(f"lab-{key}")
            for pod in copy.deepcopy(RECORDED["pods"]) if key.startswith("control") else ():
                pod["spec"]["nodeName"] = f"lab-{key}"
                self.api.pods.append(pod)
        before(self.api)
        self.requirements: list[Requirement] = []
        self.notes: list[str] = []
        lab = Mock(api=self.api, note=self.notes.append)
        self.say = lab.say
        lab.record = LabRecord(lab, Mock())
        lab.record.add_requirement = self.requirements.append
        lab.record.add_omissions(omissions.list_all(spec))
        lab.cluster.spec = spec
        self._lab = lab
        lab.read.side_effect = lambda read, within: read()
        self.check = SettingsCheck(lab)

    def judge(self, excuse: str = "") -> tuple[str, list[str]]:
        """Return the verdict, and the names of the omissions that keep it from passing."""
        self.check.require_kept(excuse)
        # The source of these tests is smaller than some of its twins, and has another version.
        about_edits = [item for item in self._lab.record.omissions if item.kind not in OTHER_KINDS]
        rated = weighing.rate(about_edits, self._lab.record.claims)
        self.requirements += weighing.list_requirements(rated, ())
        return judge(Ending(), self.requirements, []).verdict, weighing.list_open(self.requirements)


def list_named(spec: ClusterSpec) -> list[tuple[str, str]]:
    return [
        (item.kind, item.name)
        for item in omissions.list_all(spec)
        if item.name and item.kind not in OTHER_KINDS
    ]


def declare_survival(directory: Path, value: str) -> ClusterSpec:
    file = directory / "twin.yaml"
    file.write_text(file.read_text().replace(value, f"{value}\n    survives: true"))
    return load(directory, {})


def test_a_sound_twin_passes(source: SourceCluster, tmp_path: Path) -> None:
    upgrade = Upgrade(source.twin(tmp_path))
    assert upgrade.judge() == ("passed", [])
    assert upgrade.notes == []
    upgrade.say.assert_not_called()


def test_lacking_edits_are_named_before_the_upgrade(source: SourceCluster, tmp_path: Path) -> None:
    source.add_flag("abc", API_SERVER, OIDC)
    Upgrade(source.twin(tmp_path)).say.assert_called_once_with(
        f"the verdict also rests on hand edits that the twin lacks: {OIDC_NAME}"
    )


def test_an_edit_that_the_twin_cannot_have_fails(source: SourceCluster, tmp_path: Path) -> None:
    source.add_flag("abc", API_SERVER, OIDC)
    spec = source.twin(tmp_path)
    upgrade = Upgrade(spec)
    assert upgrade.judge() == ("failed", [OIDC_NAME])
    assert "survives: true" in upgrade.notes[0]
    assert [item for item in omissions.list_all(spec) if "oidc" in item.text] == [
        Doubt(
            "edit",
            "an upgrade drops your hand edit kube-apiserver --oidc-issuer-url "
            "on all control planes, which the twin lacks",
            OIDC_NAME,
        )
    ]


def test_a_flag_of_which_the_twin_has_only_a_part_fails(
    source: SourceCluster, tmp_path: Path
) -> None:
    command = source.container("a", API_SERVER)["command"]
    command[command.index("--authorization-mode=Node,RBAC")] += ",Webhook"
    assert list_named(source.twin(tmp_path)) == [("edit", "kube-apiserver:authorization-mode")]


def test_variables_and_sidecars_are_edits(source: SourceCluster, tmp_path: Path) -> None:
    with source.config_map("kubeadm-config") as cluster:
        cluster["etcd"]["local"]["extraEnvs"] = [{"name": "CONFIGURED", "value": "1"}]
    names = ("MINE", "CONFIGURED", "HTTPS_PROXY", "GOGC")
    source.container("a", "etcd")["env"] = [{"name": name, "value": "1"} for name in names]
    source.pod("a", API_SERVER)["spec"]["containers"].append({"name": "kms"})
    assert Upgrade(source.twin(tmp_path)).judge() == ("failed", ["etcd:MINE", "kube-apiserver:kms"])


def test_an_edit_of_a_dropped_control_plane_fails(source: SourceCluster, tmp_path: Path) -> None:
    source.add_flag("b", API_SERVER, INFLIGHT)
    messages: list[str] = []
    spec = source.twin(tmp_path, messages.append, controlPlanes=1)
    assert Upgrade(spec).judge() == ("failed", [INFLIGHT_NAME])
    assert f"{INFLIGHT} on control-plane-2: the twin has no such node" in str(messages)


def test_edits_of_workers_that_do_not_fit_fail(source: SourceCluster, tmp_path: Path) -> None:
    for number in range(4):
        source.add_node(f"x{number}", taint=f"t{number}")
    source.add_node("y", taint="last", maxPods=50)
    source.kubelets["x3"]["podPidsLimit"] = 9
    assert list_named(source.twin(tmp_path)) == [("edit", "kubelet:maxPods")]
    fewer = load(tmp_path, {"workers": 1})
    assert Upgrade(fewer).judge() == ("failed", ["kubelet:podPidsLimit", "kubelet:maxPods"])


def test_an_edit_of_the_tenth_control_plane_counts(source: SourceCluster, tmp_path: Path) -> None:
    for name in "defghij":
        source.add_node(name, labels={CONTROL_PLANE: ""})
    source.kubelets["j"]["maxPods"] = 50
    assert ("edit", "kubelet:maxPods") in list_named(source.twin(tmp_path))


def test_an_edit_of_a_removed_node_counts(source: SourceCluster, tmp_path: Path) -> None:
    source.kubelets["w"]["maxPods"] = 50
    spec = source.twin(tmp_path)
    assert list_named(spec) == []
    assert list_named(spec.model_copy(update={"workers": 0})) == [("edit", "kubelet:maxPods")]


def test_an_overridden_edit_counts(source: SourceCluster, tmp_path: Path) -> None:
    source.add_flag("abc", "etcd", "--election-timeout=2500")
    chosen = settings.parse(["extraArgs.etcd.election-timeout=5000"])
    needs = {"controlPlanes": 1, "workers": 1}
    spec = ClusterSpec(**settings.read_file(source.save(tmp_path), needs, chosen=chosen))
    assert Upgrade(spec).judge() == ("failed", ["etcd:election-timeout"])


@pytest.mark.parametrize("is_kept", [False, True])
def test_the_same_edit_on_another_node_decides(
    source: SourceCluster, tmp_path: Path, *, is_kept: bool
) -> None:
    source.add_flag("abc", API_SERVER, INFLIGHT)
    spec = source.twin(tmp_path, controlPlanes=1)
    upgrade = Upgrade(spec, lambda api: api.add_flag([FIRST], API_SERVER, INFLIGHT))
    if not is_kept:
        upgrade.api.container(FIRST, API_SERVER)["command"].pop()
    assert upgrade.judge() == ("passed" if is_kept else "failed", [])
    assert len(upgrade.notes) == (0 if is_kept else 1)
    assert "inflight" not in str(omissions.list_all(spec))


def test_another_value_on_another_node_does_not(source: SourceCluster, tmp_path: Path) -> None:
    source.add_flag("a", API_SERVER, "--max-requests-inflight=500")
    source.add_flag("b", API_SERVER, INFLIGHT)
    assert list_named(source.twin(tmp_path, controlPlanes=1)) == [("edit", INFLIGHT_NAME)]


def test_a_declared_edit_is_only_listed(source: SourceCluster, tmp_path: Path) -> None:
    source.add_flag("a", API_SERVER, OIDC)
    spec = declare_survival(source.save(tmp_path), "value: <left out>")
    assert Upgrade(spec).judge() == ("passed", [])
    (listed,) = (item for item in omissions.list_all(spec) if "oidc" in item.text)
    assert listed.kind == "setting"


def test_a_runbook_need_not_apply_our_patches(source: SourceCluster, tmp_path: Path) -> None:
    source.add_flag("a", API_SERVER, INFLIGHT, "--v=4")
    spec = declare_survival(source.save(tmp_path), "value: '800'")
    upgrade = Upgrade(spec, lambda api: api.add_flag([FIRST], API_SERVER, INFLIGHT, "--v=4"))
    upgrade.check.ignore_own_patches()
    del upgrade.api.container(FIRST, API_SERVER)["command"][-2:]
    upgrade.judge()
    assert [edit.name for edit in upgrade.check.lost["control-plane-1"]] == ["v"]


def test_a_lag_is_no_edit(source: SourceCluster, tmp_path: Path) -> None:
    with source.config_map("kubeadm-config") as cluster:
        flags = {"oidc-client-id": "k8s", "service-account-key-file": "/keys/all.pub"}
        cluster["apiServer"]["extraArgs"] += [{"name": n, "value": v} for n, v in flags.items()]
    assert Upgrade(source.twin(tmp_path, controlPlanes=1)).judge() == ("passed", [])


@pytest.mark.parametrize(
    ("edited", "flag", "control_planes", "given", "given_to", "verdict"),
    [
        ("b", OIDC, 3, OIDC, [SECOND], "passed"),
        ("b", OIDC, 3, OIDC, [FIRST, THIRD], "failed"),
        ("b", INFLIGHT, 1, INFLIGHT, [FIRST], "passed"),
        ("b", INFLIGHT, 1, "--max-requests-inflight=5", [FIRST], "failed"),
    ],
)
def test_a_setting_that_the_runbook_puts_on_the_twin_is_kept(
    source: SourceCluster,
    tmp_path: Path,
    edited: str,
    flag: str,
    control_planes: int,
    given: str,
    given_to: list[str],
    verdict: str,
) -> None:
    source.add_flag(edited, API_SERVER, flag)
    upgrade = Upgrade(source.twin(tmp_path, controlPlanes=control_planes))
    upgrade.api.add_flag(given_to, API_SERVER, given)
    assert upgrade.judge()[0] == verdict
    assert ("on control-plane-2 counts as kept" in str(upgrade.notes)) == (verdict == "passed")


@pytest.mark.parametrize(
    ("edited", "workers", "given_to", "verdict"),
    [
        ("z", 2, ["lab-worker-1", "lab-worker-2"], "passed"),
        ("z", 2, ["lab-worker-1", FIRST], "failed"),
        ("z", 0, [FIRST], "failed"),
        ("b", 2, [FIRST], "passed"),
        ("b", 2, ["lab-worker-1", "lab-worker-2"], "failed"),
    ],
)
def test_all_nodes_of_its_role_stand_for_a_missing_node(
    source: SourceCluster,
    tmp_path: Path,
    edited: str,
    workers: int,
    given_to: list[str],
    verdict: str,
) -> None:
    source.add_node("y", taint="y")
    source.add_node("z", taint="z")
    source.kubelets[edited]["maxPods"] = 50
    upgrade = Upgrade(source.twin(tmp_path, controlPlanes=1, workers=workers))
    for node in given_to:
        upgrade.api.kubelets[node]["maxPods"] = 50
    assert upgrade.judge()[0] == verdict


def test_the_twins_own_value_keeps_nothing(source: SourceCluster, tmp_path: Path) -> None:
    source.add_flag("a", API_SERVER, "--service-account-key-file=/keys/old.pub")
    name = "kube-apiserver:service-account-key-file"
    assert Upgrade(source.twin(tmp_path)).judge() == ("failed", [name])


@pytest.mark.parametrize(
    ("path", "names"),
    [
        ("/configz", ["unread:kubelets"]),
        ("/nodes", ["unread:kubelets"]),
        ("/pods", ["unread:static-pods"]),
        ("/kubeadm-config", ["unread:kubeadm-config"]),
        ("/kubelet-config", ["unread:kubelet-config"]),
        ("/daemonsets", []),
        ("/kube-proxy", []),
        ("/coredns", []),
    ],
)
def test_an_unread_part_counts_if_it_can_hold_edits(
    source: SourceCluster, tmp_path: Path, path: str, names: list[str]
) -> None:
    source.forbidden = [path]
    spec = source.twin(tmp_path)
    assert Upgrade(spec).judge() == ("inconclusive" if names else "passed", names)
    (listed,) = (item for item in omissions.list_all(spec) if item.text.startswith("not read"))
    assert listed.name == (names[0] if names else "")
    counts_for_any_drill = not weighing.explain_exemption(listed, ())
    assert counts_for_any_drill == (bool(names) and path != "/configz")


def test_a_silent_kubelet_and_a_missing_pod_count(source: SourceCluster, tmp_path: Path) -> None:
    del source.kubelets["w"]
    source.pods.remove(source.pod("b", "kube-scheduler"))
    names = ["unread:kubelets", "unread:static-pods"]
    assert Upgrade(source.twin(tmp_path)).judge() == ("inconclusive", names)


@pytest.mark.parametrize(
    ("section", "fields", "remark"),
    [
        ("status", {"conditions": []}, "the kubelet of 1 NotReady node"),
        ("metadata", {"labels": {HOLLOW: ""}}, "left out 1 hollow node"),
        ("metadata", {"labels": {"type": "virtual-kubelet"}}, "left out 1 hollow node"),
        ("metadata", {"annotations": {"kwok.x-k8s.io/node": "fake"}}, "left out 1 hollow node"),
        ("metadata", {"labels": {"kubernetes.io/os": "windows"}}, "do not run Linux"),
    ],
)
def test_a_kubelet_that_nobody_can_read_is_only_listed(
    source: SourceCluster, tmp_path: Path, section: str, fields: dict[str, Any], remark: str
) -> None:
    source.add_node("x")
    source.nodes[-1][section] |= fields
    del source.kubelets["x"]
    spec = source.twin(tmp_path)
    assert Upgrade(spec).judge() == ("passed", [])
    assert [item.kind for item in omissions.list_all(spec) if remark in item.text] == ["setting"]


def test_a_kept_twin_remembers_what_it_lacks(source: SourceCluster, tmp_path: Path) -> None:
    plain = source.twin(tmp_path / "plain").with_version("v1.34.3")
    source.add_flag("a", API_SERVER, OIDC)
    file = source.save(tmp_path / "edited") / "twin.yaml"
    file.write_text(file.read_text().replace("<left out>", "https://planted.example.com"))
    spec = load(file.parent, {}).with_version("v1.34.3")
    kept = ClusterSpec.from_json(spec.to_json())
    assert Upgrade(kept).judge() == ("failed", [OIDC_NAME])
    assert "planted" not in json.dumps(json.loads(spec.to_json())["imported"]["lacking"])
    assert list_differences(spec, kept) == []
    assert OIDC_NAME in str(list_differences(spec, plain))


def test_the_lines_of_an_earlier_release_count() -> None:
    stored = json.loads(ClusterSpec().with_version("v1.34.3").to_json())
    untried = [
        "kube-apiserver --oidc-issuer-url on all control planes",
        "kube-apiserver volume /audit on control-plane-1",
        "etcd without --listen-metrics-urls on control-plane-1",
        'kubelet evictionHard={"memory.available": "1Gi"} on all workers',
    ]
    stored["imported"] = {"like": "production", "untried": untried}
    spec = ClusterSpec.from_json(json.dumps(stored))
    names = [OIDC_NAME, "kube-apiserver:/audit", "etcd:listen-metrics-urls", "kubelet:evictionHard"]
    assert Upgrade(spec).judge() == ("failed", names)
    texts = str(omissions.list_all(spec))
    assert all(line in texts for line in untried[:3])


def test_each_run_lists_the_omissions(source: SourceCluster, tmp_path: Path) -> None:
    source.add_flag("a", API_SERVER, OIDC)
    lab = Mock(record=Mock(omissions=[]))
    lab.cluster.spec = source.twin(tmp_path)
    lab.kubectl_retrying.return_value.stdout = ""
    lab.kubectl.side_effect = InterruptedError  # ends the preparation at its first change
    with pytest.raises(InterruptedError):
        Caretaker(lab.cluster, Mock()).prepare(lab)
    assert [item.name for item in lab.record.omissions if item.kind == "edit"] == [OIDC_NAME]
    assert [item.kind for item in lab.record.omissions if "load balancer" in item.text] == [
        "setting"
    ]
    lab.record.add_requirement.assert_not_called()


def test_a_data_directory_that_is_pointed_back_is_lost() -> None:
    def move_data(api: SourceCluster, path: str = "/var/lib/etcd-from-backup") -> None:
        api.pod(FIRST, "etcd")["spec"]["volumes"][1]["hostPath"]["path"] = path

    upgrade = Upgrade(ClusterSpec(), move_data)
    move_data(upgrade.api, "/var/lib/etcd")
    assert upgrade.judge() == ("failed", [])
    assert upgrade.requirements[0].measured == "lost: etcd volume /var/lib/etcd on control-plane-1"
    assert upgrade.notes == []


@pytest.mark.parametrize("is_lost", [False, True])
def test_an_excuse_leaves_a_loss_undecided_and_what_was_kept_met(*, is_lost: bool) -> None:
    upgrade = Upgrade(ClusterSpec(), lambda api: api.add_flag([FIRST], API_SERVER, INFLIGHT))
    if is_lost:
        upgrade.api.container(FIRST, API_SERVER)["command"].pop()
    verdict, _ = upgrade.judge("the runbook broke off")
    (kept,) = upgrade.requirements
    assert verdict == ("inconclusive" if is_lost else "passed")
    assert kept.excuse == ("the runbook broke off" if is_lost else "")
    assert kept.proven is False


def test_a_pass_says_how_many_settings_were_compared() -> None:
    plain = Upgrade(ClusterSpec())
    plain.judge()
    count = plain.requirements[0].found["compared"]
    edited = Upgrade(ClusterSpec(), lambda api: api.add_flag([FIRST], API_SERVER, INFLIGHT))
    assert edited.check.lost == {}
    edited.judge()
    assert edited.requirements[0].measured == f"all {count + 1} are as before"


def test_a_declared_edit_of_a_removed_node_needs_no_patch(
    source: SourceCluster, tmp_path: Path
) -> None:
    source.kubelets["w"]["maxPods"] = 50
    spec = declare_survival(source.save(tmp_path), "value: 50")
    upgrade = Upgrade(spec.model_copy(update={"workers": 0}))
    upgrade.check.ignore_own_patches()
    assert upgrade.judge() == ("passed", [])


def test_what_kubeadm_and_our_patches_change_is_no_loss() -> None:
    def patch(api: SourceCluster) -> None:
        api.add_flag([FIRST], "etcd", "--initial-cluster-state=existing")
        api.add_flag([FIRST], API_SERVER, "--advertise-address=fd00::3")

    upgrade = Upgrade(ClusterSpec(), patch)
    etcd = upgrade.api.container(FIRST, "etcd")
    dropped = ("--experimental", "--initial-cluster")
    etcd["command"] = [word for word in etcd["command"] if not word.startswith(dropped)]
    etcd["command"] += ["--feature-gates=InitialCorruptCheck=true", "--initial-cluster=a=b"]
    etcd |= {"image": "etcd:3.6.5", "livenessProbe": {"periodSeconds": 1}}
    upgrade.api.container(FIRST, API_SERVER)["command"].pop()
    del upgrade.api.container(FIRST, "kube-controller-manager")["volumeMounts"][:3]
    assert upgrade.judge() == ("passed", [])
