"""What `up`, `start` and `status` do after `kubeadm reset` and `kubectl delete node`."""

from pathlib import Path

import cluster_world
import pytest
from cluster_world import World
from fake_node import Call, FakeNode, Stored
from lab_world import Clock

from kubedrill.cli.commands import status as status_command
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.kubeadm.repair import deleted_nodes, reset_nodes
from kubedrill.cluster.nodes.metadata import JOINED_MARKER_FILE, READY_MARKER_FILE
from kubedrill.cluster.operate import cluster, fault_journals, lifecycle
from kubedrill.cluster.operate.health import status
from kubedrill.system import shell
from kubedrill.system.errors import Hopeless, KubedrillError, NoAnswer, TimedOut
from kubedrill.system.shell import Result
from kubedrill.system.terminal.console import Console

world = cluster_world.world  # a fixture
Capture = pytest.CaptureFixture[str]
THREE = ClusterSpec(control_planes=3, workers=1)


def reset(world: World, key: str) -> FakeNode:
    """Do to a node's disk what `kubeadm reset` does. The API still calls the node Ready."""
    node = world.provider.node(f"lab-{key}")
    for path in list(node.disk):
        if path in reset_nodes.KUBEADM_FILES or path.endswith("admin.conf"):
            del node.disk[path]
    world.clear_failures()
    return node


def commands(world: World, beginning: str) -> list[tuple[str, str]]:
    runs = world.happened("run")
    return [(event[1], event[2]) for event in runs if event[2].startswith(beginning)]


class TestReset:
    @pytest.mark.parametrize("stopped", [False, True])
    def test_a_worker_joins_again_as_it_is(
        self,
        world: World,
        capsys: Capture,
        stopped: bool,
    ) -> None:
        world.up()
        node = reset(world, "worker-1")
        if stopped:
            node.stop()
        world.up()
        assert [name for name, _ in commands(world, "kubeadm join")] == [node.name]
        assert world.happened("create", "remove") == []
        assert commands(world, "kubectl delete node") == [], "its labels and taints stay"
        lines = [event[2] for event in world.happened("run")]
        patched = next(at for at, line in enumerate(lines) if '"status": "Unknown"' in line)
        assert patched < lines.index(commands(world, "kubeadm join")[0][1])
        assert "lab-worker-1 was reset by `kubeadm reset`: joining it" in capsys.readouterr().out

    def test_a_control_plane_gets_a_new_member(self, world: World) -> None:
        world.up(THREE)
        node = reset(world, "control-plane-1")
        world.up(THREE)
        [(where, removal)] = [run for run in commands(world, "sh") if "member remove" in run[1]]
        assert where == "lab-control-plane-2"
        assert f"{node.address}:2380" in removal
        assert {name for name, _ in commands(world, "kubeadm join")} == {node.name}
        assert not [run for run in commands(world, "kubeadm init") if run[0] == node.name]
        assert world.happened("create", "remove") == []

    def test_two_of_three_join_if_etcd_says_that_it_has_a_quorum(self, world: World) -> None:
        world.up(THREE)
        names = {reset(world, f"control-plane-{number}").name for number in (2, 3)}
        world.up(THREE)
        assert {name for name, _ in commands(world, "kubeadm join")} == names

    def test_a_control_plane_counts_as_unfinished_only_after_its_preflight(
        self,
        world: World,
    ) -> None:
        world.up(THREE)
        node = reset(world, "control-plane-2")
        world.breaks("kubeadm join")
        with pytest.raises(KubedrillError):
            world.up(THREE)
        assert commands(world, f"sh -c rm -f {JOINED_MARKER_FILE}") == []
        world.clear_failures()
        world.up(THREE)
        assert [name for name, _ in commands(world, f"sh -c rm -f {JOINED_MARKER_FILE}")] == [
            node.name
        ]

    @pytest.mark.parametrize("was_ready", [True, False])
    def test_the_only_control_plane_is_not_initialized_again(
        self,
        world: World,
        was_ready: bool,
    ) -> None:
        world.up()
        node = reset(world, "control-plane-1")
        if not was_ready:
            del node.disk[READY_MARKER_FILE]
        with pytest.raises(KubedrillError, match="nothing was changed") as caught:
            world.up()
        assert "deletes etcd's data" in str(caught.value)
        assert world.happened("create", "remove", "write") == []
        assert commands(world, "kubeadm") == []

    def test_a_member_that_still_runs_is_not_replaced(self, world: World) -> None:
        world.up(THREE)
        reset(world, "control-plane-2")

        def answer(_node: FakeNode, call: Call) -> Result | None:
            return Result(0, "812\n", "") if "pgrep -x etcd" in call.line else None

        world.kubernetes.answers = answer
        with pytest.raises(KubedrillError, match="its etcd still runs"):
            world.up(THREE)
        assert len(world.happened("run")) == 1

    @pytest.mark.parametrize("path", reset_nodes.KUBEADM_FILES)
    def test_a_node_with_one_file_left_is_only_damaged(self, world: World, path: str) -> None:
        world.up()
        node = reset(world, "worker-1")
        assert reset_nodes.was_reset(node)
        node.disk[path] = Stored(b"", 0o600)
        assert not reset_nodes.was_reset(node)

    def test_start_names_up_at_once(self, world: World) -> None:
        there = world.up()
        reset(world, "worker-1")
        with pytest.raises(Hopeless, match="`kubeadm reset` ran on lab-worker-1") as caught:
            lifecycle.start_and_wait(there, Console(), within=0.05)
        assert caught.value.todo == ("repair the cluster: kubedrill up",)


class TestDeleted:
    def test_only_that_kubelet_is_restarted(self, world: World, capsys: Capture) -> None:
        world.up()
        world.kubernetes.registered.remove("lab-worker-1")
        world.clear_failures()
        world.up()
        [(name, script)] = commands(world, "sh -c systemctl stop kubelet")
        assert name == "lab-worker-1"
        assert script.index("crictl stopp") < script.index(deleted_nodes.REMOVE_FLANNEL_FILES)
        assert commands(world, "kubeadm") == commands(world, "kubectl label") == []
        assert "lab-worker-1 had no Node object" in capsys.readouterr().out

    @pytest.mark.parametrize("has_booted", [False, True])
    def test_a_control_plane_gets_its_taint_and_label(self, world: World, has_booted: bool) -> None:
        world.up()
        name = "lab-control-plane-1"
        if has_booted:
            world.kubernetes.unmarked.add(name)
        else:
            world.kubernetes.registered.remove(name)
        world.clear_failures()
        world.up()
        [(_, taint)] = commands(world, "kubectl taint")
        assert taint.endswith(f"{name} node-role.kubernetes.io/control-plane:NoSchedule")
        assert name not in world.kubernetes.unmarked

    def test_an_api_that_is_down_has_deleted_no_node(
        self,
        world: World,
    ) -> None:
        there = world.up()
        world.clear_failures()
        world.kubernetes.api.clear()
        world.kubernetes.before_request["cluster"] = world.kubernetes.readyz
        with pytest.raises(TimedOut):
            deleted_nodes.register_again(
                there.spec, there.nodes, there.open_api(5), Console(), 1, Clock()
            )
        assert world.happened("run") == []


class TestStatus:
    @pytest.fixture(autouse=True)
    def _cluster(self, world: World, monkeypatch: pytest.MonkeyPatch) -> None:
        world.up(THREE)
        monkeypatch.setattr(cluster, "local_platform", lambda _: world.lab)

    def says(self, world: World, name: str, word: str) -> None:
        def answer(node: FakeNode, call: Call) -> Result | None:
            is_asked = node.name == name and status.NODE_CHECK_SCRIPT in call.argv
            return Result(0, f"{word}\n", "") if is_asked else None

        world.kubernetes.answers = answer

    def test_a_reset_while_the_api_says_ready(self, world: World, capsys: Capture) -> None:
        self.says(world, "lab-worker-1", status._RESET)
        assert status_command.status(Console(), "lab", as_json=False) == 1
        assert "ran on lab-worker-1\nrepair the cluster: kubedrill up" in capsys.readouterr().out

    def test_a_deleted_node(self, world: World, capsys: Capture) -> None:
        world.kubernetes.registered.remove("lab-worker-1")
        assert status_command.status(Console(), "lab", as_json=False) == 1
        assert "has no Node object\nrepair the cluster: kubedrill up" in capsys.readouterr().out

    def test_a_dead_member(self, world: World, capsys: Capture) -> None:
        self.says(world, "lab-control-plane-2", status._NO_ETCD)
        assert status_command.status(Console(), "lab", as_json=False) == 1
        assert "etcd does not run on lab-control-plane-2\nsee why" in capsys.readouterr().out
        members = {name for name, line in commands(world, "sh -c") if line.endswith("sh member")}
        assert members == {f"lab-control-plane-{number}" for number in (1, 2, 3)}

    def test_a_lab_keeps_its_cause(self, world: World, capsys: Capture) -> None:
        self.says(world, "lab-control-plane-2", status._NO_ETCD)
        fault_journals.journal_folder("lab").mkdir(parents=True)
        fault_journals.lab_file("lab").touch()
        capsys.readouterr()
        status_command.status(Console(), "lab", as_json=False)
        assert "etcd" not in capsys.readouterr().out

    def test_a_slow_node_is_not_unhealthy(self, world: World) -> None:
        def answer(_node: FakeNode, _call: Call) -> None:
            raise NoAnswer("too slow")

        world.kubernetes.answers = answer
        assert status_command.status(Console(), "lab", as_json=False) == 0


@pytest.mark.parametrize(
    ("files", "role", "pgrep", "answer"),
    [
        ([], "member", 1, ""),
        ([JOINED_MARKER_FILE], "other", 1, status._RESET),
        ([JOINED_MARKER_FILE, reset_nodes.KUBELET_KUBECONFIG], "other", 1, ""),
        ([JOINED_MARKER_FILE, reset_nodes.KUBELET_KUBECONFIG], "member", 0, ""),
        ([JOINED_MARKER_FILE, reset_nodes.KUBELET_KUBECONFIG], "member", 1, status._NO_ETCD),
        ([JOINED_MARKER_FILE, reset_nodes.KUBELET_KUBECONFIG], "member", 3, ""),
    ],
)
def test_the_script_in_a_shell(
    tmp_path: Path,
    files: list[str],
    role: str,
    pgrep: int,
    answer: str,
) -> None:
    for path in files:
        Path(f"{tmp_path}{path}").parent.mkdir(parents=True, exist_ok=True)
        Path(f"{tmp_path}{path}").touch()
    script = status.NODE_CHECK_SCRIPT
    for top in ("/var/", "/etc/"):
        script = script.replace(f" {top}", f" {tmp_path}{top}")
    command = ["sh", "-c", f"pgrep() {{ return {pgrep}; }}\n{script}", "sh", role]
    assert shell.run(command).stdout.strip() == answer
