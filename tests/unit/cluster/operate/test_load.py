"""An image reaches every node that can hold one, or it is said which did not take it."""

import gzip
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import cast
from unittest.mock import Mock

import pytest
import saved_images as saved
from fake_node import Call, FakeNode
from fake_provider import FakeProvider
from saved_images import Built
from tars import tar_of_texts

from kubedrill.cluster.nodes.base import NetworkSpec, Node, NodeSpec
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.cluster.operate.container_images import load
from kubedrill.drill.run.lab import Lab
from kubedrill.system.errors import InvalidSpec, KubedrillError, NotFound
from kubedrill.system.shell import Result

# {name: architecture and texts}
Images = dict[str, tuple[str, tuple[str, ...]]]
DIGEST = "sha256:" + 64 * "d"


class FakeDocker:
    """A Docker daemon with an image of two names, and one without."""

    images: Mapping[str, Sequence[str]] = {"5eed": ["app:0", "app:1"], "0dd": []}

    def _identity(self, tag: str) -> str | None:
        return next(
            (
                one
                for one, names in self.images.items()
                if tag.partition("@")[0] in (one, f"sha256:{one}", *names)
            ),
            None,
        )

    def has_image(self, tag: str) -> bool:
        """Whether it has that one, by name or ID."""
        return self._identity(tag) is not None

    def image_names(self, tag: str) -> Sequence[str]:
        """All names."""
        return self.images[self._identity(tag) or ""]

    def image_digests(self, tag: str) -> Sequence[str]:
        """The first image came from a registry."""
        return [f"app@{DIGEST}"] * (self._identity(tag) == "5eed")

    def export_image(self, tag: str) -> Iterator[bytes]:
        """Two pieces. Whatever was asked for, an archive has the first name."""
        whole = saved.of_docker_25(Built(), list(self.image_names(tag))[:1])
        yield whole[:100]
        yield whole[100:]


class Imports:
    """What nodes were given to import; `failing` refuses."""

    def __init__(self) -> None:
        self.taken: dict[str, Images] = {}
        self.pinned: set[str] = set()
        self.failing: set[str] = set()
        self.before: Callable[[FakeNode], object] = lambda _: None
        self.unseen = 0  # looks until the kubelet sees an image
        self.folder = Path()
        self._lock = threading.Lock()

    def __call__(self, node: FakeNode, call: Call) -> Result:
        """Answer ctr, crictl and rm."""
        path = call.argv[-1]
        if "mountpoint" in call.line:  # as VMs, these nodes share no volume
            return Result(1, "", "")
        if call.argv[0] == "rm":
            node.disk.pop(path)
            return Result(0, "", "")
        if call.argv[0] == "crictl":
            assert call.argv[1:3] == ("inspecti", "--quiet")
            looks = sum(one.line == call.line for one in node.calls)
            there = path in (*self.taken[node.name], *self.pinned) and looks > self.unseen
            return Result(0 if there else 1, "", "" if there else "no such image")
        if "tag" in call.argv:
            self.pinned.update(call.argv[8:])
            return Result(0, "", "")
        assert call.line.startswith(
            "ctr --namespace k8s.io images import --local --platform linux/amd64 "
        )
        self.before(node)
        if node.name in self.failing:
            return Result(1, "", "ctr: no space left on device")
        file = self.folder / f"{node.name}.tar"
        file.write_bytes(node.disk[path].content)
        with self._lock:
            self.taken[node.name] = saved.read(file)
        return Result(0, "", "")


@pytest.fixture
def imports(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Imports:
    """The commands of the nodes."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    found = Imports()
    found.folder = tmp_path
    return found


@pytest.fixture
def nodes(imports: Imports) -> list[FakeNode]:
    """A balancer, a control plane and a worker."""
    provider = FakeProvider(script=imports)
    provider.create_network("lab", NetworkSpec("172.28.0.0/24", {}))
    provider.create_node(
        "lab", NodeSpec("lab-load-balancer", "load-balancer", "172.28.0.2", "image")
    )
    provider.create_node(
        "lab", NodeSpec("lab-control-plane-1", "control-plane", "172.28.0.11", "image")
    )
    provider.create_node("lab", NodeSpec("lab-worker-1", "worker", "172.28.0.101", "image"))
    return cast("list[FakeNode]", provider.nodes("lab"))


def run(image: str | Path, nodes: list[FakeNode]) -> None:
    load.load(cast(Docker, FakeDocker()), str(image), cast("list[Node]", nodes))


WHOLE = ("amd64", ("base", "app"))


def on_both(*names: str) -> dict[str, Images]:
    """These images on both nodes that run pods."""
    return dict.fromkeys(["lab-control-plane-1", "lab-worker-1"], dict.fromkeys(names, WHOLE))


@pytest.mark.parametrize("kind", ["archive", "compressed", "layout"])
def test_a_file_or_a_folder(
    tmp_path: Path, nodes: list[FakeNode], imports: Imports, kind: str
) -> None:
    source = tmp_path / "app"
    if kind == "layout":
        files, entry = saved.oci(Built())
        saved.folder({**files, **saved.layout([saved.called(entry, "me/app:1")])}, source)
    else:
        archive = saved.of_podman(Built(), ["me/app:1"])
        source.write_bytes(gzip.compress(archive) if kind == "compressed" else archive)
    run(source, nodes)
    assert imports.taken == on_both("docker.io/me/app:1")
    assert all(node.disk == {} for node in nodes), "nothing is left on the nodes"


def test_a_drill_loads_an_image_with_one_call(
    nodes: list[FakeNode], imports: Imports, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kubedrill.drill.run.lab.Docker", FakeDocker)
    Lab.load_image(Mock(cluster=Mock(nodes=nodes)), "app:1")
    assert list(imports.taken["lab-worker-1"]) == ["docker.io/library/app:1"]
    assert sorted(imports.taken) == ["lab-control-plane-1", "lab-worker-1"]


@pytest.mark.parametrize(
    ("typed", "name", "found"),
    [
        ("app:1", "", "docker.io/library/app:1"),
        ("app:0", "", "docker.io/library/app:0"),
        ("5eed", "", "docker.io/library/app:0"),
        ("sha256:5eed", "", "docker.io/library/app:0"),
        ("app:1", "quay.io/me/app", "quay.io/me/app:latest"),
        ("0dd", "odd:2", "docker.io/library/odd:2"),
        (f"app:1@{DIGEST}", "", f"docker.io/library/app@{DIGEST}"),
    ],
)
def test_an_image_of_docker(
    tmp_path: Path, nodes: list[FakeNode], imports: Imports, typed: str, name: str, found: str
) -> None:
    with load.open_archive(cast(Docker, FakeDocker()), typed, name) as archive:
        assert archive.names == (found,)
        load.distribute(archive, cast("list[Node]", nodes))
    assert imports.taken == on_both(found)
    assert [path for path in (tmp_path / "cache").rglob("*") if path.is_file()] == []


def test_an_image_keeps_the_digests_that_docker_knows(
    nodes: list[FakeNode], imports: Imports
) -> None:
    run("app:1", nodes)
    assert f"docker.io/library/app@{DIGEST}" in imports.pinned


@pytest.mark.parametrize("of_docker", [False, True])
def test_an_image_keeps_the_digests_of_its_index_and_its_manifest(
    tmp_path: Path, nodes: list[FakeNode], imports: Imports, of_docker: bool
) -> None:
    """With the containerd store, `docker save` writes both formats."""
    files, index = saved.of_several(Built(architecture="arm64"), Built())
    files |= saved.layout([saved.called(index, "me/app:1")])
    if of_docker:
        layers = [saved.blob(gzip.compress(layer, mtime=0)) for layer in Built().layers]
        listed = {"Config": saved.blob(Built().config), "RepoTags": ["me/app:1"], "Layers": layers}
        files["manifest.json"] = saved.dumped([listed])
    (tmp_path / "app.tar").write_bytes(saved.tar(files))
    run(tmp_path / "app.tar", nodes)
    digests = (index["digest"], saved.oci(Built())[1]["digest"])
    assert {f"docker.io/me/app@{digest}" for digest in digests} <= imports.pinned


@pytest.mark.parametrize(("digest", "is_proven"), [(DIGEST, True), ("sha256:" + 64 * "e", False)])
def test_a_digest_that_only_the_user_gives_is_unproven(
    imports: Imports, digest: str, is_proven: bool
) -> None:
    with load.open_archive(cast(Docker, FakeDocker()), "app:1", f"me/app@{digest}") as archive:
        assert archive.unproven_names() == ([] if is_proven else [f"docker.io/me/app@{digest}"])


@pytest.mark.parametrize("name", [DIGEST, "app@sha256:abc", f"app@{DIGEST.upper()}"])
def test_a_wrong_digest_gets_a_hint(imports: Imports, name: str) -> None:
    with (
        pytest.raises(InvalidSpec, match="NAME@sha256"),
        load.open_archive(cast(Docker, FakeDocker()), "app:1", name),
    ):
        pass


def test_an_image_of_docker_without_a_name(nodes: list[FakeNode]) -> None:
    with pytest.raises(InvalidSpec, match="the image 0dd has no name") as caught:
        run("0dd", nodes)
    assert "--as NAME" in str(caught.value)


def test_a_folder_that_is_called_like_an_image(
    tmp_path: Path, nodes: list[FakeNode], imports: Imports, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    for name in ("app:1", "other"):
        (tmp_path / name).mkdir()
    run("app:1", nodes)
    assert imports.taken == on_both("docker.io/library/app:1")
    with pytest.raises(NotFound, match="the directory other is no OCI layout"):
        run("other", nodes)


def test_a_kubelet_that_sees_an_image_late_is_awaited(
    nodes: list[FakeNode], imports: Imports
) -> None:
    imports.unseen = 1
    run("app:1", nodes)
    assert imports.taken == on_both("docker.io/library/app:1")


def test_an_image_that_the_kubelet_never_sees(
    nodes: list[FakeNode], imports: Imports, monkeypatch: pytest.MonkeyPatch
) -> None:
    imports.unseen = 1000
    monkeypatch.setattr(load, "_KUBELET_SECONDS", 0)
    with pytest.raises(
        KubedrillError, match=r"0 s of waiting for: the kubelet sees docker\.io/library/app:1"
    ):
        run("app:1", nodes)


def test_a_registry_takes_one_name(tmp_path: Path, nodes: list[FakeNode]) -> None:
    pushed: list[str] = []

    def push(_nodes: object, file: Path) -> None:
        pushed.extend(saved.read(file))

    (tmp_path / "two.tar").write_bytes(saved.of_ko(Built(), ["a:1", "a:2"]))
    docker = cast(Docker, FakeDocker())
    with pytest.raises(InvalidSpec, match="one name at a time") as caught:
        load.load(docker, f"{tmp_path}/two.tar", cast("list[Node]", nodes), push)
    assert "docker.io/library/a:1, docker.io/library/a:2" in str(caught.value)
    load.load(docker, "app:1", cast("list[Node]", nodes), push)
    assert pushed == ["docker.io/library/app:1"]
    assert all(node.calls == [] for node in nodes)


def truncated() -> bytes:
    whole = gzip.compress(
        tar_of_texts({"index.json": "{}", "blob": "".join(map(str, range(60_000)))})
    )
    return whole[: len(whole) // 2]


BAD = {
    "a text": (b"hello\n" * 200, "not an image archive"),
    "nothing": (b"", "not an image archive"),
    "a tar of something else": (tar_of_texts({"README": "x"}), "neither index.json"),
    "a tar whose end is missing": (tar_of_texts({"a": "x" * 4000})[:1000], "not an image archive"),
    "a compressed tar whose end is missing": (truncated(), "not an image archive"),
}


@pytest.mark.parametrize("case", BAD)
def test_a_bad_archive_reaches_no_node(tmp_path: Path, nodes: list[FakeNode], case: str) -> None:
    archive = tmp_path / "image.tar"
    archive.write_bytes(BAD[case][0])
    with pytest.raises(InvalidSpec) as caught:
        run(archive, nodes)
    assert BAD[case][1] in str(caught.value)
    assert str(archive) in str(caught.value)
    assert all(node.calls == [] for node in nodes)


@pytest.mark.parametrize("image", ["app:2", "no/such/file.tar", "./nothing.oci", "missing.tar"])
def test_what_is_not_there(nodes: list[FakeNode], image: str) -> None:
    with pytest.raises(NotFound, match=image):
        run(image, nodes)
    assert all(node.calls == [] for node in nodes)


def test_a_node_that_refuses_is_named(nodes: list[FakeNode], imports: Imports) -> None:
    imports.failing = {"lab-worker-1"}
    with pytest.raises(KubedrillError) as caught:
        run("app:1", nodes)
    assert "1 node refused the image, 1 have it" in str(caught.value)
    assert "lab-worker-1" in str(caught.value)
    assert "no space left" in str(caught.value)
    assert list(imports.taken) == ["lab-control-plane-1"]
    assert all(node.disk == {} for node in nodes)


@pytest.mark.parametrize("fate", ["kill", "remove", "pause"])
def test_a_node_that_dies_meanwhile_is_named(
    nodes: list[FakeNode], imports: Imports, fate: str
) -> None:
    def dies(node: FakeNode) -> None:
        if node.name == "lab-worker-1":
            getattr(node, fate)()
            raise NotFound(f"{node.name} does not run")

    imports.before = dies
    with pytest.raises(KubedrillError, match="1 node refused the image, 1 have it"):
        run("app:1", nodes)
    assert list(imports.taken) == ["lab-control-plane-1"]
