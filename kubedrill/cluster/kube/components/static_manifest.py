"""Read and change the static pod manifests of a control plane: etcd, API server and so on.

People and tools edit these files, so nothing here assumes kubeadm's formatting or default values.
If a customization makes an operation impossible, SettingsClash is raised.
"""

import contextlib
import copy
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import PurePosixPath
from typing import Any

import yaml

from kubedrill.cluster.kube import yaml_text
from kubedrill.cluster.nodes import text_files
from kubedrill.cluster.nodes.text_files import NodeCommandRunner
from kubedrill.system.errors import KubedrillError
from kubedrill.system.wait import CheckResult

MANIFESTS = "/etc/kubernetes/manifests"
# The default advice of a SettingsClash.
FRESH = "run the drill on a new cluster: use --fresh instead of --name"
# For each component: its default port, and the URL path of its health check.
_HEALTH_CHECKS = {
    "kube-apiserver": ("6443", "readyz"),
    "kube-controller-manager": ("10257", "healthz"),
    "kube-scheduler": ("10259", "healthz"),
}
_WILDCARD_ADDRESSES = ("0.0.0.0", "::")
_COMMAND_SECONDS = 120


class SettingsClash(KubedrillError):
    """A setting of the user's keeps kubedrill from continuing. Nothing was changed."""

    def __init__(
        self, what: str, *, evidence: Sequence[str] = (), todo: Sequence[str] = (FRESH,)
    ) -> None:
        super().__init__(what, evidence=evidence, todo=todo)


@dataclass(frozen=True)
class Manifest:
    """Manifest of a static pod. A change returns a new manifest, which keeps the text's form.

    Args:
        component: the name of the file without .yaml, and of the program that the pod runs.
        node: where the manifest was read, for messages.
    """

    component: str
    text: str
    node: str = "a node"

    def __str__(self) -> str:
        return f"{self.component} on {self.node}"

    @property
    def path(self) -> str:
        return path_of(self.component)

    @cached_property
    def pod(self) -> dict[str, Any]:
        pod = _load_pod(self.text)
        if pod is None:
            raise SettingsClash(f"{self.path} on {self.node} is not a valid manifest of a pod")
        return pod

    @property
    def container(self) -> dict[str, Any]:
        """The container that runs the component."""
        return self._find_container(self.pod)

    @property
    def words(self) -> list[str]:
        """The component's command line."""
        return list_words(self.container)

    @property
    def flags(self) -> list[tuple[str, str]]:
        """The name and the value of each flag, in order. A flag may occur several times."""
        return [(name, value) for name, value, _ in parse_flags(self.words)]

    def flag(self, name: str, default: str = "") -> str:
        """Return the value of a flag. If it occurs twice, the component takes the last one."""
        return dict(self.flags).get(name, default)

    def require_flag(self, name: str, value: str, why: str) -> None:
        """Raise SettingsClash if a flag is there with another value."""
        if self.flag(name, value) != value:
            raise self.clash(name, why)

    def clash(self, name: str, why: str) -> SettingsClash:
        """Return an error saying that the value of a flag blocks an operation, and `why`."""
        return SettingsClash(f"{self} has --{name}={self.flag(name)}, but {why}")

    def find_on_node(self, path: str) -> str:
        """Translate a path inside the container to the path of the same file on the node.

        Raises:
            SettingsClash: the path is not in a hostPath volume.
        """
        container_path = PurePosixPath(path)
        mount = self._find_innermost_mount(container_path)
        # A path with ".." or a subPathExpr (which has variables) cannot be translated reliably.
        if mount and ".." not in container_path.parts and not mount.get("subPathExpr"):
            relative_path = container_path.relative_to(mount["mountPath"])
            for volume in self.pod["spec"].get("volumes") or []:
                if volume["name"] == mount["name"] and volume.get("hostPath"):
                    directory = volume["hostPath"]["path"]
                    return str(PurePosixPath(directory, mount.get("subPath", ""), relative_path))
        raise SettingsClash(f"{self} does not keep {path} in a hostPath volume")

    def _find_innermost_mount(self, path: PurePosixPath) -> dict[str, Any] | None:
        def depth(mount: dict[str, Any]) -> int:
            return len(PurePosixPath(mount["mountPath"]).parts)

        mounts: list[dict[str, Any]] = self.container.get("volumeMounts") or []
        enclosing_mounts = [mount for mount in mounts if path.is_relative_to(mount["mountPath"])]
        return max(enclosing_mounts, key=depth, default=None)

    @property
    def health_url(self) -> str:
        """URL of the component's health check, for requests from the node itself."""
        if self.component == "etcd":
            urls = self.flag("listen-metrics-urls")
            if not urls:
                raise SettingsClash(f"{self} has no --listen-metrics-urls to tell its health")
            return f"{urls.partition(',')[0]}/readyz"
        default_port, path = _HEALTH_CHECKS[self.component]
        address = self.flag("bind-address", "0.0.0.0")
        if address in _WILDCARD_ADDRESSES:
            address = "127.0.0.1"
        host = f"[{address}]" if ":" in address else address
        port = self.flag("secure-port", default_port)
        return f"https://{host}:{port}/{path}"

    def with_flags(self, flags: Sequence[str], *, without: Collection[str] = ()) -> Manifest:
        """Return the manifest with further flags, such as '--v=2', and without the named ones."""
        pod = copy.deepcopy(self.pod)
        container = self._find_container(pod)
        word_lists = [container[key] for key in ("command", "args") if container.get(key)]
        for words in word_lists:
            # Backwards, so that a deletion does not move the spans that are still to come.
            for name, _, span in reversed(list(parse_flags(words))):
                if name in without:
                    del words[span]
        command_line = word_lists[0]
        command_line[1:1] = flags  # inserts the flags right after the program's name
        return self._with_data(pod)

    def with_directory(self, name: str, path: str) -> Manifest:
        """Return the manifest with the node's directory `path` mounted at the same path."""
        pod = copy.deepcopy(self.pod)
        container = self._find_container(pod)
        volumes = pod["spec"].get("volumes") or []
        if any(volume["name"] == name for volume in volumes):
            raise SettingsClash(f"{self} has a volume '{name}' already")
        pod["spec"]["volumes"] = [{"name": name, "hostPath": {"path": path}}, *volumes]
        mounts = container.get("volumeMounts") or []
        container["volumeMounts"] = [{"name": name, "mountPath": path}, *mounts]
        return self._with_data(pod)

    def _with_data(self, pod: dict[str, Any]) -> Manifest:
        # Edit the text in place to keep its comments. If that is impossible, write it anew.
        text = yaml_text.edit(self.text, pod) or yaml.safe_dump(pod, sort_keys=False)
        return Manifest(self.component, text, self.node)

    def _find_container(self, pod: dict[str, Any]) -> dict[str, Any]:
        containers: list[dict[str, Any]] = pod["spec"]["containers"]
        for container in containers:
            words = list_words(container)
            if words and PurePosixPath(words[0]).name == self.component:
                return container
        raise SettingsClash(f"the command in {self.path} on {self.node} is not {self.component}")


def path_of(component: str) -> str:
    return f"{MANIFESTS}/{component}.yaml"


def find(node: NodeCommandRunner, component: str, *, moved_to: str = "") -> Manifest | None:
    """Return a component's manifest. None if the node has none.

    Args:
        moved_to: a path to read if the manifest is missing. A drill stops a component by moving its
            manifest out of the kubelet's directory.

    Raises:
        SettingsClash: another file describes the same pod, so the kubelet may run that one.
    """
    locations = [MANIFESTS, moved_to] if moved_to else [MANIFESTS]
    files = text_files.read(node, *locations)
    texts = {path: content.decode(errors="replace") for path, content in files.items()}
    # Take out the component's own manifest, so that `texts` has only the other files.
    moved_text = texts.pop(moved_to, None)
    text = texts.pop(path_of(component), moved_text)
    # Make sure that no other file in the directory, such as a backup, defines the same pod.
    usual_pod_name = ("kube-system", component)
    namespace, name = _read_pod_name(text or "") or usual_pod_name
    for path, other_text in texts.items():
        if name in other_text and _read_pod_name(other_text) == (namespace, name):
            raise SettingsClash(
                f"{path} on {node.name} describes the pod {name}, and the kubelet runs "
                f"every file there; kubedrill needs it in {component}.yaml alone",
                todo=[f"move copies out of {MANIFESTS}", f"or {FRESH}"],
            )
    return None if text is None else Manifest(component, text, node.name)


def read(node: NodeCommandRunner, component: str, *, moved_to: str = "") -> Manifest:
    """Return what `find` returns, or raise SettingsClash if the node has no such manifest."""
    manifest = find(node, component, moved_to=moved_to)
    if manifest is None:
        raise SettingsClash(f"{node.name} has no {path_of(component)}")
    return manifest


def runs_as_written(node: NodeCommandRunner, component: str) -> CheckResult:
    """Check whether a component's process has the command line of its manifest."""
    try:
        wanted = read(node, component).words
    except SettingsClash as error:
        return False, error.what
    # Print the NUL-separated command line of the oldest process whose program has this name.
    script = f"pid=$(pgrep -o -f '^([^ ]*/)?{component}( |$)') && cat /proc/$pid/cmdline"
    result = node.run(["sh", "-c", script], check=False, show=False, timeout=_COMMAND_SECONDS)
    if result.status != 0:
        return False, f"{component} is not running"
    running = result.stdout.removesuffix("\0").split("\0")
    # The kubelet expands $(NAME) in arguments, so such an argument matches any value.
    is_same = len(running) == len(wanted) and all(
        word == written or "$(" in written for word, written in zip(running, wanted, strict=True)
    )
    if not is_same:
        return False, "its flags differ from its manifest"
    return True, f"{component} runs with the flags of its manifest"


def is_healthy(node: NodeCommandRunner, component: str) -> CheckResult:
    """Check a component's health, at the address and the port of its manifest."""
    url = read(node, component).health_url
    request = ["curl", "--silent", "--show-error", "--fail", "--insecure", "--max-time", "3", url]
    result = node.run(request, check=False, show=False, timeout=_COMMAND_SECONDS)
    return result.status == 0, " ".join(result.output.split())[-200:]


def _load_pod(text: str) -> dict[str, Any] | None:
    """Return the first document, which is all that the kubelet reads, if it describes a pod."""
    with contextlib.suppress(yaml.YAMLError, LookupError, TypeError, ValueError):
        pod: dict[str, Any] = yaml_text.load(text)
        if all(isinstance(container, dict) for container in pod["spec"]["containers"]):
            return pod
    return None


def _read_pod_name(text: str) -> tuple[str, str] | None:
    """Return the namespace and the name of a manifest's pod; None if it describes no pod."""
    metadata = (_load_pod(text) or {}).get("metadata")
    if not isinstance(metadata, dict) or "name" not in metadata:
        return None
    return metadata.get("namespace") or "default", str(metadata["name"])


def list_words(container: Mapping[str, Any]) -> list[str]:
    words = [*(container.get("command") or []), *(container.get("args") or [])]
    return [str(word) for word in words]


def parse_flags(words: Sequence[str]) -> Iterator[tuple[str, str, slice]]:
    """Yield (name, value, slice of `words`) for each flag: `--a=b`, `--a b`, or `--a` for true."""
    for index, word in enumerate(words):
        if not str(word).startswith("-"):
            continue
        name, equals, value = word.lstrip("-").partition("=")
        is_last = index + 1 == len(words)
        if equals:
            yield name, value, slice(index, index + 1)
        elif is_last or str(words[index + 1]).startswith("-"):
            yield name, "true", slice(index, index + 1)
        else:
            yield name, str(words[index + 1]), slice(index, index + 2)
