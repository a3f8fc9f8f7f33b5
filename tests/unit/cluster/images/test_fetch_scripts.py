"""fetch.sh and pull.sh, run for real against stand-ins for curl, dpkg and containerd.

What the sites serve follows their release scripts: hack/release.sh of kubernetes-sigs/cri-tools,
scripts/release.sh of containernetworking/plugins and of etcd-io/etcd; containerd's
docs/getting-started.md; and for dl.k8s.io
https://kubernetes.io/docs/tasks/tools/install-kubectl-linux/.
"""

import hashlib
import io
import tarfile
import tomllib
from collections.abc import Callable, Mapping
from pathlib import Path

import pytest

from kubedrill.system import paths, shell

pytestmark = pytest.mark.thorough

IMAGES = paths.repository() / "images"
KUBERNETES = "dl.k8s.io/release/v1.37.2/bin/linux/amd64"
CONTAINERD = (
    "github.com/containerd/containerd/releases/download/v2.4.2/containerd-2.4.2-linux-amd64.tar.gz"
)
CRICTL = "github.com/kubernetes-sigs/cri-tools/releases/download/v1.37.0/crictl-v1.37.0-linux-amd64.tar.gz"  # noqa: E501
CNI = "github.com/containernetworking/plugins/releases/download/v1.9.1/cni-plugins-linux-amd64-v1.9.1.tgz"  # noqa: E501
ETCD = "github.com/etcd-io/etcd/releases/download/v3.7.0"
RUNC = "github.com/opencontainers/runc/releases/download/v1.4.1"
RUNTIME = (
    ("containerd", "v2.4.2"),
    ("cri-tools", "v1.37.0"),
    ("cni-plugins", "v1.9.1"),
    ("runc", "v1.4.1"),
)
# runc's checksums are signed in the clear.
SIGNED = """-----BEGIN PGP SIGNED MESSAGE-----
Hash: SHA256

{lines}-----BEGIN PGP SIGNATURE-----

iHUEARYKAB0WIQS2TklVsp
=Zx0a
-----END PGP SIGNATURE-----
"""
PROGRAMS = ("kubernetes", "v1.37.2")
KUBEADM = """#!/bin/sh
[ "$*" = "config images list --kubernetes-version v1.37.2" ] || exit 64
echo "a warning" >&2
echo registry.k8s.io/kube-apiserver:v1.37.2
echo registry.k8s.io/pause:3.10.2
echo registry.k8s.io/etcd:3.7.0-0
"""
PAUSE = "registry.k8s.io/pause:3.10.2"
STUBS = {
    # Answers from $WEB/index: "address file"; curl's own status for an answer of 400 and more is
    # 22.
    "curl": """
for last; do :; done
case "$*" in *" --retry 3 --retry-all-errors "*) ;; *) exit 64 ;; esac
case "$*" in "--proto =https --fail --silent --show-error --location "*) ;;
    "--proto =http,https --fail --silent --show-error --location "*" http://mirror:8080/"*) ;;
    *) exit 64 ;; esac
file=$(awk -v wanted="$last" '$1 == wanted { print $2 }' "$WEB/index")
[ -n "$file" ] || { echo "curl: (22) The requested URL returned error: 404" >&2; exit 22; }
while [ "$1" != --output ]; do shift; done
cp "$WEB/$file" "$2"
""",
    "sleep": "",
    "dpkg": '[ "$*" = --print-architecture ] && echo amd64',
    "containerd": """
[ "$1 $3 $5 $7" = "--root --state --address --log-level" ] || exit 64
echo "started" >>"$LOG/containerd"
exec python3 -c 'import signal, socket, sys; socket.socket(socket.AF_UNIX).bind(sys.argv[1]); signal.pause()' "$6"
""",  # noqa: E501
    "ctr": """
[ "$1 $3 $4 $5 $6" = "--address --namespace pull --connect-timeout 60s" ] || exit 64
[ -S "$2" ] || exit 65
shift 6
echo "$*" >>"$LOG/ctr"
case "$*" in
    *missing*) echo "ctr: failed to resolve reference: not found" >&2; exit 1 ;;
    "content fetch "*together*)
        timeout 20 sh -c 'until [ "$(grep -c "^content.*together" "$LOG/ctr")" = 2 ]; do :; done' ;;
    "content fetch "*cut*) [ "$(grep -c "^content fetch .*cut" "$LOG/ctr")" = 3 ] || exit 1 ;;
    "content fetch --hosts-dir $(dirname "$LOG")/store/certs.d --skip-metadata --platform linux/amd64 "*) ;;
    "images export --local --platform linux/amd64 "*) echo "$7" >"$6" ;;
    *) exit 64 ;;
esac
""",  # noqa: E501
}


def archive(*names: str, plain: tuple[str, ...] = ()) -> bytes:
    """An archive of programs, and of files that are none."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz") as tar:
        for name in (*names, *plain):
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(name), 0o644 if name in plain else 0o755
            tar.addfile(entry, io.BytesIO(name.encode()))
    return buffer.getvalue()


def web(base: str = "https://") -> dict[str, bytes]:
    """What the official sites serve."""
    files = {
        CONTAINERD: archive(
            "bin/containerd", "bin/containerd-shim-runc-v2", "bin/containerd-stress", "bin/ctr"
        ),
        CRICTL: archive("crictl"),
        f"{RUNC}/runc.amd64": b"runc",
        CNI: archive("./bridge", "./portmap", plain=("./LICENSE",)),
        f"{ETCD}/etcd-v3.7.0-linux-amd64.tar.gz": archive(
            "etcd-v3.7.0-linux-amd64/etcd", "etcd-v3.7.0-linux-amd64/etcdutl"
        ),
        f"{KUBERNETES}/kubeadm": KUBEADM.encode(),
        f"{KUBERNETES}/kubelet": b"kubelet",
        f"{KUBERNETES}/kubectl": b"kubectl",
    }
    sums = {address: hashlib.sha256(content).hexdigest() for address, content in files.items()}
    lines = {
        address: f"{digest}  {address.rpartition('/')[2]}\n" for address, digest in sums.items()
    }
    checksums = {
        f"{CONTAINERD}.sha256sum": lines[CONTAINERD],
        f"{CRICTL}.sha256": sums[CRICTL],
        f"{CNI}.sha256": lines[CNI],
        f"{RUNC}/runc.sha256sum": SIGNED.format(
            lines=lines[f"{RUNC}/runc.amd64"] + f"{'0' * 64}  runc.arm64\n"
        ),
        f"{ETCD}/SHA256SUMS": f"{'0' * 64}  etcd-v3.7.0-linux-arm64.tar.gz\n"
        + lines[f"{ETCD}/etcd-v3.7.0-linux-amd64.tar.gz"],
        **{
            f"{address}.sha256": sums[address]
            for address in files
            if address.startswith(KUBERNETES)
        },
    }
    served = {**files, **{address: text.encode() for address, text in checksums.items()}}
    return {f"{base}{address}": content for address, content in served.items()}


class Machine:
    """A folder with stand-ins for programs, what they serve and what they were asked."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.target = folder / "out"
        for name in ("bin", "web", "log", "tmp"):
            (folder / name).mkdir()
        for name, body in STUBS.items():
            path = folder / "bin" / name
            path.write_text(f"#!/bin/sh\nset -e\n{body}")
            path.chmod(0o755)

    def run(self, script: Path, *arguments: str, serves: Mapping[str, bytes]) -> shell.Result:
        index = []
        for number, (address, content) in enumerate(serves.items()):
            (self.folder / "web" / str(number)).write_bytes(content)
            index.append(f"{address} {number}\n")
        (self.folder / "web" / "index").write_text("".join(index))
        env = {
            "PATH": f"{self.folder}/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            "WEB": str(self.folder / "web"),
            "LOG": str(self.folder / "log"),
            "TMPDIR": str(self.folder / "tmp"),
        }
        return shell.run(["sh", str(script), *arguments], env=env, check=False, timeout=60)

    def fetch(
        self, *arguments: str, mirror: str = "", serves: Mapping[str, bytes] | None = None
    ) -> shell.Result:
        return self.run(
            IMAGES / "fetch.sh",
            str(self.target),
            mirror,
            *arguments,
            serves=web() if serves is None else serves,
        )

    def log(self, name: str) -> str:
        path = self.folder / "log" / name
        return path.read_text() if path.exists() else ""

    def made(self) -> list[str]:
        return sorted(
            str(path.relative_to(self.target)) for path in self.target.rglob("*") if path.is_file()
        )


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    return Machine(tmp_path)


@pytest.mark.parametrize(
    "script", ["fetch.sh", "pull.sh", "store.sh", "collect.sh", "debian-packages.sh"]
)
def test_syntax(script: str) -> None:
    shell.run(["sh", "-n", str(IMAGES / script)])


def test_runtime(machine: Machine) -> None:
    for arguments in RUNTIME:
        result = machine.fetch(*arguments)
        assert result.status == 0, result.output
    names = ["bridge", "containerd", "containerd-shim-runc-v2", "crictl", "ctr", "portmap", "runc"]
    assert machine.made() == [f"bin/{name}" for name in names]
    assert all(path.stat().st_mode & 0o111 for path in machine.target.rglob("*"))


def test_kubernetes(machine: Machine) -> None:
    result = machine.fetch(*PROGRAMS)
    assert result.status == 0, result.output
    assert machine.made() == ["bin/etcdutl", "bin/kubeadm", "bin/kubectl", "bin/kubelet", "images"]
    assert all(path.stat().st_mode & 0o111 for path in (machine.target / "bin").iterdir())
    listed = (machine.target / "images").read_text().split()
    assert listed == [
        "registry.k8s.io/kube-apiserver:v1.37.2",
        PAUSE,
        "registry.k8s.io/etcd:3.7.0-0",
    ]


@pytest.mark.parametrize("mirror", ["http://mirror:8080", "https://mirror/sites"])
def test_a_mirror_is_asked_for_everything(machine: Machine, mirror: str) -> None:
    for arguments in (*RUNTIME, PROGRAMS):
        result = machine.fetch(*arguments, mirror=mirror, serves=web(f"{mirror}/"))
        assert result.status == 0, result.output


ARTIFACTS = [
    (RUNTIME[0], CONTAINERD, f"{CONTAINERD}.sha256sum"),
    (RUNTIME[1], CRICTL, f"{CRICTL}.sha256"),
    (RUNTIME[2], CNI, f"{CNI}.sha256"),
    (RUNTIME[3], f"{RUNC}/runc.amd64", f"{RUNC}/runc.sha256sum"),
    (PROGRAMS, f"{KUBERNETES}/kubelet", f"{KUBERNETES}/kubelet.sha256"),
    (PROGRAMS, f"{ETCD}/etcd-v3.7.0-linux-amd64.tar.gz", f"{ETCD}/SHA256SUMS"),
]


@pytest.mark.parametrize(("arguments", "artifact", "checksums"), ARTIFACTS)
class TestWhatCannotBeVerifiedEndsIt:
    def test_missing(
        self, machine: Machine, arguments: tuple[str, ...], artifact: str, checksums: str
    ) -> None:
        for address in (artifact, checksums):
            served = web()
            del served[f"https://{address}"]
            result = machine.fetch(*arguments, serves=served)
            assert result.status != 0
            assert "error: 404" in result.stderr
            assert result.stderr.endswith(f"could not fetch https://{address}\n")

    def test_changed(
        self, machine: Machine, arguments: tuple[str, ...], artifact: str, checksums: str
    ) -> None:
        result = machine.fetch(
            *arguments, serves={**web(), f"https://{artifact}": archive("another")}
        )
        assert result.status != 0, checksums
        assert "did NOT match" in result.stderr

    @pytest.mark.parametrize("text", [b"", b"<html>", f"{'0' * 64}  another.tar.gz\n".encode()])
    def test_no_checksum(
        self,
        machine: Machine,
        arguments: tuple[str, ...],
        artifact: str,
        checksums: str,
        text: bytes,
    ) -> None:
        result = machine.fetch(*arguments, serves={**web(), f"https://{checksums}": text})
        assert result.status != 0, artifact
        assert "no properly formatted" in result.stderr


@pytest.fixture
def pull(machine: Machine) -> Callable[..., shell.Result]:
    """Run pull.sh, its absolute paths moved into the machine's folder;
    a stand-in for store.sh lists what it finds.
    """
    build = machine.folder / "build"
    build.mkdir()
    (machine.folder / "run").mkdir()
    filler = machine.folder / "store.sh"
    filler.write_text(
        f'#!/bin/sh\nset -e\nls {build} >"$LOG/store"\ncat {build}/*.tar >"$LOG/archives"\n'
    )
    filler.chmod(0o755)
    text = (IMAGES / "pull.sh").read_text()
    (machine.folder / "store").mkdir()
    for path in ("/build", "/run/", "/store.sh"):
        text = text.replace(f" {path}", f" {machine.folder}{path}").replace(
            f">{path}", f">{machine.folder}{path}"
        )
        text = text.replace(f"<{path}", f"<{machine.folder}{path}").replace(
            f'"{path}', f'"{machine.folder}{path}'
        )
    (machine.folder / "pull.sh").write_text(
        text.replace("hosts=/store/", f"hosts={machine.folder}/store/")
    )

    def run(*images: str) -> shell.Result:
        (build / "pull").write_text("".join(f"{image}\n" for image in images))
        return machine.run(machine.folder / "pull.sh", serves={})

    return run


def test_pull(machine: Machine, pull: Callable[..., shell.Result]) -> None:
    result = pull(PAUSE, "ghcr.io/flannel-io/flannel:v0.28.10")
    assert result.status == 0, result.output
    asked = machine.log("ctr").splitlines()
    fetch = (
        f"content fetch --hosts-dir {machine.folder}/store/certs.d --skip-metadata "
        "--platform linux/amd64"
    )
    assert sorted(asked) == [
        f"{fetch} ghcr.io/flannel-io/flannel:v0.28.10",
        f"{fetch} {PAUSE}",
        f"images export --local --platform linux/amd64 {machine.folder}/build/pull-1.tar {PAUSE}",
        f"images export --local --platform linux/amd64 {machine.folder}/build/pull-2.tar "
        "ghcr.io/flannel-io/flannel:v0.28.10",
    ]
    assert "pulled" not in machine.log("store").split()
    assert machine.log("archives").split() == [PAUSE, "ghcr.io/flannel-io/flannel:v0.28.10"]
    assert list((machine.folder / "store").iterdir()) == []


def test_pull_from_a_mirror_that_the_store_remembers(
    machine: Machine, pull: Callable[..., shell.Result]
) -> None:
    at = "http://mirror:8080"
    result = pull(
        f"{PAUSE} {at}/registry.k8s.io/v2", f"ghcr.io/flannel-io/flannel:v0.28.10 {at}/ghcr.io/v2"
    )
    assert result.status == 0, result.output
    assert machine.log("archives").split() == [PAUSE, "ghcr.io/flannel-io/flannel:v0.28.10"]
    hosts = {
        file.parent.name: tomllib.loads(file.read_text())
        for file in machine.folder.glob("store/certs.d/*/*")
    }
    assert hosts == {
        registry: {"server": f"{at}/{registry}/v2", "override_path": True}
        for registry in ("registry.k8s.io", "ghcr.io")
    }


def test_pulls_overlap(machine: Machine, pull: Callable[..., shell.Result]) -> None:
    """The fake ends the first of these pulls only when the second has begun."""
    assert pull("registry.k8s.io/together:1", "registry.k8s.io/together:2").status == 0
    assert machine.log("ctr").count("content fetch") == 2


def test_each_image_is_tried_three_times(
    machine: Machine, pull: Callable[..., shell.Result]
) -> None:
    result = pull("registry.k8s.io/cut-twice:1", PAUSE)
    assert result.status == 0, result.output
    assert machine.log("archives").split() == ["registry.k8s.io/cut-twice:1", PAUSE]


def test_pull_says_which_image_it_could_not_have(
    machine: Machine, pull: Callable[..., shell.Result]
) -> None:
    result = pull("registry.k8s.io/missing:1", PAUSE)
    assert result.status == 1
    assert "could not pull registry.k8s.io/missing:1" in result.stderr
    assert "failed to resolve reference" in result.stderr
    assert machine.log("store") == ""
