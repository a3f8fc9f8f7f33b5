"""An undo takes back our change, and only that.

Its scripts run for real, in a directory that stands for the node.
"""

import json
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest
import yaml
from etcd_node import ALONE, Node, peers
from kubeadm_manifests import TEXTS

from kubedrill import api
from kubedrill.cluster.kube.components.static_manifest import Manifest, SettingsClash
from kubedrill.drill.faults.control_plane import config, selfhosting
from kubedrill.drill.faults.control_plane.api_server import ApiServerFlags
from kubedrill.drill.faults.errors import FaultRefused
from kubedrill.drill.faults.model import Action, Command, Fault, Plan
from kubedrill.drill.faults.undo import older_entries
from kubedrill.drill.faults.undo.steps import KeepEdits, KeepObjects, RunsAsWritten
from kubedrill.learn.course.practice import HiddenFault

pytestmark = pytest.mark.thorough

API, MARK = "kube-apiserver", "0badcafe"
FILE = f"kubernetes/manifests/{API}.yaml"
PATH = f"/etc/{FILE}"
KEPT = f"kubernetes/kubedrill-kept/{API}.yaml.{MARK}"
USERS = TEXTS[API].replace(
    f"    - {API}\n", f'    - {API}\n    - "--oidc-groups-prefix=office:"  # SSO\n'
)
AUDIT = ApiServerFlags(
    ("a",), "watches", ("--audit-log-path=/x", "--feature-gates=A=true"), "policy", "audit-"
)
CHANGES = {
    "flags": AUDIT,
    "kubeadm": api.Reconfigure(
        "a", API, TEXTS[API].replace("--secure-port=6443", "--secure-port=6443\n    - --v=9")
    ),
    "sed": api.ChangeFile("a", PATH, sed="s/secure-port=6443/secure-port=1/"),
    "selfhosting": api.SelfHosted(("a",)),
}
each_change = pytest.mark.parametrize("fault", CHANGES.values(), ids=CHANGES)


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Node:
    node = Node(tmp_path)
    for component, text in {**TEXTS, API: USERS}.items():
        node.put(f"kubernetes/manifests/{component}.yaml", text)
    node.put("kubernetes/kubelet.conf", "server: https://10.0.0.2:6443\n")
    node.put("bin/kubeadm", f'#!/bin/sh\ncat "$6" >{tmp_path}/{FILE}\n').chmod(0o755)
    # Only the files are of interest here, not whether the components serve.
    monkeypatch.setattr(selfhosting, "_STATIC_PODS_SERVE", "true")
    restore = (
        f"{api.selfhosting_manifests.replace_static(list(TEXTS), 'yaml')}\n"
        f"rm -rf {selfhosting.HOME}"
    )
    monkeypatch.setattr(
        selfhosting,
        "_RESTORE_ORIGINALS",
        f"[ -d {selfhosting.HOME}/as-found ] || exit 0\n{restore}",
    )
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return node


def plan_of(node: Node, fault: Fault) -> Plan:
    (plan,) = fault.plans(node, MARK)
    return plan


def on_files(actions: Sequence[Action]) -> list[Action]:
    return [
        step
        for step in actions
        if not isinstance(step, RunsAsWritten) and not step.node.startswith("@")
    ]


def inject(node: Node, fault: Fault) -> Callable[[], None]:
    """Inject a fault, and return its undo.

    That runs twice, as after a `heal` that was interrupted.
    """
    plan = plan_of(node, fault)
    assert not any(node.do(*plan.inject))
    if isinstance(fault, api.SelfHosted):  # the drill does this
        node.run(["sh", "-c", api.selfhosting_manifests.replace_static(list(TEXTS), "shared")])

    def undo() -> None:
        steps = on_files(plan.undo)
        assert not any(node.do(*(step for step in steps for _ in range(2)), *steps))

    return undo


def files_of(node: Node) -> dict[str, str]:
    files = [*(node.root / "kubernetes").rglob("*"), *node.root.glob("backups/*")]
    return {str(file.relative_to(node.root)): file.read_text() for file in files if file.is_file()}


@each_change
def test_without_edits_every_byte_is_as_before(node: Node, fault: Fault) -> None:
    before = files_of(node)
    undo = inject(node, fault)
    assert node.text(FILE) != USERS
    undo()
    assert (files_of(node), node.notes) == (before, [])


@each_change
def test_whatever_part_of_the_change_was_done(node: Node, fault: Fault) -> None:
    plan = plan_of(node, fault)
    for done in range(len(plan.inject)):
        node.do(*plan.inject[:done], *on_files(plan.undo))
        assert node.text(FILE) == USERS


@each_change
def test_a_flag_that_was_added_by_hand_stays(node: Node, fault: Fault) -> None:
    undo = inject(node, fault)
    node.put(
        FILE,
        node.text(FILE).replace(f"    - {API}\n", f"    - {API}\n    - --event-ttl=3h  # mine\n"),
    )
    undo()
    assert sorted(Manifest(API, node.text(FILE)).words) == sorted(
        [*Manifest(API, USERS).words, "--event-ttl=3h"]
    )
    assert "# mine" in node.text(FILE)
    assert (
        yaml.safe_load(node.text(FILE))["spec"]["volumes"]
        == yaml.safe_load(USERS)["spec"]["volumes"]
    )
    assert node.notes == []


@each_change
def test_a_version_that_cannot_stay_is_kept_outside_the_manifests(node: Node, fault: Fault) -> None:
    undo = inject(node, fault)
    edited = node.put(FILE, f"{node.text(FILE)}half: [\n").read_text()
    undo()
    assert (node.text(FILE), node.text(KEPT)) == (USERS, edited)
    assert (
        node.notes[0]
        == f"{PATH} on {node.name} is as before; your edited version is in /etc/{KEPT}"
    )
    assert len(list((node.root / KEPT).parent.iterdir())) == 1


@pytest.mark.parametrize(
    "fault", [api.RemoveStaticPod("a", API), api.ChangeFile("a", PATH, gone=True)]
)
def test_a_removed_manifest_that_was_written_again_stays(node: Node, fault: Fault) -> None:
    undo = inject(node, fault)
    node.put(FILE, TEXTS[API])
    undo()
    assert (node.text(FILE), node.text(KEPT)) == (TEXTS[API], USERS)
    assert f"the old one is in /etc/{KEPT}" in node.notes[0]


def test_a_file_of_the_fault_that_was_edited_is_kept(node: Node) -> None:
    undo = inject(node, api.ChangeFile("a", "/etc/kubernetes/new", text="ours\n"))
    node.put("kubernetes/new", "ours\nmine\n")
    undo()
    assert (node.text("kubernetes/new"), node.text(f"kubernetes/kubedrill-kept/new.{MARK}")) == (
        "-",
        "ours\nmine\n",
    )


def test_a_lab_undoes_a_wrong_fix_too_and_keeps_it(node: Node) -> None:
    undo = inject(node, HiddenFault(CHANGES["sed"], "api-refuses"))
    edited = node.put(FILE, node.text(FILE).replace("secure-port=1", "secure-port=2")).read_text()
    undo()
    assert (node.text(FILE), node.text(KEPT)) == (USERS, edited)


def test_the_way_back_from_selfhosting_takes_a_checkpoint_for_no_edit(node: Node) -> None:
    before = files_of(node)
    undo = inject(node, CHANGES["selfhosting"])
    (node.root / "kubernetes/manifests/kube-scheduler.yaml").unlink()
    node.put(FILE, '{"metadata": {"annotations": {"kubedrill.local/checkpoint": "x"}}}')
    undo()
    assert (files_of(node), node.notes) == (before, [])


def test_a_manifest_that_changes_before_the_injection_is_not_overwritten(node: Node) -> None:
    plan = plan_of(node, AUDIT)
    node.put(FILE, TEXTS[API])
    assert any(node.do(*plan.inject))
    node.do(*on_files(plan.undo))
    assert node.text(FILE) == TEXTS[API]


@pytest.mark.parametrize(
    ("fault", "flag", "is_clash"),
    [
        (AUDIT, "- --audit-log-path=-", True),
        (AUDIT, "- --audit-webhook-config-file=/hook", True),
        (AUDIT, "- --feature-gates=B=true,A=false", True),
        (AUDIT, "- --feature-gates=B=false", False),
        (AUDIT, "# - --audit-log-path=-", False),
        (CHANGES["selfhosting"], "- --permit-port-sharing", True),
        (CHANGES["selfhosting"], "- --bind-address=10.0.0.2", True),
    ],
)
def test_a_clash_names_the_flag_and_offers_a_new_cluster(
    node: Node, fault: Fault, flag: str, is_clash: bool
) -> None:
    node.put(FILE, USERS.replace(f"    - {API}\n", f"    - {API}\n    {flag}\n"))
    if not is_clash:
        api.require_no_clash(node, fault)
        return
    with pytest.raises(FaultRefused, match=rf"(?s){flag[2:].partition('=')[0]}.*--fresh"):
        api.require_no_clash(node, fault)


def test_control_planes_that_differ_cannot_share_a_daemon_set() -> None:
    manifests = [Manifest(API, TEXTS[API], "one"), Manifest(API, USERS, "two")]
    with pytest.raises(
        SettingsClash, match="on two has --oidc-groups-prefix=office: and one has not"
    ):
        api.selfhosting_manifests.require_movable(manifests)


def test_a_flag_that_kubeadm_would_drop_is_named(node: Node) -> None:
    node.put("kubeadm.yaml", TEXTS[API])
    node.put("bin/unshare", f"#!/bin/sh\ncat {node.root}/kubeadm.yaml\n").chmod(0o755)
    with pytest.raises(
        SettingsClash, match="has --oidc-groups-prefix=office:, which kubeadm would drop"
    ):
        config.require_no_edits(node, API, "")
    node.put(FILE, json.dumps(yaml.safe_load(TEXTS[API])))
    config.require_no_edits(node, API, "")


class TestMovedEtcd:
    """As after a restore by hand: the manifest names another directory,
    and the old one is the way back.
    """

    @pytest.fixture(autouse=True)
    def _moved(self, node: Node) -> None:
        node.put(
            "kubernetes/manifests/etcd.yaml",
            ALONE.replace("path: /var/lib/etcd", "path: /var/lib/etcd-new"),
        )
        (node.root / "etcd-new/member").mkdir(parents=True)
        node.put("etcd-new/member/db", "in use")
        node.put("peers-172.28.0.13", peers())

    def test_only_the_data_in_use_is_deleted(self, node: Node) -> None:
        plan = plan_of(node, api.LoseMember("a"))
        assert node.do(*plan.inject, *plan.undo) == [0] * 5
        assert (node.text("etcd/member/db"), node.text("etcd-new/member/db")) == ("old", "-")
        assert "--initial-cluster" in node.notes[0]

    def test_a_restore_replaces_the_data_in_use(self, node: Node) -> None:
        own = node.put(
            "bin/etcdutl", f'#!/bin/sh\nexec {node.root}/bin/crictl exec the-node etcdutl "$@"\n'
        )
        own.chmod(0o755)
        plan = plan_of(node, api.RestoreSnapshot("a", ()))
        assert node.do(*plan.inject, *plan.undo) == [0, 0]
        assert (node.text("etcd/member/db"), node.text("etcd-new/member/db")) == (
            "old",
            "restored\n",
        )
        assert f"restore {node.root}/etcd-new/kubedrill-snapshot.db " in node.text("crictl.log")
        assert "--bump-revision 1000000000" in node.text("crictl.log")


class TestObjects:
    COREFILE = ".:53 {\n    errors\n    health\n    cache 30\n}\n"
    BROKEN = COREFILE.replace("errors", "terrors")

    def kubectl(self, node: Node, answer: str) -> None:
        node.put("answer", answer)
        script = (
            f'case "$*" in *get*) cat {node.root}/answer;; '
            f'*) printf "%s\\n" "$@" >{node.root}/changed;; esac'
        )
        node.put("bin/kubectl", f"#!/bin/sh\n{script}\n").chmod(0o755)

    @pytest.mark.parametrize(
        ("current", "expected", "is_kept"),
        [
            (BROKEN, COREFILE, False),
            (BROKEN.replace("30", "60"), COREFILE.replace("30", "60"), False),
            (BROKEN.replace("terrors", "log"), COREFILE, True),
        ],
    )
    def test_a_config_map(self, node: Node, current: str, expected: str, is_kept: bool) -> None:
        self.kubectl(node, json.dumps({"data": {"Corefile": current}}))
        plan = plan_of(
            node,
            api.ChangeConfigMap("kube-system", "coredns", "Corefile", self.COREFILE, self.BROKEN),
        )
        assert node.do(*plan.undo) == [0]
        assert json.loads(node.text("changed").partition("--patch=")[2]) == {
            "data": {"Corefile": expected}
        }
        assert [Path(note.rpartition(" ")[2]).read_text() for note in node.notes] == [
            current
        ] * is_kept

    @pytest.mark.parametrize(("now", "is_scaled"), [("0", True), ("5", False)])
    def test_a_number_of_pods(self, node: Node, now: str, is_scaled: bool) -> None:
        self.kubectl(node, now)
        plan = plan_of(node, api.Scale("kube-system", "coredns", 2, 0))
        assert node.do(*plan.undo, plan.healed[0]) == [0, int(is_scaled)]
        assert ("--replicas=2" in node.text("changed")) is is_scaled

    def test_a_whole_object(self, node: Node) -> None:
        held = node.put("object", "data:\n  a: right\n  b: old\n")
        script = (
            f'case "$*" in *get*) cat {held};; *replace*) new=$(cat); echo "$new" >{held};; esac'
        )
        node.put("bin/kubectl", f"#!/bin/sh\n{script}\n").chmod(0o755)
        undo = inject(node, api.ChangeObject("a", "default", "configmap/x", "s/right/wrong/"))
        held.write_text(held.read_text().replace("old", "mine"))
        undo()
        assert yaml.safe_load(held.read_text()) == {"data": {"a": "right", "b": "mine"}}

    @pytest.mark.parametrize("value", ["old", "mine"])
    def test_an_add_on(self, node: Node, value: str) -> None:
        before = {"kind": "ConfigMap", "metadata": {"name": "coredns"}, "data": {"a": "old"}}
        labelled = {
            **before,
            "metadata": {"name": "coredns", "labels": {"ours": "x"}},
            "data": {"a": value},
        }
        self.kubectl(node, json.dumps({"items": [labelled]}))
        node.do(KeepObjects("a", yaml.safe_dump(before)))
        kept = [yaml.safe_load(Path(note.rpartition(" ")[2]).read_text()) for note in node.notes]
        assert kept == [labelled] * (value == "mine")


def test_an_older_entry_gets_a_check_that_can_hold_and_keeps_the_edited_file(node: Node) -> None:
    saved = "/etc/kubernetes/kubedrill-watches/kube-apiserver.yaml"
    back = f"if test -e {saved}; then old=$(crictl ps --quiet); mv {saved} {PATH}; true; fi"
    by_lines = f"wanted=$(sed -n 's/^    - \\(--.*\\)$/\\1/p' {PATH} | sort); exit 1"
    undo = older_entries.update_undo(
        node, [Command.shell("a", back), Command.shell("a", by_lines)], MARK
    )
    assert [type(action) for action in undo] == [KeepEdits, Command, RunsAsWritten]
    (node.root / "kubernetes/kubedrill-watches").mkdir()
    node.put(saved.removeprefix("/etc/"), TEXTS[API])
    assert node.do(*undo[:2]) == [0, 0]
    assert (node.text(FILE), node.text(KEPT)) == (TEXTS[API], USERS)
    current = plan_of(node, AUDIT).undo
    assert older_entries.update_undo(node, current, MARK) == list(current)
