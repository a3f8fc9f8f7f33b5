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
from kubedrill.system.errors import TimedOut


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
        assert node.text("systemctl") == "restart kubelet\n"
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
    def test_one_that_does_not_start_keeps_no_flag(self, node: Node, left: base.Node) -> None:
        node.put("bin/crictl", "#!/bin/sh\nexit 1\n")
        with pytest.raises(TimedOut):
            etcd.form_new_cluster(left, patience=0.01)
        assert node.text("kubernetes/manifests/etcd.yaml") == ALONE
