"""Faults of etcd: lose a member, lose the majority, and restore a snapshot.

See https://etcd.io/docs/v3.6/op-guide/recovery/
and https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/

A member whose data is lost cannot return under its old identity: it is removed, and a new member
takes its place. Without a majority, no member can be added. Then one member forms a new cluster
from a snapshot, and the others join that cluster.

etcd starts an empty member only if its manifest names exactly the current members of the cluster.
kubeadm's manifest may not do so: `kubeadm init` and `kubeadm upgrade` name only the member itself,
and then an empty member starts a second cluster. So if the manifest of a new member has another
list than the other members, it gets theirs, as `kubeadm join` would write it. The manifest keeps
this list: an etcd that has data ignores it, and restoring the old text would restart the member
once more.

Where a member has its data is read from its manifest before the fault. Nothing is deleted at any
other path.
"""

from __future__ import annotations

import contextlib
import json
import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from kubedrill.errors import NotFound
from kubedrill.faults.model import (
    ANY_MEMBER,
    CONTROL_PLANES,
    Action,
    ClusterView,
    Command,
    Described,
    NodeHandle,
    NodeRef,
    OnNode,
    Plan,
    StateIs,
    Text,
    join_names,
    node_name,
)
from kubedrill.faults.pods import MANIFESTS, REMOVED
from kubedrill.faults.undo.steps import StartMember
from kubedrill.kube.components import etcd, static_manifest
from kubedrill.kube.components.etcd import END_API_SERVER, ETCDCTL, ETCDUTL, DataDirectory
from kubedrill.kube.network import etcd_client, etcd_peer

_SNAPSHOT = "kubedrill-snapshot.db"
# For programs that import them: where kubeadm has the data, and where the snapshot is then. See
# `data_of`.
DATA = "/var/lib/etcd"
SNAPSHOT = f"{DATA}/{_SNAPSHOT}"
# Clients that watch have seen revisions that the restored store does not have. The restored store
# starts far beyond those, so that no revision number is used twice and all clients must start their
# watches again.
# https://etcd.io/docs/v3.6/op-guide/recovery/#restoring-with-revision-bump
BUMP = 1_000_000_000
_HERE, _AWAY = f"{MANIFESTS}/etcd.yaml", f"{REMOVED}/etcd.yaml"
_HEALTHY = f"[ -e {_HERE} ] && {ETCDCTL} endpoint health --command-timeout=3s"
# The kubelet stops a pod whose manifest is missing. The script waits until the process has ended.
_STOP = (
    f"mkdir -p {REMOVED} && if [ -e {_HERE} ]; then mv {_HERE} {_AWAY}; fi && "
    "if pid=$(pgrep -x etcd); then timeout 50 tail --pid=$pid -f /dev/null; fi && ! pgrep -x etcd"
)
# An API server that kept failing without etcd may wait up to 5 minutes for its next start. A
# restart of the kubelet ends this wait.
_START_API_SERVER = (
    f"{{ [ ! -e {MANIFESTS}/kube-apiserver.yaml ] || [ -n \"$(crictl ps --quiet --name '^kube-apiserver$')\" ] || "  # noqa: E501
    "systemctl restart kubelet; }"
)
# A running member tells its status with or without a leader.
_STATUS = "endpoint status --command-timeout=3s"
# Names in the directory of the data.
_LOST, _RESTORING = "kubedrill-lost", "kubedrill-restore"
# The most members of etcd that a cluster can have. They are on nodes of one role, numbered from 1.
_MOST_MEMBERS = 5
# Without this member, the others must still be a majority. Otherwise no new member could replace
# it.
_SPARE = (
    f"all=$({ETCDCTL} member list | wc -l); "
    f"rest=$(($({ETCDCTL} endpoint health --cluster --command-timeout=3s 2>&1 | grep -c ' is "
    "healthy') - 1)); "
    'if [ $((rest * 2)) -le $all ]; then echo "$rest of $all members would be left: '
    'no quorum"; exit 1; fi'
)


@dataclass(frozen=True)
class EtcdSnapshot(OnNode):
    """A snapshot of etcd in a file on a control plane. The undo removes the file."""

    name = "etcd snapshot"
    sentence = Text("save a snapshot of etcd on {self.node}")

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        node = node_name(cluster, self.node)
        data = data_of(cluster.node(node))
        file, in_container = data.quote(_SNAPSHOT), shlex.quote(f"{data.in_container}/{_SNAPSHOT}")
        gone = _shell(node, f"test ! -e {file}")
        return (
            Plan(
                before=(StateIs(node, "running"), _shell(node, _HEALTHY), gone),
                inject=(_shell(node, f"{ETCDCTL} snapshot save {in_container}"),),
                undo=(_shell(node, f"rm -f {file} {file}.part"),),
                healed=(gone,),
            ),
        )


@dataclass(frozen=True)
class LoseMember(OnNode):
    """A member of etcd whose data is destroyed. The undo replaces it with a new member."""

    needs_consent = True
    name = "lose etcd member"
    sentence = Text("destroy the data of etcd on {self.node}")

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        node = node_name(cluster, self.node)
        return (
            Plan(
                before=(StateIs(node, "running"), _shell(node, _HEALTHY), _shell(node, _SPARE)),
                inject=(_shell(node, _destroy(cluster.node(node))),),
                undo=rejoin(cluster, node),
                healed=(
                    _shell(node, _belongs(cluster, node)),
                    Command(node, ("test", "!", "-e", _AWAY)),
                ),
            ),
        )


@dataclass(frozen=True)
class LoseQuorum(Described):
    """A lost majority of etcd: the data of all members but one is destroyed.

    The undo restores the last member from its snapshot, and lets the others join it.

    Args:
        survivor: the node of the last member. It must have a snapshot (EtcdSnapshot).
        bump: whether the restored store gets a higher revision, as it should.
    """

    needs_consent = True
    name = "lose etcd quorum"
    sentence = Text(
        "destroy the data of etcd on {self.subject}: {self.survivor} alone has no quorum"
    )
    survivor: NodeRef
    lost: tuple[NodeRef, ...]
    bump: bool = True

    @property
    def subject(self) -> str:
        """Names of the affected nodes."""
        return join_names(*self.lost)

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        survivor, lost = (
            node_name(cluster, self.survivor),
            [node_name(cluster, node) for node in self.lost],
        )
        data = data_of(cluster.node(survivor))
        return (
            Plan(
                before=(
                    *(StateIs(node, "running") for node in (survivor, *lost)),
                    *(_shell(node, _HEALTHY) for node in (survivor, *lost)),
                    _shell(survivor, f"test -s {data.quote(_SNAPSHOT)}"),
                ),
                inject=(
                    _shell(survivor, f"touch {data.quote(_LOST)}"),
                    *(_shell(node, _destroy(cluster.node(node))) for node in lost),
                ),
                undo=(
                    *restore(cluster, survivor, lost, bump=self.bump),
                    *(action for node in lost for action in rejoin(cluster, node)),
                ),
                healed=(
                    _shell(survivor, _HEALTHY),
                    *(_shell(node, _belongs(cluster, node)) for node in lost),
                    *(Command(node, ("test", "!", "-e", _AWAY)) for node in lost),
                    _shell(survivor, f"test ! -e {data.quote(_RESTORING)}"),
                ),
            ),
        )


@dataclass(frozen=True)
class RestoreSnapshot(LoseQuorum):
    """An etcd of any size that goes back to its snapshot.

    The restore is the undo, as in `LoseQuorum`.
    """

    name = "restore etcd"
    sentence = Text("replace the data of etcd on {self.subject} with the snapshot")

    @property
    def subject(self) -> str:
        """Names of the affected nodes."""
        return join_names(self.survivor, *self.lost)


def data_of(node: NodeHandle) -> DataDirectory:
    """Return where the member of etcd on a node has its data.

    Raises:
        SettingsClash: that is not one directory of the node, or etcdctl cannot reach the member as
            kubeadm sets it up.
    """
    manifest = static_manifest.read(node, "etcd", moved_to=_AWAY)
    listens = manifest.flag("listen-client-urls").split(",")
    if not {etcd_client("127.0.0.1"), etcd_client("0.0.0.0")} & set(listens):
        raise manifest.clash("listen-client-urls", f"the drill needs {etcd_client('127.0.0.1')}")
    return DataDirectory.of(manifest)


def snapshot_of(node: NodeHandle) -> str:
    """Return the path on a node of the file that `EtcdSnapshot` writes."""
    return f"{data_of(node).on_node}/{_SNAPSHOT}"


def snapshot_status(node: NodeHandle) -> dict[str, Any]:
    """Return what etcdutl says of the snapshot of `EtcdSnapshot`,
    such as its revision and totalSize.
    """
    script = f"{ETCDUTL} snapshot status {data_of(node).for_etcdutl(_SNAPSHOT)} -w json"
    status: dict[str, Any] = json.loads(
        node.run(["sh", "-c", script], show=False, timeout=80).stdout
    )
    return status


def _replaceable_data(node: NodeHandle) -> DataDirectory:
    """Return `data_of` a member, if a new one can take its place under the node's
    name and address.
    """
    manifest = static_manifest.read(node, "etcd", moved_to=_AWAY)
    expected = {
        "name": node.name,
        "initial-advertise-peer-urls": etcd_peer(node.address),
        "advertise-client-urls": etcd_client(node.address),
        "force-new-cluster": "false",
    }
    for flag, value in expected.items():
        manifest.require_flag(
            flag, value, f"the drill can replace a member only if that is {value}"
        )
    return data_of(node)


def _destroy(node: NodeHandle) -> str:
    """Return the script that stops a member, and deletes its data."""
    return f"{_STOP} && rm -rf {_replaceable_data(node).quote('member')}"


def restore(
    cluster: ClusterView, survivor: str, lost: Sequence[str], *, bump: bool = True
) -> tuple[Command, ...]:
    """Return the commands that form a new cluster from the snapshot of the last member,
    after LoseQuorum.

    The commands do nothing if they ran before, or if another member answers: two of three are a
    majority.

    The old process is suspended while its data is replaced, and then killed; the kubelet starts the
    next one. The API server is stopped too, because it remembers data that no longer exists.
    """
    peer = etcd_peer(cluster.node(survivor).address)
    others = " ".join(etcd_client(cluster.node(node).address) for node in lost)
    higher = f" --bump-revision {BUMP} --mark-compacted" if bump else ""
    data = _replaceable_data(cluster.node(survivor))
    marker, restoring, member = data.quote(_LOST), data.quote(_RESTORING), data.quote("member")
    source, target = data.for_etcdutl(_SNAPSHOT), data.for_etcdutl(f"{_RESTORING}/new")
    script = f"""[ -e {marker} ] || {{ rm -rf {restoring}; exit 0; }}
set -e
test -n "$(crictl ps --quiet --name '^etcd$')"
if [ ! -e {restoring}/ready ]; then
    for e in {others}; do
        if {ETCDCTL} --endpoints=$e {_STATUS}; then rm {marker}; exit 0; fi
    done
    rm -rf {restoring}
    {ETCDUTL} snapshot restore {source} --data-dir {target} --name {survivor} \
        --initial-cluster {survivor}={peer} --initial-advertise-peer-urls {peer}{higher}
    touch {restoring}/ready
fi
pid=$(pgrep -x etcd) && kill -STOP $pid || true
if [ -e {restoring}/new/member ]; then rm -rf {member}; mv {restoring}/new/member {member}; fi
[ -z "$pid" ] || kill -KILL $pid
rm {marker}
rm -rf {restoring}
{END_API_SERVER}"""
    # If etcd has nodes of its own, all API servers run on other nodes.
    elsewhere = (_shell(CONTROL_PLANES, END_API_SERVER),) if etcd.alone(survivor) else ()
    return (_shell(survivor, script), *elsewhere)


def rejoin(cluster: ClusterView, node: str) -> tuple[Action, ...]:
    """Return the commands that replace a member whose data was destroyed.

    They do nothing if the member answers.

    The old manifest stays where the fault moved it until the new member is healthy. If an undo
    starts again, this file is the sign that existing data may belong to a member that has been
    removed since.
    """
    address = cluster.node(node).address
    peer, client = etcd_peer(address), etcd_client(address)
    find = f"{ETCDCTL} member list | grep -F ' {peer},' | cut -d, -f1"
    replace = (
        f"if {ETCDCTL} --endpoints={client} {_STATUS}; then exit 0; fi\n"
        # An interrupted run may have added the member already. If there was one member before, the
        # new one has half of the votes, and there is no majority until it starts. With
        # --consistency=s any member answers without a majority, from what it knows itself.
        f"if {ETCDCTL} member list --consistency=s | grep -F ', unstarted, "
        f"' | grep -qF ' {peer},'; then exit 0; fi\n"
        "set -e\n"
        f"{ETCDCTL} endpoint health --command-timeout=3s\n"
        f"for id in $({find}); do {ETCDCTL} member remove $id; done\n"
        f"{ETCDCTL} member add {node} --peer-urls={peer}"
    )
    destroy = _destroy(cluster.node(node))
    return (
        _shell(
            node,
            f"[ -e {_AWAY} ] || exit 0; if [ -e {_HERE} ] && {ETCDCTL} {_STATUS}; then exit 0; "
            f"fi; {destroy}",
        ),
        _shell(ANY_MEMBER, replace),
        StartMember(
            node, _AWAY, tuple(etcd_peer(other.address) for other in _others(cluster, node))
        ),
        # This waits for the new member, because etcd accepts one new member at a time.
        _shell(
            node,
            f"{_belongs(cluster, node)} && {_START_API_SERVER} && rm -f {_AWAY} && "
            f"{{ rmdir {REMOVED} 2>/dev/null || true; }}",
        ),
    )


def renewed(cluster: ClusterView, undo: Sequence[Action]) -> tuple[Action, ...]:
    """Return an undo from the journal, with the current commands of `rejoin` in place of those of
    an older version.

    Older versions deleted a constant path. Some also started the new member with kubeadm's
    manifest, which may start a second, empty cluster.
    """
    actions = list(undo)
    older = (
        f"if [ -e {_AWAY} ] && [ ! -e {_HERE} ]; "
        f"then cp -p {_AWAY} {_AWAY}.new && mv {_AWAY}.new {_HERE}; ",
        f"if [ ! -e {_AWAY} ] || [ -e {_HERE} ]; then exit 0; fi\nfor peer in ",
    )
    for number, action in enumerate(undo):
        if isinstance(action, Command) and action.argv[-1].startswith(older):
            with contextlib.suppress(NotFound):  # a missing node needs no undo
                actions[number - 2 : number + 2] = rejoin(cluster, action.node)
    return tuple(actions)


def _belongs(cluster: ClusterView, node: str) -> str:
    """Return the script that checks whether a node's member is healthy,
    and another member knows it as started.

    A member that is alone in a second cluster is healthy, too. So both members must list the same
    members.
    """
    others = ",".join(etcd_client(other.address) for other in _others(cluster, node))
    return (
        f"{_HEALTHY} && known=$({ETCDCTL} --endpoints={others} member list) && "
        f"""echo "$known" | grep -qF ', started, {node}, ' && [ "$known" = "$({ETCDCTL} member list)" ]"""  # noqa: E501
    )


def _others(cluster: ClusterView, node: str) -> list[NodeHandle]:
    """Return the other nodes that may have a member of etcd: those of the same role."""
    role, _, own = node.rpartition("-")
    found = []
    for number in range(1, _MOST_MEMBERS + 1):
        if str(number) != own:
            with contextlib.suppress(NotFound):
                found.append(cluster.node(f"{role}-{number}"))
    return found


def _shell(node: str, script: str) -> Command:
    return Command.shell(node, script, timeout=80)
