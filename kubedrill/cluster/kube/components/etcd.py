"""Inspect and change a cluster's etcd, by running etcdctl on the nodes.

Most constants are shell commands (strings) or argument lists (tuples) to run on a node.
"""

import json
import re
import shlex
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from kubedrill.cluster.kube.components import static_manifest
from kubedrill.cluster.kube.components.static_manifest import Manifest, SettingsClash
from kubedrill.cluster.kube.network import etcd_peer
from kubedrill.cluster.nodes import text_files
from kubedrill.cluster.nodes.base import ClusterNodes, Node
from kubedrill.system.errors import ClusterHint, KubedrillError, NotFound
from kubedrill.system.wait import CheckResult, Clock, until

# Seconds within which an etcd that has just started must have a leader again.
_QUORUM_SECONDS = 60

# Runs etcdctl in the etcd container of a node, with the certificates that kubeadm created.
ETCDCTL = (
    "crictl exec $(crictl ps --quiet --label io.kubernetes.container.name=etcd) etcdctl "
    "--cacert /etc/kubernetes/pki/etcd/ca.crt "
    "--cert /etc/kubernetes/pki/etcd/peer.crt --key /etc/kubernetes/pki/etcd/peer.key"
)
# Runs the node's etcdutl, or else the one in the etcd container. Nodes built from official packages
# have the binary, because the official etcd image lacks it. Pass file paths through
# `DataDirectory.for_etcdutl`, which works in both cases.
ETCDUTL = "$(command -v etcdutl || echo crictl exec $(crictl ps --quiet --name '^etcd$') etcdutl)"

# Prints the lines of etcd's log about promoted learners, for `votes`. `*` stands for the pod's UID.
LOG = """grep -h '"promote member"' /var/log/pods/kube-system_etcd-*/etcd/*.log"""
# Prints the member list, as the member on this node sees it, for `started`.
LIST = f"{ETCDCTL} member list"
# Stops the API server of a node, which would take a minute to end by itself after it has lost its
# etcd.
END_API_SERVER = (
    "for i in $(crictl ps --quiet --name '^kube-apiserver$'); do crictl stop --timeout 2 $i; done"
)
_FOLLOW_UNIT = "kubedrill-follows-etcd"
# `tail --pid` blocks until the etcd process exits.
_FOLLOW_SCRIPT = f"tail --pid=$(pidof -s etcd) -f /dev/null && {END_API_SERVER}"
# FOLLOW puts the script in single quotes. systemd expands $NAME itself, and turns $$ into $.
_ESCAPED_SCRIPT = _FOLLOW_SCRIPT.replace("'", '"').replace("$", "$$")
_STOP_FOLLOWING = f"systemctl stop {_FOLLOW_UNIT} 2>/dev/null || true"
# Cancels the background job that FOLLOW started.
UNFOLLOW = ("sh", "-c", _STOP_FOLLOWING)
# Starts a background job on a node that stops the API server as soon as etcd exits. This speeds up
# a restart of etcd: an API server without etcd hangs for a minute, and the kubelet waits for its
# response before it starts the new etcd.
FOLLOW = (
    "sh",
    "-c",
    f"{_STOP_FOLLOWING}; "
    f"systemd-run --quiet --collect --unit={_FOLLOW_UNIT} sh -c '{_ESCAPED_SCRIPT}'",
)
_FORCE_FLAG_NAME = "force-new-cluster"
_FORCE_FLAG = f"--{_FORCE_FLAG_NAME}"
# Succeeds if a member serves and was not started to form a new cluster.
_CHECK_SERVING = (
    f"if pgrep -ax etcd | grep -q -- {_FORCE_FLAG}; "
    f"then echo 'started with {_FORCE_FLAG}'; exit 1; fi; "
    f"{ETCDCTL} endpoint health --command-timeout=3s"
)
_PKI = "/etc/kubernetes/pki/etcd"
# curl with this node's peer certificate; append the URL of another member's peer port. HTTP/1.1 is
# forced because that port supports HTTP/2 only for gRPC.
ASK_PEER = tuple(
    shlex.split(
        "curl --silent --show-error --fail --http1.1 --max-time 5 "
        f"--cacert {_PKI}/ca.crt --cert {_PKI}/peer.crt --key {_PKI}/peer.key"
    )
)
# Seconds for the kubelet to restart etcd; a limit, not an expectation.
_RESTART_SECONDS = 120
# Prefix of etcd's manifests outside the kubelet's directory: .normal, .forced and .aside.
_STAGED = "/etc/kubernetes/kubedrill-etcd"
_LOCK = ("flock", "/etc/kubernetes/")
# The copy is beside `member`, on the same file system, so that a renaming restores it.
_COPY = "member.before-force"
# What the exit statuses of _FORCE_SCRIPT mean.
_FORCE_FAILURES = {
    10: "its data could not be copied, so nothing was changed",
    11: f"it did not start with {_FORCE_FLAG}, so its data is restored from a copy",
}
# A directory named _COPY is always complete, and is never overwritten: if an earlier run has left
# it, `member` may be damaged.
_FORCE_SCRIPT = f"""manifest=$1 staged=$2 member=$3/member copy=$3/{_COPY} limit=$4
stop_etcd() {{
    systemctl stop kubelet || return
    for i in $(crictl ps --quiet --name '^etcd$'); do crictl stop --timeout 2 $i >/dev/null; done
    # Without its etcd, the API server hangs, and the kubelet would wait for its response.
    {END_API_SERVER} >/dev/null
    ! pgrep -x etcd >/dev/null
}}
# The manifest is aside meanwhile: after a power cut, etcd must not start without data.
restore() {{
    [ ! -e "$manifest" ] || {{ mv "$manifest" "$staged.aside" && sync "${{manifest%/*}}"; }} || return
    [ ! -d "$copy" ] || {{ rm -rf "$member" && mv "$copy" "$member" && sync -f "$member"; }} || return
    cp "$staged.normal" "$staged.aside" && sync "$staged.aside" && mv "$staged.aside" "$manifest"
}}
finish() {{
    trap '' INT TERM
    if stop_etcd; then
        restore || status=1
    elif [ -d "$copy" ]; then
        status=1
    else
        mv "$staged.normal" "$manifest"
    fi
    rm -rf "$copy.partial" "$staged.normal" "$staged.forced"
    systemctl start kubelet
    [ $status = 0 ] || echo "$output"
    exit $status
}}
status=10 output=
trap '' HUP PIPE
trap exit INT TERM
trap finish EXIT
stop_etcd || exit
[ -e "$manifest" ] || restore || exit
if [ ! -d "$copy" ]; then
    rm -rf "$copy.partial"
    cp -a "$member" "$copy.partial" && sync -f "$member" && mv "$copy.partial" "$copy" || exit
fi
status=11
sync -f "$copy" && mv "$staged.forced" "$manifest" && systemctl start kubelet || exit
health='until {ETCDCTL} endpoint health --command-timeout=3s; do sleep 1; done'
if ! timeout $limit sh -c "$health" >/dev/null 2>&1; then
    # The kubelet deletes this log with the pod.
    log=$(ls -t /var/log/pods/kube-system_etcd-*/etcd/*.log 2>/dev/null | head -n 1)
    output=$(grep -sE -m 1 'panic|fatal' "$log" | cut -c -500)
    exit
fi
rm -rf "$copy.partial" && mv "$copy" "$copy.partial" && status=0 && sync -f "$member"
"""  # noqa: E501


@dataclass(frozen=True)
class DataDirectory:
    """Directory with the data of a member of etcd, as its node and as its container see it."""

    on_node: str
    in_container: str

    @classmethod
    def of(cls, manifest: Manifest) -> DataDirectory:
        """Return the directory that a manifest names.

        Raises:
            SettingsClash: the member's data is not in one directory of the node.
        """
        in_container = manifest.flag("data-dir").rstrip("/")
        has_variable = "$(" in in_container
        if not in_container.startswith("/") or has_variable:
            raise SettingsClash(f"{manifest} has no --data-dir with an absolute path")
        manifest.require_flag("wal-dir", "", "kubedrill needs all data of a member in --data-dir")
        on_node = manifest.find_on_node(in_container)
        # etcd keeps everything in the subdirectory `member`.
        if manifest.find_on_node(f"{in_container}/member") != f"{on_node}/member":
            raise SettingsClash(f"{manifest} has a volume of its own at {in_container}/member")
        return cls(on_node, in_container)

    def quote(self, name: str) -> str:
        """Return the path of a file in this directory, for the node's shell."""
        return shlex.quote(f"{self.on_node}/{name}")

    def for_etcdutl(self, name: str) -> str:
        """Return a file's quoted path for ETCDUTL, which runs on the node or in the container."""
        on_node = self.quote(name)
        in_container = shlex.quote(f"{self.in_container}/{name}")
        if on_node == in_container:
            return on_node
        return f'"$(command -v etcdutl >/dev/null && echo {on_node} || echo {in_container})"'


def votes(log: str) -> bool:
    """Return whether the output of LOG shows that this node's learner became a voting member."""
    for line in log.splitlines():
        if '"promote member"' not in line:
            continue
        local_id = re.search(r'"local-member-id":"(\w+)"', line)
        if local_id and f'"promoted-member-id":"{local_id[1]}"' in line:
            return True
    return False


def started(members: str, name: str) -> bool:
    """Return whether `members`, the output of LIST, shows the member `name` as started."""
    # Each line of LIST begins with: ID, STATUS, NAME
    for line in members.splitlines():
        status_and_name = line.split(", ")[1:3]
        if status_and_name == ["started", name]:
            return True
    return False


def etcd_nodes(nodes: Sequence[Node]) -> list[Node]:
    """Return the nodes that run etcd: the dedicated etcd nodes, or else the control planes."""
    dedicated_nodes = [node for node in nodes if node.role == "etcd"]
    return dedicated_nodes or [node for node in nodes if node.role == "control-plane"]


def alone(name: str) -> bool:
    """Return whether a host name is that of a dedicated etcd node, such as 'demo-etcd-1'."""
    return re.search(r"-etcd-\d+$", name) is not None


def forget_member(leader: Node, address: str, clock: Clock = time) -> None:
    """Remove the etcd member at an address, if there is one.

    The address identifies the member, because a member that never started has no name yet. If etcd
    is still starting or electing a leader, the call waits.

    Args:
        leader: a node with a running member, on which etcdctl runs.
    Raises:
        TimedOut: etcd does not answer, or has no quorum.
    """
    select_id = f"grep -F ' {etcd_peer(address)},' | cut -d, -f1"
    script = f"""set -e
members=$({LIST})
for id in $(echo "$members" | {select_id}); do {ETCDCTL} member remove $id; done"""
    until(
        lambda: leader.run(["sh", "-c", script], check=False, timeout=60),
        lambda result: (result.status == 0, result.output.strip()[-300:]),
        within=_QUORUM_SECONDS,
        every=1,
        what=f"removal of etcd's member at {address}",
        clock=clock,
    )


def wait_until_serving(node: Node, within: float, clock: Clock = time) -> None:
    """Wait until the etcd member on a node serves reads and writes, which needs a quorum.

    Raises:
        TimedOut: the member does not serve, or was started to form a new cluster.
    """

    def check_serving() -> CheckResult:
        manifest = static_manifest.find(node, "etcd")
        if manifest and manifest.flag(_FORCE_FLAG_NAME, "false") != "false":
            return False, f"started with {_FORCE_FLAG}"
        result = node.run(["sh", "-c", _CHECK_SERVING], check=False, show=False, timeout=60)
        return result.status == 0, result.output.strip()[-300:]

    until(
        check_serving,
        lambda verdict: verdict,
        within=within,
        every=1,
        what=f"etcd on {node.name}",
        clock=clock,
    )


def form_new_cluster(node: Node, patience: float = 1.0) -> None:
    """Turn the last member of etcd into a new cluster, after the quorum is lost for good.

    etcd is started once with --force-new-cluster and once more without it, and the node's API
    server is restarted. The forced start rewrites the member's log, and can ruin a member that has
    crashed before. So the data is copied first, and restored if that start fails.

    A single script on the node does all this, and runs to its end even if kubedrill is killed. If
    the node loses power halfway, call this function again.

    Writes from the last tenth of a second before the failure may be lost: another member may have
    acknowledged them before this member learned that they were committed.

    Raises:
        KubedrillError: the data could not be copied, or the forced start failed.
    """
    limit = round(_RESTART_SECONDS * patience)
    script_limit = 2 * limit + 60
    # The script of an interrupted call may still be running.
    node.run([*_LOCK, "true"], show=False, timeout=script_limit)
    manifest = static_manifest.read(node, "etcd", moved_to=f"{_STAGED}.aside")
    data = DataDirectory.of(manifest)
    normal_manifest = manifest.with_flags([], without=[_FORCE_FLAG_NAME])
    text_files.write(node, f"{_STAGED}.normal", normal_manifest.text)
    text_files.write(node, f"{_STAGED}.forced", normal_manifest.with_flags([_FORCE_FLAG]).text)
    arguments = [static_manifest.path_of("etcd"), _STAGED, data.on_node, str(limit)]
    result = node.run(
        [*_LOCK, "sh", "-c", _FORCE_SCRIPT, "sh", *arguments], check=False, timeout=script_limit
    )
    if result.status != 0:
        unknown_state = f"if {data.on_node}/{_COPY} exists there, it has the data from before"
        raise KubedrillError(
            f"etcd on {node.name} could not form a new cluster: "
            f"{_FORCE_FAILURES.get(result.status, unknown_state)}",
            evidence=result.output.strip().splitlines()[-5:],
            todo=["if the other member still has its disk, start its node; else try again"],
        )
    wait_until_serving(node, limit)


def healthy(cluster: ClusterNodes) -> list[str]:
    """Return the client URLs of the etcd members that are healthy now.

    Raises:
        NotFound: no node with a member is running.
    """
    running_nodes = (node for node in etcd_nodes(cluster.nodes) if node.state() == "running")
    node = next(running_nodes, None)
    if node is None:
        raise NotFound(
            "no node with an etcd member is running",
            todo=[ClusterHint("see the nodes: kubedrill status")],
        )
    # etcdctl exits with 1 as soon as one member is unhealthy; its output tells which.
    script = f"{ETCDCTL} endpoint health --cluster --command-timeout=2s -w json"
    result = node.run(["sh", "-c", script], check=False, timeout=20, show=False)
    try:
        members = json.loads(result.stdout)
    except ValueError:
        return []
    return sorted(member["endpoint"] for member in members if member["health"])


def leads(node: Node) -> bool:
    """Return whether the etcd member on a node says that it is the leader.

    The result is False if the member does not respond. No other member is asked.
    """
    script = f"{ETCDCTL} endpoint status --command-timeout=2s -w json"
    result = node.run(["sh", "-c", script], check=False, timeout=20, show=False)
    try:
        status = json.loads(result.stdout)[0]["Status"]
        # The key is missing while there is no leader.
        return bool(status["leader"] == status["header"]["member_id"])
    except ValueError, LookupError, TypeError:
        return False


def move_leader(cluster: ClusterNodes, leader: str, to: str) -> None:
    """Move etcd's leadership to another member, without an election."""
    node = cluster.node(leader)
    result = node.run(["sh", "-c", f"{ETCDCTL} member list -w json"], timeout=20)
    members = json.loads(result.stdout)["members"]
    member_id = next((member["ID"] for member in members if member["name"] == to), None)
    if member_id is None:
        raise NotFound(f"etcd has no member {to}")
    # Only the leader can hand over leadership.
    node.run(["sh", "-c", f"{ETCDCTL} move-leader {member_id:x}"], timeout=20)


def add(addresses: Mapping[str, str]) -> str:
    """Return the shell command that registers new etcd members as learners, before they start.

    A learner has no vote until it is promoted.

    Args:
        addresses: {host name: address} of the members' nodes.
    """
    commands = [
        f"etcdctl member add {name} --learner --peer-urls={etcd_peer(address)}"
        for name, address in addresses.items()
    ]
    return f'etcdctl() {{ {ETCDCTL} "$@"; }}; ' + " && ".join(commands)
