"""etcd's members, changed on a control plane: one that is forgotten,
and the last one of a majority that is gone.
"""

from pathlib import Path
from typing import cast

import pytest
from etcd_node import ALONE, Node
from lab_world import Clock

from kubedrill.cluster.kube.components import etcd
from kubedrill.cluster.nodes import base
from kubedrill.system.errors import KubedrillError, TimedOut

MANIFEST = "kubernetes/manifests/etcd.yaml"
UNTOUCHED = {"etcd/member/db": "old", MANIFEST: ALONE}


def list_files(node: Node) -> dict[str, str]:
    """Return the text of each file in etcd's and Kubernetes' directories."""
    files = [*node.root.glob("etcd/**/*"), *node.root.glob("kubernetes/**/*")]
    return {str(file.relative_to(node.root)): file.read_text() for file in files if file.is_file()}


def ruin_forced_start(node: Node, then: str = "") -> None:
    """Let etcd damage its data when it starts with the flag, and never become healthy."""
    damage = f"echo damaged >{node.root}/etcd/member/db; {then}"
    node.put(
        "bin/systemctl",
        f'#!/bin/sh\necho "$@" >>{node.root}/systemctl\n'
        f'if [ "$1" = start ] && grep -q force-new {node.root}/{MANIFEST}; then {damage}\nfi\n',
    )
    node.put("bin/crictl", '#!/bin/sh\n[ "$1" = ps ]\n')


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(tmp_path)


class TestForget:
    """A member that has no node any more, or soon will not have."""

    MEMBERS = (
        "a1, started, x, https://172.28.0.11:2380, https://172.28.0.11:2379, false\n"
        "d4, unstarted, , https://172.28.0.13:2380, , false\n"
    )

    @pytest.fixture
    def leader(self, node: Node) -> base.Node:
        return cast(base.Node, node)

    def test_it_is_removed_by_its_address(self, node: Node, leader: base.Node) -> None:
        node.put("members", self.MEMBERS)
        etcd.forget_member(leader, "172.28.0.13")
        assert node.text("changes") == "d4 removed\n"

    def test_one_that_there_is_not_is_no_error(self, node: Node, leader: base.Node) -> None:
        node.put("members", self.MEMBERS)
        etcd.forget_member(leader, "172.28.0.1")
        assert node.text("changes") == "-"

    def test_an_etcd_that_does_not_tell_its_members_is(self, node: Node, leader: base.Node) -> None:
        """Its node would go all the same, and with it half of the votes."""
        (node.root / "members").unlink()
        with pytest.raises(TimedOut):
            etcd.forget_member(leader, "172.28.0.13", Clock())


class TestNewCluster:
    """The last member of a majority that is gone for good."""

    @pytest.fixture
    def left(self, node: Node) -> base.Node:
        (node.root / "healthy").unlink()
        return cast(base.Node, node)

    def test_the_flag_is_there_for_one_start(self, node: Node, left: base.Node) -> None:
        with pytest.raises(TimedOut):
            etcd.wait_until_serving(left, 0.1)
        etcd.form_new_cluster(left)
        assert node.text("healthy") == "forced\n"
        assert node.text("systemctl").endswith("start kubelet\n")
        assert list_files(node) == UNTOUCHED
        assert node.text("kubernetes/manifests/etcd.yaml") == ALONE
        assert node.text("etcd/member/db") == "old"

    def test_a_flag_that_was_left_goes(self, node: Node, left: base.Node) -> None:
        """After a power cut between the two changes of the manifest."""
        forced = ALONE.replace("    - --name", "    - --force-new-cluster\n    - --name")
        node.put("kubernetes/manifests/etcd.yaml", forced)
        with pytest.raises(TimedOut, match="started with --force-new-cluster"):
            etcd.wait_until_serving(left, 0.1)
        etcd.form_new_cluster(left)
        assert node.text("kubernetes/manifests/etcd.yaml") == ALONE

    def test_the_process_that_had_it_is_waited_for(self, node: Node, left: base.Node) -> None:
        node.put("healthy", "of the process that is about to end")
        node.put("bin/pgrep", "#!/bin/sh\necho 77 etcd --force-new-cluster\n")
        with pytest.raises(TimedOut, match="started with --force-new-cluster"):
            etcd.wait_until_serving(left, 0.1)

    @pytest.mark.thorough
    def test_a_failed_start_restores_the_data(self, node: Node, left: base.Node) -> None:
        ruin_forced_start(node)
        with pytest.raises(KubedrillError, match="its data is restored"):
            etcd.form_new_cluster(left, patience=0.01)
        assert list_files(node) == UNTOUCHED
        assert node.text("systemctl").endswith("start kubelet\n")

    @pytest.mark.parametrize("signal", ["INT", "TERM"])
    def test_a_signal_restores_the_data(self, node: Node, left: base.Node, signal: str) -> None:
        ruin_forced_start(node, then=f"kill -{signal} $PPID")
        with pytest.raises(KubedrillError, match="its data is restored"):
            etcd.form_new_cluster(left, patience=0.01)
        assert list_files(node) == UNTOUCHED

    def test_a_second_try_keeps_the_first_copy(self, node: Node, left: base.Node) -> None:
        ruin_forced_start(node, then="kill -KILL $PPID")
        for _ in range(2):
            with pytest.raises(KubedrillError, match=r"member\.before-force"):
                etcd.form_new_cluster(left)
            assert node.text("etcd/member/db") == "damaged\n"
        ruin_forced_start(node, then="exit 1")
        with pytest.raises(KubedrillError, match="its data is restored"):
            etcd.form_new_cluster(left)
        assert list_files(node) == UNTOUCHED

    def test_an_interrupted_restore_is_finished(self, node: Node, left: base.Node) -> None:
        (node.root / MANIFEST).rename(node.root / "kubernetes/kubedrill-etcd.aside")
        (node.root / "etcd/member").rename(node.root / "etcd/member.before-force")
        etcd.form_new_cluster(left)
        assert list_files(node) == UNTOUCHED

    def test_without_a_copy_nothing_is_forced(self, node: Node, left: base.Node) -> None:
        full_disk = '[ "$1" = -a ] || exec /bin/cp "$@"; /bin/cp "$@"; echo No space >&2; exit 1'
        node.put("bin/cp", f"#!/bin/sh\n{full_disk}\n").chmod(0o755)
        with pytest.raises(KubedrillError, match=r"(?s)could not be copied.*No space"):
            etcd.form_new_cluster(left)
        assert node.text("healthy") == "-"
        assert list_files(node) == UNTOUCHED
