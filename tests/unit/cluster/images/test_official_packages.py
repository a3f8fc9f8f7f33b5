"""Source 'packages': what it asks of Docker, what it records,
and what its content addresses depend on.
"""

import io
import shutil
import tarfile
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import IO, Any, cast

import pytest
from packages_builder import make_builder

from kubedrill.cluster.config import parts, versions
from kubedrill.cluster.images.builder import Builder
from kubedrill.cluster.images.compiled import components
from kubedrill.cluster.images.nodes import node_image, rootfs, store
from kubedrill.cluster.images.nodes.essentials import policies_image
from kubedrill.cluster.images.prebuilt import official_downloads
from kubedrill.cluster.nodes.files import tar_of, unpack
from kubedrill.system import paths
from kubedrill.system.errors import BuildFailed
from kubedrill.system.shell import Result

SUITE = rootfs.Suite("debian", "bookworm", "deb x", "a test")
GO = "go version go1.26.8 linux/amd64"
PAUSE = "registry.k8s.io/pause:3.10.2"
LISTED = (
    "registry.k8s.io/kube-apiserver:v1.37.2",
    PAUSE,
    "registry.k8s.io/etcd:3.7.0-0",
)


VOLUMES = (
    f"docker.io/rancher/local-path-provisioner:{components.load('local-path-provisioner').version}",
    "docker.io/library/busybox:1.37.0-musl",
)


def version(minor: str = "1.37") -> str:
    return versions.kubernetes_version(minor)


def flannel() -> str:
    return f"ghcr.io/flannel-io/flannel:{versions.component_version('flannel', 'github.com/flannel-io/flannel')}"  # noqa: E501


# This project's own programs, by component.
PROGRAMS = {
    "kubedrill": ("hello", "probe", "addon-manager"),
    "entrance": ("entrance",),
    "local-path-provisioner": ("local-path-provisioner", "volume"),
    "network-policies": ("network-policies", "kubedrill-delay"),
}


class FakeDocker:
    """Records what it is asked, and answers as Docker would where all goes well."""

    def __init__(self) -> None:
        self.images: set[str] = {node_image.rootfs_image(SUITE)}
        self.kept: dict[str, Mapping[str, str]] = {}
        self.runs: list[tuple[str, list[str]]] = []
        self.context: list[str] = []
        self.loaded: dict[str, bytes] = {}
        self.fetch = Result(0, "", "")
        self.fill = Result(0, "", "")
        self.finished: dict[str, str] = {}

    def info(self) -> Mapping[str, Any]:
        return {}

    def bridges(self) -> Sequence[Mapping[str, Any]]:
        return []

    def has_image(self, tag: str) -> bool:
        return tag in self.images

    def build_image(self, context: bytes, tag: str, arguments: Mapping[str, str]) -> None:
        assert arguments == {"ROOTFS": node_image.rootfs_image(SUITE)}
        with tarfile.open(fileobj=io.BytesIO(context)) as tar:
            self.context = tar.getnames()
        self.images.add(tag)

    def volumes(self, label: str) -> Sequence[Mapping[str, Any]]:
        key, _, value = label.partition("=")
        return [
            {"Name": name}
            for name, labels in self.kept.items()
            if key in labels and value in ("", labels[key])
        ]

    def create_volume(self, name: str, labels: Mapping[str, str]) -> None:
        self.kept[name] = labels

    def remove_builders(self, volume: str) -> None:
        pass

    def remove_volume(self, name: str) -> None:
        self.kept.pop(name, None)

    def run_once(
        self,
        image: str,
        argv: Sequence[str],
        *,
        host: Mapping[str, Any],
        labels: Mapping[str, str],
        archives: Sequence[tuple[str, bytes | IO[bytes]]] = (),
        fetch: str = "",
    ) -> tuple[Result, bytes]:
        self.runs.append((image, list(argv)))
        if labels["kubedrill.builder"] == "record":
            volume, _, _ = host["binds"][0].partition(":")
            for folder, data in archives:
                assert folder == "/", "a copy into a volume before the start hangs Podman 5.4"
                assert list(argv) == ["cp", f"/{store.FINISHED}", "/store/"]
                with tarfile.open(fileobj=io.BytesIO(cast("bytes", data))) as tar:
                    self.finished[volume] = tar.extractfile(store.FINISHED).read().decode()  # type: ignore[union-attr]
            return Result(
                0 if volume in self.finished else 1, self.finished.get(volume, ""), ""
            ), b""
        put: dict[str, bytes] = {}
        for folder, data in archives:
            assert folder == "/"
            with tarfile.open(fileobj=io.BytesIO(data) if isinstance(data, bytes) else data) as tar:
                put |= {
                    member.name: tar.extractfile(member).read() for member in tar if member.isfile()
                }  # type: ignore[union-attr]
        if labels["kubedrill.builder"] == "fetch":
            assert put["fetch.sh"] == (paths.repository() / "images" / "fetch.sh").read_bytes()
            assert (host, fetch) == ({"network_mode": "bridge"}, "/fetched")
            return self.fetch, fetched(argv[4]) if self.fetch.status == 0 else b""
        if labels["kubedrill.builder"] == "collect":
            return Result(0, "", ""), tar_of({"collected.tar": (tar_of({}), 0o644)})
        assert host["binds"] == [f"{next(iter(self.kept))}:/store"]
        assert host["network_mode"] == "bridge"  # images are pulled
        self.loaded = put
        return self.fill, b""


def fetched(what: str) -> bytes:
    """The folder that fetch.sh makes, as Docker sends it."""
    programs = {
        "containerd": ("bin/containerd", "bin/containerd-shim-runc-v2", "bin/ctr"),
        "runc": ("bin/runc",),
        "cri-tools": ("bin/crictl",),
        "cni-plugins": ("bin/bridge",),
        "kubernetes": ("bin/kubeadm", "bin/kubelet", "bin/kubectl", "bin/etcdutl"),
    }[what]
    files = {f"fetched/{name}": (name.encode(), 0o755) for name in programs}
    if what == "kubernetes":
        files["fetched/images"] = ("".join(f"{image}\n" for image in LISTED).encode(), 0o644)
    return tar_of(files)


@pytest.fixture(autouse=True)
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A cache of its own, with this project's programs built already, and no mirror."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.delenv(official_downloads.MIRROR, raising=False)
    for component, programs in PROGRAMS.items():
        key = components.key(components.load(component), GO)
        folder = tmp_path / "kubedrill" / "components" / f"{component}-{key}"
        folder.mkdir(parents=True)
        for program in programs:
            (folder / program).write_text(program)
    return tmp_path / "kubedrill"


def source(
    docker: FakeDocker,
    kubernetes: str = "1.37",
    compiler: str | None = GO,
    say: Callable[[str], None] = lambda _: None,
) -> Builder:
    return make_builder(docker, kubernetes, SUITE, compiler, frozenset(), say)  # type: ignore[arg-type]


def test_node_image() -> None:
    docker = FakeDocker()
    tag = source(docker).node_image()
    releases = {
        name: components.load(name).version for name in ("containerd", "cri-tools", "cni-plugins")
    }
    assert sorted(run for run in docker.runs if "/collect.sh" not in run[1]) == sorted(
        (node_image.rootfs_image(SUITE), ["/bin/sh", "/fetch.sh", "/fetched", "", *release])
        for release in {**releases, "runc": "v1.5.2", "kubernetes": version()}.items()
    )
    assert docker.has_image(tag)
    programs = {name for name in docker.context if name.startswith(("bin/", "cni/"))}
    assert programs == {
        "bin/containerd",
        "bin/containerd-shim-runc-v2",
        "bin/ctr",
        "bin/crictl",
        "bin/entrance",
        "cni/bridge",
    }
    assert {"Dockerfile", "files/etc/crictl.yaml", "files/usr/local/sbin/runc"} <= set(
        docker.context
    )


def test_store() -> None:
    docker = FakeDocker()
    made = source(docker).image_store()
    assert parts.find(made.parts, "etcd") == parts.NodePart("etcd", "3.7.0-0", "official"), (
        "as kubeadm chose it"
    )
    assert replace(made, parts=()) == store.Store(
        volume=source(docker).store_name,
        kubernetes=version(),
        etcd_tag=None,
        dns_tag=None,
        flannel_image=flannel(),
        sandbox_image=PAUSE,
        images=(*LISTED, flannel(), *VOLUMES, store.HELLO, store.ADDON_MANAGER, policies_image()),
    )
    argv = ["/bin/sh", "/fetch.sh", "/fetched", "", "kubernetes", version()]
    assert (node_image.rootfs_image(SUITE), argv) in docker.runs
    assert docker.runs[-2:] == [
        (source(docker).node_name, argv)
        for argv in (["/pull.sh"], ["cp", "/finished.json", "/store/"])
    ]
    assert docker.loaded["build/pull"].decode().splitlines() == [*LISTED, flannel(), *VOLUMES]
    assert docker.loaded["build/sandbox-image"].decode() == PAUSE
    assert docker.loaded["build/bin/kubelet"] == b"bin/kubelet"
    assert {"pull.sh", "store.sh", "build/bin/kubeadm", "build/bin/etcdutl", "build/00.tar"} <= set(
        docker.loaded
    )
    assert store.find(docker, made.volume) == made  # type: ignore[arg-type]


def test_without_go_the_list_lacks_what_is_compiled() -> None:
    docker = FakeDocker()
    made = source(docker, compiler=None).image_store()
    assert made.images == (*LISTED, flannel(), *VOLUMES)
    assert not [name for name in docker.loaded if name.endswith(".tar")]
    assert {part.origin for part in made.parts} == {"official", "distribution"}


def test_a_store_that_another_user_of_docker_has_filled_is_taken(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    docker = FakeDocker()
    filled = source(docker).image_store()
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "another"))
    volumes, docker.runs = dict(docker.kept), []
    assert source(docker).ready(), "else everything would be built again"
    for _ in range(2):
        assert source(docker).image_store() == filled
    assert docker.kept == volumes
    assert [argv for _, argv in docker.runs] == [["cat", f"/store/{store.FINISHED}"]]


def test_a_store_that_nobody_has_finished_is_filled_anew() -> None:
    docker = FakeDocker()
    volume = source(docker).store_name
    docker.kept[volume] = {store.LABEL: "of a killed one"}
    assert source(docker).image_store().volume == volume
    assert docker.kept[volume] != {store.LABEL: "of a killed one"}


def test_nothing_is_fetched_twice() -> None:
    docker = FakeDocker()
    assert not source(docker).ready()
    tag, made = source(docker).node_image(), source(docker).image_store()
    assert source(docker).ready()
    before = list(docker.runs)
    assert (source(docker).node_image(), source(docker).image_store()) == (tag, made)
    assert docker.runs == before
    # Docker forgot all, the cache did not: only the volume is filled again.
    docker.images, docker.kept = {node_image.rootfs_image(SUITE)}, {}
    source(docker).image_store()
    assert [argv[:2] for _, argv in docker.runs[len(before) :] if "/fetch.sh" in argv] == []


def test_one_node_image_serves_all_minors() -> None:
    docker = FakeDocker()
    assert source(docker, "1.36").node_name == source(docker, "1.37").node_name
    assert source(docker, "1.36").store_name != source(docker, "1.37").store_name


def test_the_volume_names_the_exact_version_and_is_not_that_of_modules() -> None:
    named = source(FakeDocker()).store_name
    assert named.startswith(f"kubedrill-store-{version()}-")
    assert named != store.name("1.37", SUITE, GO)
    assert source(FakeDocker()).node_name != node_image.name(SUITE, GO)


@pytest.mark.parametrize("compiler", [GO, None])
def test_a_failed_fetch_leaves_nothing_behind(cache: Path, compiler: str | None) -> None:
    docker = FakeDocker()
    docker.fetch = Result(22, "", "curl: (22) The requested URL returned error: 404\n")
    with pytest.raises(BuildFailed, match=r"kubernetes \S+ could not be fetched") as caught:
        source(docker, compiler=compiler).image_store()
    assert "404" in str(caught.value)
    assert [path.name for path in (cache / "packages").iterdir() if path.is_dir()] == []


def test_a_failed_pull_leaves_no_store() -> None:
    docker = FakeDocker()
    docker.fill = Result(1, "", f"could not pull {PAUSE}\n")
    with pytest.raises(BuildFailed, match="could not be filled") as caught:
        source(docker).image_store()
    assert f"could not pull {PAUSE}" in str(caught.value)
    assert not source(docker).ready()
    assert docker.kept == {}


@pytest.mark.parametrize(
    ("image", "failed"), [(PAUSE, ["kubernetes"]), (VOLUMES[1], ["local-path-provisioner"])]
)
def test_a_failed_pull_is_the_failure_of_one_part(image: str, failed: list[str]) -> None:
    docker = FakeDocker()
    docker.fill = Result(1, "", f"429 Too Many Requests\ncould not pull {image}\n")
    builder = source(docker)
    with pytest.raises(BuildFailed):
        builder.image_store()
    assert [part.name for part in builder.failed] == failed


# A file of images/, and which names follow it: the node's, the store's.
INPUTS = [
    ("fetch.sh", True, True),
    ("components/containerd/go.mod", True, True),
    ("components/cri-tools/go.mod", True, True),
    ("components/cni-plugins/go.mod", True, True),
    ("Dockerfile", True, False),
    ("files/etc/crictl.yaml", True, False),
    ("packages.txt", True, True),
    ("pull.sh", False, True),
    ("store.sh", False, True),
    ("collect.sh", False, True),
    ("components/flannel/go.mod", False, True),
    ("components/kubedrill/cmd/hello/main.go", False, True),
    ("components/network-policies/cmd/network-policies/iptables.go", False, True),
    ("components/kubernetes-1.37/go.mod", False, True),
    ("components/etcd/go.mod", False, False),
    ("components/coredns/go.mod", False, False),
    ("components/metrics-server/go.mod", False, False),
]


def change_input(file: Path) -> None:
    text = file.read_text()
    if file.name == "go.mod":
        modules = (
            "github.com/containerd/containerd/v2 v",
            "github.com/flannel-io/flannel v",
            "k8s.io/kubernetes v",
            "sigs.k8s.io/cri-tools v",
            "github.com/containernetworking/plugins v",
        )
        for module in modules:
            text = text.replace(module, f"{module}9")
    file.write_text(text + ("\nanother-package\n" if file.name == "packages.txt" else "\n"))


def test_content_addresses_follow_their_inputs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    copy = tmp_path / "repository"
    shutil.copytree(paths.repository() / "images", copy / "images")
    monkeypatch.setattr(paths, "repository", lambda: copy)
    monkeypatch.setattr(versions, "repository", lambda: copy)

    def read_names() -> tuple[str, str]:
        builder = source(FakeDocker())
        return builder.node_name, builder.store_name

    before = read_names()
    for changed, of_node, of_store in INPUTS:
        change_input(copy / "images" / changed)
        after = read_names()
        assert (after[0] != before[0], after[1] != before[1]) == (of_node, of_store), changed
        before = after


def test_names_do_not_depend_on_the_release_of_go() -> None:
    it, with_other = (
        source(FakeDocker()),
        source(FakeDocker(), compiler="go version go1.27.0 linux/amd64"),
    )
    assert (it.node_name, it.store_name) == (with_other.node_name, with_other.store_name)


def test_unpack_takes_files_alone_and_keeps_them_inside(tmp_path: Path) -> None:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name, kind, mode in (
            ("fetched", tarfile.DIRTYPE, 0o755),
            ("fetched/bin/kubeadm", tarfile.REGTYPE, 0o700),
            ("fetched/images", tarfile.REGTYPE, 0o600),
            ("fetched/bin/link", tarfile.SYMTYPE, 0o777),
            ("fetched/../../outside", tarfile.REGTYPE, 0o644),
        ):
            entry = tarfile.TarInfo(name)
            entry.type, entry.mode, entry.linkname = (
                kind,
                mode,
                "/etc/passwd" if kind == tarfile.SYMTYPE else "",
            )
            tar.addfile(entry, io.BytesIO())
    target = tmp_path / "here" / "target"
    unpack(buffer.getvalue(), target)
    found = {
        str(path.relative_to(tmp_path / "here")): path
        for path in target.parent.rglob("*")
        if path.is_file()
    }
    modes = {name: path.stat().st_mode & 0o777 for name, path in found.items()}
    assert modes == {"target/bin/kubeadm": 0o755, "target/images": 0o644}
    assert not list(tmp_path.rglob("outside"))


def test_a_mirror_stands_for_every_site_and_changes_no_name(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    before = (source(FakeDocker()).node_name, source(FakeDocker()).store_name)
    monkeypatch.setenv(official_downloads.MIRROR, "http://mirror:8080/sites/")
    docker = FakeDocker()
    made = source(docker).image_store()
    assert (source(docker).node_name, made.volume) == before
    assert made.images[:4] == (*LISTED, flannel())
    assert {argv[3] for _, argv in docker.runs if "/fetch.sh" in argv} == {
        "http://mirror:8080/sites"
    }
    assert docker.loaded["build/pull"].decode().splitlines() == [
        f"{image} http://mirror:8080/sites/{image.split('/')[0]}/v2"
        for image in (*LISTED, flannel(), *VOLUMES)
    ]
