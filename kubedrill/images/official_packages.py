"""Get the official programs and images of a Kubernetes version.

tests/cluster/test_official_packages.py runs this module against a stand-in for the official sites, with the files and
names that these pages describe:
https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/install-kubeadm/ ("Without a package manager")
https://github.com/containerd/containerd/blob/main/docs/getting-started.md
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import requests

from kubedrill import paths, versions
from kubedrill.errors import BuildFailed, InvalidSpec
from kubedrill.host import cache, processor, tls
from kubedrill.images import components, digest, essentials, oci, rootfs, store
from kubedrill.images import node_image as node
from kubedrill.images.bundle import Bundle
from kubedrill.providers.docker import isolation
from kubedrill.providers.docker.engine import Engine
from kubedrill.providers.files import tar_of, unpack
from kubedrill.versions import OFFICIAL

SITES = OFFICIAL
# Environment variable with the URL of a mirror that replaces all official sites. With https://mirror.example/sites,
# files of https://dl.k8s.io/release come from https://mirror.example/sites/dl.k8s.io/release.
MIRROR = "KUBEDRILL_MIRROR"
_URL = re.compile(r"https?://[A-Za-z0-9.-]+(:[0-9]+)?(/[A-Za-z0-9._~-]+)*")
# Seconds until a site counts as unreachable.
_PATIENCE = 3
# Answers of a proxy or a mirror that does not reach the site behind it.
_GATEWAY_ERRORS = (502, 503, 504)
# Program in a store in addition to store.NODE_BINARIES, because official images of etcd before 3.6.5 lack it.
_ETCDUTL = "etcdutl"
# Components that are compiled, because no official image has them.
_OWN = ("kubedrill", *essentials.PARTS)


def mirror() -> str:
    """Return the URL of the mirror, which has a folder for each official site. Empty if no mirror is set.

    Raises:
        InvalidSpec: KUBEDRILL_MIRROR is not a URL.
    """
    url = os.environ.get(MIRROR, "").rstrip("/")
    if url and not _URL.fullmatch(url):
        raise InvalidSpec(f"{MIRROR} is not the URL of a mirror", todo=["set it like https://mirror.example/sites"])
    return url


def sites() -> tuple[str, ...]:
    """Return the URLs that must answer: the mirror's, or those of the official sites."""
    at = mirror()
    return (at,) if at else tuple(f"https://{site}" for site in SITES)


def reachable() -> bool:
    """Return whether all `sites` answer, through this computer's HTTP proxy if it uses one."""
    return not unreachable()


def unreachable() -> tuple[str, ...]:
    """Return the `sites` that do not answer. All are asked at the same time, because a blocked one takes 3 s."""
    asked = sites()
    with ThreadPoolExecutor(max_workers=len(asked)) as pool:
        answers = list(pool.map(_answers, asked))
    return tuple(site for site, answer in zip(asked, answers, strict=True) if not answer)


def _answers(site: str) -> bool:
    try:
        return tls.session().head(site, timeout=_PATIENCE).status_code not in _GATEWAY_ERRORS
    except requests.RequestException:
        return False


def newest_patch(minor: str) -> str | None:
    """Return the newest release of a Kubernetes minor version: '1.34' gives 'v1.34.9'.

    Returns:
        The version. None if dl.k8s.io does not answer within seconds, or has no such minor version.

    Raises:
        InvalidSpec: KUBEDRILL_MIRROR is not a URL.
    """
    url = f"{mirror() or 'https:/'}/dl.k8s.io/release/stable-{minor}.txt"
    try:
        answer = tls.session().get(url, timeout=_PATIENCE)
    except requests.RequestException:
        return None
    version = answer.text.strip()
    # A network with a login page answers every request with that page.
    return version if answer.ok and re.fullmatch(rf"v{re.escape(minor)}\.[0-9]+", version) else None


@dataclass(frozen=True)
class Packages:
    """Source 'packages': official programs and images for one Kubernetes version.

    Args:
        kubernetes: the minor version, such as '1.37'.
        compiler: the result of components.go_version. None without a Go toolchain: then the store lacks the images of
            this project's own programs, such as hello.
    """

    engine: Engine
    kubernetes: str
    suite: rootfs.Suite
    compiler: str | None
    missing: frozenset[str]
    say: Callable[[str], None]

    @property
    def node_name(self) -> str:
        """Name of the node image for these inputs."""
        entrance = [components.key(components.load(node.ENTRANCE), self.compiler)] if self.compiler else []
        return node.name_with(self.suite, [_runtime_key(), *entrance])

    @property
    def store_name(self) -> str:
        """Name of the volume for these inputs. The name ends with their content address."""
        version = versions.kubernetes_version(self.kubernetes)
        scripts = [(_images() / script).read_text() for script in ("pull.sh", "store.sh", "collect.sh")]
        own = [components.key(components.load(part), self.compiler) for part in _OWN] if self.compiler else ["no hello"]
        names = json.dumps([_flannel(), store.HELLO, store.DIAGNOSIS, store.ADDON_MANAGER])
        # The node's own files (images/files) are no input, because they do not change the contents of a store.
        inputs = digest.content_address(
            rootfs.key(self.suite), _runtime_key(), _kubernetes_key(version), *own, *scripts, names
        )
        return f"kubedrill-store-{version}-{inputs}"

    def ready(self) -> bool:
        """Return whether the node image and a finished store exist."""
        return store.is_finished(self.engine, self.store_name, self.node_name)

    def node_image(self) -> str:
        """Return the name of the node image. Build the image if it is missing."""
        tag = self.node_name
        if not self.engine.has_image(tag):
            base = node.ensure_rootfs(self.engine, self.suite, self.say)
            fetched = self._runtime(base)
            own = [components.build(node.ENTRANCE, self.compiler, self.say)] if self.compiler else []
            node.assemble(self.engine, tag, base, [fetched / "bin", *own], fetched / "cni", self.say)
        return tag

    def image_store(self) -> store.Store:
        """Return the image store. Fill the store if it is missing."""
        return store.find_or_fill(self.engine, self.store_name, self.node_image, self._fill)

    def _fill(self, node_image: str) -> store.Store:
        version = versions.kubernetes_version(self.kubernetes)
        base = node.ensure_rootfs(self.engine, self.suite, self.say)
        fetched = self._programs(base, version)
        pull = [*(fetched / "images").read_text().split(), _flannel()]
        own = self._own_images(base, fetched / "bin" / "kubectl")
        record = store.Store(
            volume=self.store_name,
            kubernetes=version,
            # The pulled images are those that kubeadm uses by default.
            etcd_tag=None,
            dns_tag=None,
            flannel_image=_flannel(),
            sandbox_image=next(image for image in pull if "/pause:" in image),
            images=(*pull, *(image.name for image in own)),
        )
        binaries = {name: fetched / "bin" / name for name in (*store.NODE_BINARIES, _ETCDUTL)}
        return store.fill(self.engine, record, own, binaries, node_image, self.missing, self.say, _lines(pull))

    def cargo(self) -> Bundle:
        """Return the fetched programs, and the images. Nodes pull those that this computer does not make itself."""
        stored = self.image_store()
        base = node.ensure_rootfs(self.engine, self.suite, self.say)
        fetched = self._programs(base, stored.kubernetes)
        own = {image.name: image for image in self._own_images(base, fetched / "bin" / "kubectl")}
        pulled = tuple(image for image in stored.images if image not in own)
        return Bundle(stored.kubernetes, {name: fetched / "bin" / name for name in store.NODE_BINARIES}, own, pulled)

    def names(self) -> Sequence[str]:
        """Return the names of the node image and the store, and the content addresses of their parts."""
        version = versions.kubernetes_version(self.kubernetes)
        return [self.node_name, self.store_name, rootfs.key(self.suite), _runtime_key(), _kubernetes_key(version)]

    def _own_images(self, base: str, kubectl: Path) -> list[oci.Image]:
        if self.compiler is None:
            left_out = f"volumes, network policies, {store.HELLO} and {store.ADDON_MANAGER}"
            self.say(f"leaving out {left_out}: their programs are compiled, and Go is missing")
            return []
        built, volumes, policies = (components.build(part, self.compiler, self.say) for part in _OWN)
        bases = store.collect_bases(self.engine, base)
        programs = {f"/usr/local/bin/{name}": built / name for name in ("hello", "probe")}
        return [
            oci.Image(store.HELLO, programs, ["hello"], bases["diagnosis"]),
            store.addon_manager(built / "addon-manager", kubectl),
            *essentials.images(volumes, policies, bases["firewall"]),
        ]

    def _runtime(self, base: str) -> Path:
        """Fetch a folder with bin (containerd, its shim, ctr, crictl) and cni (the CNI plugins)."""
        releases = _runtime_releases()
        return self._fetch(base, f"runtime-{_runtime_key()}", f"containerd {releases[0]}", "runtime", *releases)

    def _programs(self, base: str, version: str) -> Path:
        """Fetch a folder with bin (kubeadm, kubelet, kubectl, etcdutl) and a list of the images of that version."""
        name = f"kubernetes-{version}-{_kubernetes_key(version)}"
        return self._fetch(base, name, f"Kubernetes {version}", "kubernetes", version)

    def _fetch(self, base: str, name: str, what: str, *arguments: str) -> Path:
        """Return the folder that fetch.sh creates from some arguments. Run the script only if the cache lacks it."""
        target = paths.cache() / "packages" / f"{self.suite.distribution}-{name}"
        report = cache.timed(self.say, f"fetching {what}", f"fetched {what}")
        return cache.ensure(target, lambda folder: unpack(self._run_fetch(base, what, arguments), folder), report)

    def _run_fetch(self, base: str, what: str, arguments: Sequence[str]) -> bytes:
        result, fetched = self.engine.run_once(
            base,
            ["/bin/sh", "/fetch.sh", "/fetched", mirror(), *arguments],
            host=isolation.ONLINE,
            labels={"kubedrill.builder": "fetch"},
            archives=[("/", tar_of({"fetch.sh": ((_images() / "fetch.sh").read_bytes(), 0o755)}))],
            fetch="/fetched",
        )
        if result.status != 0:
            raise BuildFailed(
                f"{what} could not be fetched",
                evidence=result.output.splitlines()[-15:],
                todo=[
                    f"check that containers reach {', '.join(sites())}; for a proxy, set HTTPS_PROXY; "
                    f"for a mirror, {MIRROR}",
                    "or build from Go modules: invoke build --source modules",
                ],
            )
        return fetched


def _images() -> Path:
    return paths.repository() / "images"


def _lines(images: Sequence[str]) -> list[str]:
    """Return images in the form that pull.sh reads.

    With a mirror, each image is followed by the URL of its registry's API there.
    """
    at = mirror()
    return [f"{image} {at}/{image.partition('/')[0]}/v2" if at else image for image in images]


def _runtime_releases() -> tuple[str, str, str]:
    """Return the versions of containerd, cri-tools and the CNI plugins."""
    return (
        versions.component_version("containerd", "github.com/containerd/containerd/v2"),
        versions.component_version("cri-tools", "sigs.k8s.io/cri-tools"),
        versions.component_version("cni-plugins", "github.com/containernetworking/plugins"),
    )


def _flannel() -> str:
    return f"{store.FLANNEL}:{versions.component_version('flannel', 'github.com/flannel-io/flannel')}"


def _runtime_key() -> str:
    return digest.content_address(
        "runtime", *_runtime_releases(), (_images() / "fetch.sh").read_text(), *processor.mark()
    )


def _kubernetes_key(version: str) -> str:
    return digest.content_address("kubernetes", version, (_images() / "fetch.sh").read_text(), *processor.mark())
