"""Commands for the phases of `kubeadm init`, split so that some phases can run at the same time.

Pure.

kubeadm itself runs its phases one after another, and after a burst of ten requests sends the API
five a second at most. Here each phase is still kubeadm's own, and runs once. Only the last one,
which prints how other nodes join, is left out unless nodes are slow.
https://kubernetes.io/docs/reference/setup-tools/kubeadm/kubeadm-init/#init-phases
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from kubedrill._renamed import old_parameters
from kubedrill.bootstrap.kubeadm_config import INIT_CONFIG
from kubedrill.config.spec import ClusterSpec

# In the order of `kubeadm init --help`.
PHASES = (
    "preflight",
    "certs",
    "kubeconfig",
    "etcd",
    "control-plane/apiserver",
    "control-plane/controller-manager",
    "control-plane/scheduler",
    "kubelet-start",
    "wait-control-plane",
    "upload-config",
    "upload-certs",
    "mark-control-plane",
    "bootstrap-token",
    "kubelet-finalize",
    "addon/coredns",
    "addon/kube-proxy",
    "show-join-command",
)
_FIRST = ("preflight", "certs", "kubeconfig", "etcd", "control-plane/apiserver", "kubelet-start")


# The user of this kubeconfig belongs to system:masters, so the API server grants all rights at
# once. admin.conf has none until the API server has created its roles, and kubeadm has bound
# admin.conf to one.
SUPER_ADMIN_CONF = "/etc/kubernetes/super-admin.conf"


def only_phases(*phases: str) -> list[str]:
    """Return the command that runs only these phases of `kubeadm init`."""
    skipped_phases = [phase for phase in PHASES if phase not in phases]
    return ["kubeadm", "init", "--config", INIT_CONFIG, f"--skip-phases={','.join(skipped_phases)}"]


def _single_phase(*phase: str) -> list[str]:
    """Return the command for a single phase.

    It works before the API server has created its roles.
    """
    return [
        "kubeadm",
        "init",
        "phase",
        *phase,
        "--config",
        INIT_CONFIG,
        "--kubeconfig",
        SUPER_ADMIN_CONF,
    ]


def in_parallel(commands: Sequence[Sequence[str]]) -> list[str]:
    """Return one command that runs several commands at the same time."""
    return ["kubedrill-at-once", *map(shlex.join, commands)]


# etcd and the API server start alone: clients that wait for the API would take processor time from
# them.
BEGIN = only_phases(*_FIRST)
# All phases that BEGIN leaves out. Slow nodes run them in one command, because they have no
# processor time for several.
#
# The API server ends itself if it has not checked all addresses of Services within a minute after
# it began to serve (pkg/registry/core/rest/storage_core.go), or has not created its roles within 30
# s (storage_rbac.go). No flag changes these limits. Until then, a controller manager that ends and
# restarts, and a scheduler that asks for missing objects, would take processor time from the API
# server.
_AFTERWARDS = tuple(phase for phase in PHASES if phase not in _FIRST)
_CONTROLLERS = ("control-plane/controller-manager", "control-plane/scheduler")
MANIFESTS = "/etc/kubernetes/manifests"
HELD = "/etc/kubernetes/held-manifests"

# Writes the manifests of the controllers while etcd and the API server start. kubeadm always writes
# to the same directory, so another one, which the kubelet does not watch, is mounted over it for
# this command.
HOLD = [
    "unshare",
    "--mount",
    "sh",
    "-c",
    (
        f"mkdir -p {HELD} && mount --bind {HELD} {MANIFESTS} && exec "
        f"{shlex.join(only_phases(*_CONTROLLERS))}"
    ),
]
# The phase kubelet-finalize lets the first kubelet read its certificate from a file that the
# kubelet renews, and restarts the kubelet for this. kubeadm does so near its end, while the node's
# first pods wait. It can be done earlier: the kubelet writes that file at its first start. And once
# STARTED prints an ID for each static pod, the kubelet has nothing to do until the API serves.
STARTED = ["crictl", "ps", "--quiet", "--state", "running", "--name", "^(etcd|kube-apiserver)$"]
FINALIZE = only_phases("kubelet-finalize")
# The API server begins to create its own objects a second after it serves, and takes another
# second. This command creates the same objects at once.
BOOTSTRAP = ["kubedrill-bootstrap-objects"]
# These two objects are created before all others. As soon as the API server serves, the kubelet
# registers its node, and reports its static pods once. Pods whose priority class is missing are
# reported up to 10 s later, after a probe, and joining nodes wait for the pod of etcd.
# (pkg/apis/scheduling/v1/helpers.go)
PRIORITY_CLASSES = (
    {
        "metadata": {"name": "system-node-critical"},
        "value": 2000001000,
        "description": (
            "Used for system critical pods that must not be moved from their current node."
        ),
    },
    {
        "metadata": {"name": "system-cluster-critical"},
        "value": 2000000000,
        "description": (
            "Used for system critical pods that must run in the cluster, "
            "but can be moved to another node if necessary."
        ),
    },
)
# Exit status of BOOTSTRAP on nodes from official packages: there is no list of the objects that
# their API server creates.
NO_LIST = 3
# Flags with which the API server creates other roles than BOOTSTRAP, or none.
_OTHER_ROLES = {
    "feature-gates",
    "authorization-mode",
    "authorization-config",
    "runtime-config",
    "emulated-version",
}
# When this role exists, the API server has created half of its own roles. It will have all of them
# by the time that a pod takes to start, so the controllers may start now. If they started earlier,
# the scheduler would be refused, and ask again after up to 3 s. A controller manager that leads
# before the API server reports itself healthy looks again after 1 s
# (cmd/kube-controller-manager/app/helper.go).
#
# The API server is healthy only after it has checked its roles, even if BOOTSTRAP created them. It
# begins this check a second after it serves. The check of its priority classes begins then, too,
# and takes no time (wait.Poll in storage_rbac.go and storage_scheduling.go).
MARKER_ROLE = "system:controller:attachdetach-controller"
START_CONTROLLERS = ["sh", "-c", f"mv {HELD}/* {MANIFESTS} && rmdir {HELD}"]
_DNS = "addon/coredns"
_PROXY = "addon/kube-proxy"
# This phase binds admin.conf to its role, because it is the first to use that kubeconfig.
_MARK = "mark-control-plane"


def must_spread_dns(spec: ClusterSpec) -> bool:
    """Return whether the cluster should survive the loss of a node, so CoreDNS needs two nodes."""
    return (spec.control_planes > 1 or spec.has_several_zones()) and spec.workers > 0


def is_dns_delayed(spec: ClusterSpec) -> bool:
    """Return whether CoreDNS is installed only once there are workers to run it.

    If CoreDNS came earlier, all its pods would run on the first node that has a pod network.
    kubeadm's documentation moves the pods once other nodes have joined.
    https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/create-cluster-kubeadm/

    With `network: none`, no node runs CoreDNS before `up` has ended.
    """
    return must_spread_dns(spec) if spec.has_flannel else spec.network != "none"


def makes_usual_roles(spec: ClusterSpec) -> bool:
    """Return whether the cluster's API server creates the same objects for itself as BOOTSTRAP."""
    return not spec.feature_gates and not _OTHER_ROLES & set(spec.extra_args.get("apiserver", {}))


def remaining_phases(*, dns: bool, proxy: bool = True) -> list[str]:
    """Return the command for all phases that BEGIN leaves out."""
    is_wanted = {_DNS: dns, _PROXY: proxy}
    return only_phases(*(phase for phase in _AFTERWARDS if is_wanted.get(phase, True)))


@old_parameters(other_planes="has_further_control_planes")
def last_phases(*, has_further_control_planes: bool) -> list[str]:
    """Return the command for the last phases.

    They start once the controllers work, to leave them the processor.
    """
    if has_further_control_planes:  # `api_phases` has marked the control plane already
        return only_phases("wait-control-plane")
    return only_phases("wait-control-plane", _MARK)


@old_parameters(other_planes="has_further_control_planes")
def api_phases(*, has_further_control_planes: bool, dns: bool, proxy: bool = True) -> list[str]:
    """Return the command for the phases that need an API server, but not its controllers.

    Args:
        has_further_control_planes: these need the certificates, and admin.conf with its role.
    """
    uploads = [_single_phase("upload-config", "all")]
    if has_further_control_planes:
        uploads.append([*_single_phase("upload-certs"), "--upload-certs"])
    # The tokens come last, because they tell other nodes that they may join.
    uploads.append(_single_phase("bootstrap-token"))
    commands = [["sh", "-c", " && ".join(map(shlex.join, uploads))]]
    if dns and proxy:
        commands.append(_single_phase("addon", "all"))
    elif dns:
        commands.append(_single_phase("addon", "coredns"))
    elif proxy:
        commands.append(_single_phase("addon", "kube-proxy"))
    if has_further_control_planes:
        commands.append(only_phases(_MARK))
    return in_parallel(commands)


def mark() -> list[str]:
    """Return the command that taints the first control plane, once its kubelet has registered."""
    return only_phases(_MARK)


def coredns() -> list[str]:
    """Return the command that installs CoreDNS alone, for clusters that get it later."""
    return _single_phase("addon", "coredns")


# Names of earlier releases.
HALFWAY = MARKER_ROLE
LET_GO = START_CONTROLLERS
RIGHTS = SUPER_ADMIN_CONF
afterwards = remaining_phases
at_last = last_phases
at_once = in_parallel
dns_later = is_dns_delayed
meanwhile = api_phases
part = only_phases
