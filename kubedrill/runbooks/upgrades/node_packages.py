"""Read what apt and dpkg know of Kubernetes on a node, and when its files were written."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from kubedrill.providers.base import Node

PACKAGES = ("kubeadm", "kubelet", "kubectl")
# What `kubeadm upgrade` writes for the kubelet. A static pod has its component's name.
KUBELET_SETTINGS = "config"
_READ = f"""\
dpkg-query --show --showformat='package ${{Package}} ${{db:Status-Want}} ${{Version}}\\n' \\
    {" ".join(PACKAGES)}
apt-get update --print-uris | sed 's/^/source /'
stat --format='written %.3Z %n' /usr/bin/kubelet /var/lib/kubelet/config.yaml \\
    /etc/kubernetes/manifests/*.yaml"""


@dataclass(frozen=True)
class NodePackages:
    """Kubernetes on the disk of a node.

    Args:
        installed: the version of each package, without its revision.
        sources: the URLs of apt's repositories.
        written: in seconds of the run, by the name of a file without its suffix.
    """

    installed: Mapping[str, str] = field(default_factory=dict)
    unheld: Sequence[str] = ()
    sources: Sequence[str] = ()
    written: Mapping[str, float] = field(default_factory=dict)


def read(node: Node, zero: float) -> NodePackages:
    """Return the packages of a running node. `zero` is the start of the run on its clock."""
    return parse(node.run(["sh", "-c", _READ], check=False, show=False, timeout=60).stdout, zero)


def parse(output: str, zero: float) -> NodePackages:
    """Return what the script of `read` has printed."""
    packages = re.findall(r"(?m)^package (\S+) (\S+) ([\d.]+)", output)
    files = re.findall(r"(?m)^written ([\d.]+) \S*/([\w-]+)", output)
    return NodePackages(
        installed={name: version for name, _, version in packages},
        unheld=[name for name, selection, _ in packages if selection != "hold"],
        sources=re.findall(r"(?m)^source '(\S+/)InRelease'", output),
        written={name: float(stamp) - zero for stamp, name in files},
    )
