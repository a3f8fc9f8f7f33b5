"""Commands for the phases of `kubeadm join`. Pure.

The phases are split so that a control plane starts etcd before its API server. kubeadm itself
starts the API server first, and the member of etcd may have to wait for its turn. Until that member
serves, the API server retries less and less often, and so does the kubelet, which uses this API
server.
https://kubernetes.io/docs/reference/setup-tools/kubeadm/kubeadm-join/#join-workflow
"""

from __future__ import annotations

from kubedrill.bootstrap.kubeadm_config import JOIN_CONFIG

# In the order of `kubeadm join --help`.
PHASES = (
    "preflight",
    "control-plane-prepare/download-certs",
    "control-plane-prepare/certs",
    "control-plane-prepare/kubeconfig",
    "control-plane-prepare/control-plane",
    "check-etcd",
    "kubelet-start",
    "etcd-join",
    "kubelet-wait-bootstrap",
    "control-plane-join",
    "wait-control-plane",
)
# All phases, for a worker. The phases for control planes do nothing there.
WHOLE = ["kubeadm", "join", "--config", JOIN_CONFIG]
# If the first file exists, a worker's kubelet gets its certificate before it starts. If the second
# one exists, the kubelet waits for RELEASE_KUBELET before it asks for the certificate. The
# kubelet's unit runs kubedrill-certificate, which reads both.
CERTIFICATE_FIRST = "/var/lib/kubedrill/certificate-first"
HELD = "/var/lib/kubedrill/held"
# A pipe that is opened for reading and writing does not block. When it is closed, its reader in the
# node sees the end.
RELEASE_KUBELET = ["sh", "-c", f"exec 3<>/run/kubedrill-turn && rm /run/kubedrill-turn {HELD}"]


def only_phases(*phases: str) -> list[str]:
    """Return the command that runs only these phases of `kubeadm join`."""
    skipped_phases = [phase for phase in PHASES if phase not in phases]
    return [*WHOLE, f"--skip-phases={','.join(skipped_phases)}"]


# All control planes may run these phases at the same time.
AT_ONCE = only_phases(
    "preflight",
    "control-plane-prepare/download-certs",
    "control-plane-prepare/certs",
    "control-plane-prepare/kubeconfig",
    "check-etcd",
    "kubelet-start",
)
# Control planes run this phase one after another, unless etcd knows all of their members before.
# With external etcd, the phase does nothing.
ETCD = only_phases("etcd-join")
# These phases need the API server, which needs its member of etcd.
AT_LAST = only_phases(
    "control-plane-prepare/control-plane",
    "kubelet-wait-bootstrap",
    "control-plane-join",
    "wait-control-plane",
)


# Names of earlier releases.
TURN = RELEASE_KUBELET
part = only_phases
