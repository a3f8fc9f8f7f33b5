"""Faults of etcd's data: their scripts are run for real, in a folder that stands for the node."""

import json
from pathlib import Path

import pytest
from etcd_node import ALONE, JOINS, ONE, THREE, TWO, Node, listed, peers
from fake_provider import FakeProvider
from faulty_world import read_back

from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.faults.control_plane.etcd import (
    EtcdSnapshot,
    LoseMember,
    LoseQuorum,
    rejoin,
    renewed,
    restore,
)
from kubedrill.drill.faults.model import ANY_MEMBER, Fault, Plan, parse_actions
from kubedrill.system.paths import repository

pytestmark = pytest.mark.thorough

DATA = repository() / "tests" / "data"

QUORUM = LoseQuorum(ONE, (TWO, THREE))


@pytest.fixture(scope="module")
def cluster() -> Cluster:
    return FakeProvider().lab(planes=3)


def plan(cluster: Cluster, fault: Fault) -> Plan:
    (only,) = fault.plans(cluster, "0badcafe")
    return only


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(tmp_path)


@pytest.mark.parametrize("fault", [EtcdSnapshot(ONE), LoseMember(THREE), QUORUM])
def test_a_plan_can_be_written_to_disk_and_says_when_it_is_healed(
    cluster: Cluster, fault: Fault
) -> None:
    made = plan(cluster, fault)
    assert made.before
    assert made.undo
    assert made.healed
    for action in (*made.inject, *made.undo, *made.healed, *made.before):
        assert read_back(action) == action


class TestRejoin:
    def test_a_member_that_was_never_touched_is_left_alone(
        self, node: Node, cluster: Cluster
    ) -> None:
        node.put("answers-172.28.0.13")
        assert node.do(*rejoin(cluster, THREE)) == [0, 0, 0, 0]
        assert (node.text("etcd/member/db"), node.text("changes")) == ("old", "-")
        assert node.text("kubernetes/manifests/etcd.yaml") == ALONE

    def test_one_that_is_slow_for_a_moment_is_left_alone_too(
        self, node: Node, cluster: Cluster
    ) -> None:
        node.put("answers-172.28.0.13")
        (node.root / "healthy").unlink()
        first, replace, back, healthy = rejoin(cluster, THREE)
        assert node.do(first, replace, back) == [0, 0, 0]
        assert node.do(healthy) != [0], "the undo waits until it is well again"
        assert (node.text("etcd/member/db"), node.text("changes")) == ("old", "-")

    def test_one_whose_data_is_destroyed_is_replaced(self, node: Node, cluster: Cluster) -> None:
        (inject,) = plan(cluster, LoseMember(THREE)).inject
        assert node.do(inject) == [0]
        assert node.text("etcd/member/db") == node.text("kubernetes/manifests/etcd.yaml") == "-"
        assert node.do(*rejoin(cluster, THREE)) == [0, 0, 0, 0]
        assert (
            node.text("changes")
            == f"a3 removed\nadded {THREE} --peer-urls=https://172.28.0.13:2380\n"
        )
        assert node.text("kubernetes/manifests/etcd.yaml") == JOINS
        assert not (node.root / "kubernetes" / "kubedrill-removed").exists()

    def test_a_manifest_with_an_older_list_gets_the_new_one(
        self, node: Node, cluster: Cluster
    ) -> None:
        node.put(
            "kubernetes/manifests/etcd.yaml", JOINS.replace("77=https://172.28.0.12:2380,", "")
        )
        node.do(*plan(cluster, LoseMember(THREE)).inject)
        assert node.do(*rejoin(cluster, THREE)) == [0, 0, 0, 0]
        assert node.text("kubernetes/manifests/etcd.yaml") == JOINS

    def test_no_member_starts_with_a_list_that_is_out_of_date(
        self, node: Node, cluster: Cluster
    ) -> None:
        """A peer that lags behind still has the member that was removed:
        with its ID the new one would end for good.
        """
        node.do(*plan(cluster, LoseMember(THREE)).inject)
        node.put("peers-172.28.0.12", peers(replaced=False))
        back = rejoin(cluster, THREE)[2]
        assert node.do(back) == [1]
        assert node.text("kubernetes/manifests/etcd.yaml") == "-"
        node.put("peers-172.28.0.11", peers())
        assert node.do(back) == [0]
        assert node.text("kubernetes/manifests/etcd.yaml") == JOINS

    @pytest.mark.parametrize(
        ("own", "known"),
        [
            pytest.param(listed(3), listed(1, 2), id="a second cluster"),
            pytest.param(
                listed(3),
                listed(1, 2, 3),
                id="a second cluster, and the first remembers the member",
            ),
            pytest.param(listed(1, 2), listed(1, 2), id="not started"),
        ],
    )
    def test_a_member_is_healed_once_others_know_it(
        self, node: Node, cluster: Cluster, own: str, known: str
    ) -> None:
        (belongs, _) = plan(cluster, LoseMember(THREE)).healed
        assert node.do(belongs) == [0]
        node.put("members", own)
        node.put("known", known)
        assert node.do(belongs, rejoin(cluster, THREE)[3]) == [1, 1]

    @pytest.mark.parametrize(
        ("runs", "manifest", "begins"),
        [(True, True, "-"), (False, True, "restart kubelet\n"), (False, False, "-")],
    )
    def test_its_api_server_need_not_wait(
        self, node: Node, cluster: Cluster, runs: bool, manifest: bool, begins: str
    ) -> None:
        """The kubelet starts one that ended often up to 5 minutes later;
        a host for etcd alone has none.
        """
        if manifest:
            node.put("kubernetes/manifests/kube-apiserver.yaml")
        if runs:
            node.put("api-server")
        assert node.do(rejoin(cluster, THREE)[3]) == [0]
        assert node.text("systemctl") == begins

    def test_an_undo_that_was_cut_off_begins_again_with_no_data(
        self, node: Node, cluster: Cluster
    ) -> None:
        node.do(*plan(cluster, LoseMember(THREE)).inject)
        first, replace, back, healthy = rejoin(cluster, THREE)
        node.do(first, replace, back)
        # It started, as a member that the next run removes: what it has written must go.
        (node.root / "etcd" / "member").mkdir()
        node.put("etcd/member/db", "of a member that is to be removed")
        (node.root / "runs").unlink()
        (node.root / "healthy").unlink()
        assert node.do(healthy) != [0]
        assert node.do(first) == [0]
        assert node.text("etcd/member/db") == "-"
        node.put("healthy")
        node.put("runs")
        assert node.do(replace, back, healthy) == [0, 0, 0]
        assert node.text("kubernetes/manifests/etcd.yaml") == JOINS

    def test_one_that_was_added_and_never_started_is_started(
        self, node: Node, cluster: Cluster
    ) -> None:
        """It has a vote: beside one other there is no majority until it starts,
        and nothing can be changed before.
        """
        node.do(*plan(cluster, LoseMember(THREE)).inject)
        node.put("members", listed(1) + "d4, unstarted, , https://172.28.0.13:2380, , false\n")
        (node.root / "healthy").unlink()
        first, replace, back, healthy = rejoin(cluster, THREE)
        assert node.do(first, replace, back) == [0, 0, 0]
        assert node.text("changes") == "-"
        assert node.text("kubernetes/manifests/etcd.yaml") == JOINS
        node.put("healthy")
        node.put("members", listed(1, 2, 3))
        assert node.do(healthy) == [0]

    def test_without_a_majority_nothing_is_removed(self, node: Node, cluster: Cluster) -> None:
        node.do(*plan(cluster, LoseMember(THREE)).inject)
        (node.root / "healthy").unlink()
        _, replace, *_ = rejoin(cluster, THREE)
        assert replace.node == ANY_MEMBER
        assert node.do(replace) != [0]
        assert node.text("changes") == "-"


@pytest.mark.parametrize(
    ("members", "healthy", "status"), [(3, 3, 0), (3, 2, 1), (2, 2, 1), (1, 1, 1), (5, 4, 0)]
)
def test_a_member_without_which_there_is_no_majority_cannot_be_lost(
    node: Node, cluster: Cluster, members: int, healthy: int, status: int
) -> None:
    """Nothing could be put in its place, and the data of the cluster would be gone."""
    node.put("members", listed(*range(1, members + 1)))
    node.put("healthy", "https://172.28.0.1:2379 is healthy: ...\n" * healthy)
    assert node.do(plan(cluster, LoseMember(THREE)).before[-1]) == [status]


class TestOldJournal:
    """An undo that an older version wrote, which put kubeadm's manifest back as it was."""

    UNDO = json.loads((DATA / "golden" / "undo-of-a-lost-member.json").read_text())

    def test_the_member_joins_the_others_all_the_same(self, node: Node, cluster: Cluster) -> None:
        undo = parse_actions(self.UNDO)
        assert undo != rejoin(cluster, THREE)
        assert renewed(cluster, undo) == rejoin(cluster, THREE)
        node.do(*plan(cluster, LoseMember(THREE)).inject)
        assert node.do(*renewed(cluster, undo)) == [0, 0, 0, 0]
        assert node.text("kubernetes/manifests/etcd.yaml") == JOINS

    def test_all_else_stays(self, cluster: Cluster) -> None:
        undo = plan(cluster, QUORUM).undo
        assert renewed(cluster, undo) == undo
        gone = Cluster(cluster.spec, cluster.nodes[:2], 1)
        assert renewed(gone, parse_actions(self.UNDO)) == parse_actions(self.UNDO)


class TestRestore:
    @pytest.fixture
    def lost(self, node: Node, cluster: Cluster) -> Node:
        """The survivor of a quorum that is lost."""
        assert node.do(plan(cluster, QUORUM).inject[0]) == [0]
        (node.root / "healthy").unlink()
        return node

    def test_heal_restores_with_a_higher_revision(self, cluster: Cluster) -> None:
        assert restore(cluster, ONE, (TWO, THREE), bump=True)[0] in plan(cluster, QUORUM).undo

    def test_it_becomes_a_cluster_of_its_own(self, lost: Node, cluster: Cluster) -> None:
        command = restore(cluster, ONE, (TWO, THREE))[0]
        assert lost.do(command) == [0]
        assert lost.text("etcd/member/db") == "restored\n"
        (line,) = [
            line for line in lost.text("crictl.log").splitlines() if "snapshot restore" in line
        ]
        assert f"--initial-cluster {ONE}=https://172.28.0.11:2380 " in line
        assert "--bump-revision 1000000000 --mark-compacted" in line
        assert sorted(path.name for path in (lost.root / "etcd").iterdir()) == ["member"]
        lost.put("etcd/member/db", "written since")
        assert lost.do(command) == [0]
        assert lost.text("etcd/member/db") == "written since", "it is done once"

    def test_by_the_etcdutl_of_the_node(self, lost: Node, cluster: Cluster) -> None:
        """The official image of etcd has none; the container would fail."""
        own = lost.put(
            "bin/etcdutl", f'#!/bin/sh\nexec {lost.root}/bin/crictl exec the-node etcdutl "$@"\n'
        )
        own.chmod(0o755)
        assert lost.do(restore(cluster, ONE, (TWO, THREE))[0]) == [0]
        assert lost.text("etcd/member/db") == "restored\n"
        assert lost.text("crictl.log").count("exec the-node etcdutl snapshot restore") == 1

    def test_where_another_member_answers_there_is_a_majority(
        self, lost: Node, cluster: Cluster
    ) -> None:
        lost.put("answers-172.28.0.13")
        assert lost.do(restore(cluster, ONE, (TWO, THREE))[0]) == [0]
        assert lost.text("etcd/member/db") == "old"
        (lost.root / "answers-172.28.0.13").unlink()
        assert lost.do(restore(cluster, ONE, (TWO, THREE))[0]) == [0]
        assert lost.text("etcd/member/db") == "old"

    def test_without_the_fault_nothing_is_restored(self, node: Node, cluster: Cluster) -> None:
        (node.root / "healthy").unlink()
        assert node.do(restore(cluster, ONE, (TWO, THREE))[0]) == [0]
        assert node.text("etcd/member/db") == "old"

    def test_it_waits_for_its_container(self, lost: Node, cluster: Cluster) -> None:
        (lost.root / "runs").unlink()
        assert lost.do(restore(cluster, ONE, (TWO, THREE))[0]) != [0]
        assert lost.text("etcd/member/db") == "old"

    def test_one_that_was_cut_off_goes_on_with_what_it_had_restored(
        self, lost: Node, cluster: Cluster
    ) -> None:
        lost.put("bin/pgrep", "#!/bin/sh\nkill -KILL $PPID\n")
        command = restore(cluster, ONE, (TWO, THREE))[0]
        assert lost.do(command) != [0]
        lost.put("bin/pgrep", "#!/bin/sh\nexit 1\n")
        assert lost.do(command) == [0]
        assert lost.text("etcd/member/db") == "restored\n"
        assert lost.text("crictl.log").count("snapshot restore") == 1

    def test_the_process_is_stopped_before_its_data_is_changed(self, cluster: Cluster) -> None:
        script = restore(cluster, ONE, (TWO, THREE))[0].argv[-1]
        assert (
            script.index("kill -STOP")
            < script.index("rm -rf /var/lib/etcd/member")
            < script.index("kill -KILL")
        )
