"""Logs come from every node, whatever became of it,
and what a node wrote cannot leave the folder.
"""

import io
import sys
import tarfile
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from fake_node import Call, FakeNode
from fake_provider import FakeProvider
from tars import tar_bytes, tar_of_texts

from kubedrill.cluster.nodes.base import File, NetworkSpec, Node, NodeSpec
from kubedrill.cluster.operate.health import logs
from kubedrill.system import dry_run, shell
from kubedrill.system.errors import KubedrillError, NotFound
from kubedrill.system.shell import Result


def entry(
    name: str, kind: bytes = tarfile.REGTYPE, target: str = "", mode: int = 0o644
) -> tarfile.TarInfo:
    found = tarfile.TarInfo(name)
    found.type, found.linkname, found.mode = kind, target, mode
    return found


def below(folder: Path) -> list[str]:
    return sorted(str(path.relative_to(folder)) for path in folder.rglob("*"))


def on_this_machine(_: FakeNode, call: Call) -> Result:
    return shell.run(call.argv) if call.argv[0] == "sh" else Result(0, "", "")


class TestUnpack:
    def test_files_and_folders(self, tmp_path: Path) -> None:
        logs.unpack(tar_of_texts({"pods/a/0.log": "x", "pods/b": "y"}), tmp_path)
        assert (tmp_path / "pods" / "a" / "0.log").read_text() == "x"
        assert below(tmp_path) == ["pods", "pods/a", "pods/a/0.log", "pods/b"]

    @pytest.mark.parametrize(
        "name", ["../evil", "pods/../../evil", "pods/../../../../../../../tmp/evil"]
    )
    def test_nothing_leaves_the_folder(self, tmp_path: Path, name: str) -> None:
        """It is refused by one of our errors: clean-up expects those alone,
        and any other would hide the cause.
        """
        with pytest.raises(KubedrillError):
            logs.unpack(tar_bytes([(entry(name), b"x")]), tmp_path / "node")
        assert [path for path in below(tmp_path) if "evil" in path] == []
        assert not Path("/tmp/evil").exists()

    def test_an_absolute_name_stays_below_the_folder(self, tmp_path: Path) -> None:
        logs.unpack(tar_bytes([(entry("/kubedrill-evil"), b"x")]), tmp_path)
        assert below(tmp_path) == ["kubedrill-evil"]
        assert not Path("/kubedrill-evil").exists()

    @pytest.mark.parametrize(
        "link",
        [
            entry("pods/link", tarfile.SYMTYPE, "/etc/passwd"),
            entry("pods/link", tarfile.SYMTYPE, "log"),
            entry("pods/link", tarfile.LNKTYPE, "pods/log"),
            entry("pods/link", tarfile.CHRTYPE),
            entry("pods/link", tarfile.FIFOTYPE),
        ],
    )
    def test_links_and_devices_are_left_out(self, tmp_path: Path, link: tarfile.TarInfo) -> None:
        logs.unpack(
            tar_bytes([(entry("pods/log"), b"x"), (link, b""), (entry("pods/next"), b"y")]),
            tmp_path,
        )
        assert below(tmp_path) == ["pods", "pods/log", "pods/next"]

    def test_a_file_behind_a_link_does_not_follow_it(self, tmp_path: Path) -> None:
        outside = tmp_path / "outside"
        outside.mkdir()
        link = entry("pods", tarfile.SYMTYPE, str(outside))
        logs.unpack(tar_bytes([(link, b""), (entry("pods/log"), b"x")]), tmp_path / "node")
        assert below(outside) == []
        assert (tmp_path / "node" / "pods" / "log").read_text() == "x"

    def test_what_nobody_may_read_can_be_read_here(self, tmp_path: Path) -> None:
        folder = entry("pods", tarfile.DIRTYPE, mode=0o000)
        logs.unpack(tar_bytes([(folder, b""), (entry("pods/log", mode=0o000), b"x")]), tmp_path)
        assert (tmp_path / "pods").stat().st_mode & 0o700 == 0o700
        assert (tmp_path / "pods" / "log").stat().st_mode & 0o600 == 0o600


class TestText:
    def test_of_one_file(self) -> None:
        assert logs.text_of(tar_of_texts({"admin.conf": "é\n"})) == "é\n"

    def test_that_is_no_text(self) -> None:
        assert logs.text_of(tar_bytes([(entry("x"), b"a\xff")])) == "a\N{REPLACEMENT CHARACTER}"

    @pytest.mark.parametrize("members", [[], [(entry("folder", tarfile.DIRTYPE), b"")]])
    def test_without_a_file(self, members: list[tuple[tarfile.TarInfo, bytes]]) -> None:
        with pytest.raises(NotFound):
            logs.text_of(tar_bytes(members))


class Broken(FakeNode):
    """A node of which Docker gives nothing but errors."""

    def journal(self) -> str:
        """Fail."""
        raise KubedrillError("Docker refused")

    def read_tree(self, path: str) -> bytes:
        """Fail."""
        raise KubedrillError("Docker refused")


class TestCollect:
    @pytest.fixture
    def provider(self) -> FakeProvider:
        """A cluster of two nodes."""

        def script(node: FakeNode, call: Call) -> Result:
            return Result(0, f"{call.argv[0]} on {node.name}\n", "")

        made = FakeProvider(script=script)
        made.create_network("lab", NetworkSpec("172.28.0.0/24", {}))
        made.create_node(
            "lab", NodeSpec("lab-control-plane-1", "control-plane", "172.28.0.11", "image")
        )
        made.create_node("lab", NodeSpec("lab-worker-1", "worker", "172.28.0.101", "image"))
        return made

    def test_every_node_has_a_folder(self, provider: FakeProvider, tmp_path: Path) -> None:
        first, second = provider.nodes("lab")
        first.write(
            [
                File("/var/log/pods/kube-system_etcd/0.log", "from etcd"),
                File("/var/log/kubedrill/kubeadm-init.log", "from kubeadm"),
                File("/etc/kubernetes/manifests/etcd.yaml", "kind: Pod"),
                File("/etc/kubernetes/pki/ca.key", "a key"),
                File("/etc/kubernetes/admin.conf", "a key too"),
            ]
        )
        second.kill()
        assert logs.collect([first, second], tmp_path) == []
        there = tmp_path / "lab-control-plane-1"
        assert (there / "pods" / "kube-system_etcd" / "0.log").read_text() == "from etcd"
        assert (there / "kubedrill" / "kubeadm-init.log").read_text() == "from kubeadm"
        assert (there / "manifests" / "etcd.yaml").read_text() == "kind: Pod"
        assert (there / "processes.txt").read_text() == "ps on lab-control-plane-1\n"
        assert "boot 1" in (there / "journal.txt").read_text()
        assert "boot 1" in (tmp_path / "lab-worker-1" / "journal.txt").read_text()
        assert "boot 1" in (tmp_path / "lab-worker-1" / "console.txt").read_text()
        assert not (tmp_path / "lab-worker-1" / "processes.txt").exists(), (
            "a dead node runs nothing"
        )
        kept = "".join(path.read_text() for path in tmp_path.rglob("*") if path.is_file())
        assert "a key" not in kept

    def test_what_cannot_be_had_is_reported_and_the_rest_is_kept(
        self, provider: FakeProvider, tmp_path: Path
    ) -> None:
        [good, _] = provider.nodes("lab")
        spec = NodeSpec("lab-worker-2", "worker", "172.28.0.102", "image")
        broken: Node = provider.create_node("lab", spec)
        broken.__class__ = Broken
        problems = logs.collect([broken, good], tmp_path)
        assert problems
        assert all(line.startswith("lab-worker-2: ") for line in problems)
        assert "boot 1" in (tmp_path / "lab-control-plane-1" / "journal.txt").read_text()
        assert "boot 1" in (tmp_path / "lab-worker-2" / "console.txt").read_text()

    @pytest.mark.skipif(sys.platform != "linux", reason="the script needs GNU tools, as nodes have")
    def test_a_running_node_packs_its_own_logs(
        self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        (tmp_path / "pods" / "etcd").mkdir(parents=True)
        (tmp_path / "pods" / "etcd" / "0.log").write_bytes(b"\xff from etcd")
        (tmp_path / "config.yaml").write_text("kind: KubeletConfiguration")
        trees = tuple(str(tmp_path / name) for name in ("pods", "config.yaml", "missing"))
        monkeypatch.setattr(logs, "_TREES", trees)
        provider = FakeProvider(script=on_this_machine)
        provider.create_network("lab", NetworkSpec("172.28.0.0/24", {}))
        node = provider.create_node(
            "lab", NodeSpec("lab-worker-1", "worker", "172.28.0.101", "image")
        )
        assert logs.collect([node], tmp_path / "out") == []
        kept = tmp_path / "out" / node.name
        assert (kept / "pods" / "etcd" / "0.log").read_bytes() == b"\xff from etcd"
        assert (kept / "config.yaml").read_text() == "kind: KubeletConfiguration"

    @pytest.mark.skipif(sys.platform != "linux", reason="the script needs GNU tools, as nodes have")
    def test_a_held_log_outlasts_its_pod_but_not_its_run(
        self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        log = tmp_path / "pods" / "shop" / "0.log"
        log.parent.mkdir(parents=True)
        monkeypatch.setattr(logs, "_POD_LOGS", str(tmp_path / "pods"))
        monkeypatch.setattr(logs, "_HELD_LOGS", str(tmp_path / "held"))
        monkeypatch.setattr(logs, "_TREES", (str(tmp_path / "pods"),))
        provider = FakeProvider(script=on_this_machine)
        provider.create_network("lab", NetworkSpec("172.28.0.0/24", {}))
        node = provider.create_node(
            "lab", NodeSpec("lab-worker-1", "worker", "172.28.0.101", "image")
        )
        with log.open("w") as output:
            held = logs.hold_pod_logs([node], pytest.fail)
            output.write("last words")
        log.unlink()

        def collect(name: str, held: str) -> Path:
            assert logs.collect([node], tmp_path / name, held) == []
            return tmp_path / name / node.name / "pods" / "shop" / "0.log"

        assert collect("this run", held).read_text() == "last words"
        assert not collect("no run", "").exists()
        assert not collect("next run", logs.hold_pod_logs([node], pytest.fail)).exists()

    def test_logs_that_cannot_be_held_are_named(self) -> None:
        full_disk = Result(1, "", "mkdir: No space left on device")
        nodes = FakeProvider(script=lambda *_: full_disk).lab(1, 0).nodes
        warnings: list[str] = []
        logs.hold_pod_logs(nodes, warnings.append)
        missing = "logs of deleted pods may be missing for lab-control-plane-1"
        assert warnings == [f"{missing}: mkdir: No space left on device"]

    def test_a_node_that_is_gone(self, provider: FakeProvider, tmp_path: Path) -> None:
        gone, other = provider.nodes("lab")
        gone.remove()
        problems = logs.collect([gone, other], tmp_path)
        assert [line for line in problems if "journal" in line and gone.name in line]
        assert (tmp_path / other.name / "journal.txt").exists()


def test_a_tree_of_a_fake_node_is_a_tar_as_docker_sends_it() -> None:
    provider = FakeProvider()
    provider.create_network("lab", NetworkSpec("172.28.0.0/24", {}))
    node = provider.create_node("lab", NodeSpec("lab-worker-1", "worker", "172.28.0.101", "image"))
    node.write([File("/var/log/pods/a/0.log", "x", 0o640)])
    with tarfile.open(fileobj=io.BytesIO(node.read_tree("/var/log/pods"))) as tar:
        assert [(member.name, member.isdir(), member.mode) for member in tar] == [
            ("pods", True, 0o755),
            ("pods/a", True, 0o755),
            ("pods/a/0.log", False, 0o640),
        ]


def test_other_users_cannot_read_the_logs(tmp_path: Path) -> None:
    logs.collect(FakeProvider().lab(1).nodes, tmp_path)
    assert [
        one.stat().st_mode & 0o777 for one in tmp_path.iterdir() if one.name.startswith("lab-")
    ] == [0o700]


def test_only_earlier_logs_are_replaced(tmp_path: Path) -> None:
    node: Any = SimpleNamespace(name="web")
    own_file = tmp_path / "web" / "pods" / "notes.txt"
    own_file.parent.mkdir(parents=True)
    own_file.write_text("mine")
    with pytest.raises(KubedrillError, match="web has other content"):
        logs.collect([node], tmp_path)
    assert below(tmp_path) == ["web", "web/pods", "web/pods/notes.txt"]

    (tmp_path / "web" / "journal.txt").touch()
    with dry_run.enabled(), pytest.raises(dry_run.Stopped):
        logs.collect([node], tmp_path)
