"""Translate configuration files of kubeadm, kind, k3d and minikube into kubedrill's settings.

Start with `translation.py`, whose classes the module of each tool uses.
"""

import os
import re
from collections.abc import Callable

from kubedrill.cluster.config import file_kinds
from kubedrill.cluster.config.config_file import ConfigFile
from kubedrill.cluster.config.foreign import empty_values
from kubedrill.system.errors import InvalidSpec

# Keys that identify a minikube file: one from a profile, and several from `minikube config set`.
_TYPICAL_MINIKUBE_KEYS = {
    "KubernetesConfig",
    "kubernetes-version",
    "container-runtime",
    "vm-driver",
    "cpus",
    "disk-size",
}
# Further keys of `minikube config set`. They could also be mistakes in a kubedrill file, so they
# identify minikube only if the file has no other keys.
_ALL_MINIKUBE_KEYS = _TYPICAL_MINIKUBE_KEYS | {
    "driver",
    "memory",
    "profile",
    "feature-gates",
    "insecure-registry",
    "rootless",
}
_K3D_API_VERSION = re.compile(r"""^[^\w\n]*apiVersion["']?\s*:\s*["']?k3d\.io/""", re.MULTILINE)
# ${NAME} or $NAME.
_VARIABLE = re.compile(r"\$(?:\{(?P<in_braces>\w+)\}|(?P<bare>[A-Za-z_]\w*))")


def expand_k3d_variables(text: str) -> str:
    """Expand $VAR and ${VAR} in a k3d file, as k3d does. Other files are returned unchanged.

    An unset variable expands to nothing.
    """
    if not _K3D_API_VERSION.search(text):
        return text
    return _VARIABLE.sub(_read_variable, text)


def _read_variable(variable: re.Match[str]) -> str:
    return os.environ.get(variable["in_braces"] or variable["bare"], "")


def translate_file(file: ConfigFile, say: Callable[[str], None]) -> ConfigFile:
    """Return the file's content in kubedrill's keys. A kubedrill file is only checked.

    Args:
        say: shows a message to the user, such as a setting that has no counterpart.
    """
    tool = _detect_tool(file)
    if not tool:
        empty_values.require_values(file)
        return file
    # The translations are imported late, since most files need none.
    from kubedrill.cluster.config.foreign import k3d, kind, kubeadm, minikube
    from kubedrill.cluster.config.foreign.translation import Translation

    if not file.is_from_twin:
        say(f"{file.name} is a file of {tool}: creating the same cluster with kubedrill")
    translation = Translation(file, say)
    translators = {"kubeadm": kubeadm, "kind": kind, "k3d": k3d, "minikube": minikube}
    translators[tool].translate(translation)
    return translation.result()


def _detect_tool(file: ConfigFile) -> str:
    """Return the name of the tool that the file is for; '' for kubedrill."""
    if file.is_kubeadms:
        return "kubeadm"
    content = file.content
    version = str(content.get("apiVersion") or "")
    group = version.partition("/")[0]
    if group in ("kind.x-k8s.io", "kind.sigs.k8s.io"):
        return "kind"
    if group == "k3d.io":
        return "k3d"
    if version:
        raise InvalidSpec(
            f"{file.name} is not a file of kubedrill, kubeadm, kind, k3d or minikube",
            evidence=[f"line {file.line(['apiVersion'])}: apiVersion: {version}"],
            todo=[
                "docs/reference/configuration.md says what such a file contains",
                file_kinds.LIKE_FLAG_ADVICE,
            ],
        )
    # Without an apiVersion, decide by the keys. These three exist only in kubedrill's files.
    if {"controlPlanes", "control_planes", "workers"} & content.keys():
        return ""
    has_only_minikube_keys = bool(content) and content.keys() <= _ALL_MINIKUBE_KEYS
    if _TYPICAL_MINIKUBE_KEYS & content.keys() or has_only_minikube_keys:
        return "minikube"
    # `nodes` is a list in kind's files, and a mapping in kubedrill's.
    return "kind" if isinstance(content.get("nodes"), list) else ""
