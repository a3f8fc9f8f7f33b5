"""Faults of etcd: lose a member, lose the majority, and restore a snapshot.

See https://etcd.io/docs/v3.6/op-guide/recovery/
and https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/

A member whose data is lost cannot return under its old identity: it is removed, and a new member takes its place.
Without a majority, no member can be added. Then one member forms a new cluster from a snapshot, and the others join
that cluster.

etcd starts an empty member only if its manifest names exactly the current members of the cluster. kubeadm's manifest
may not do so: `kubeadm init` and `kubeadm upgrade` name only the member itself, and then an empty member starts a
second cluster. So the manifest of a new member gets the list that the other members have, as `kubeadm join` would write
it. The manifest keeps this list: an etcd that has data ignores it, and restoring the old text would restart the member
once more.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.errors import NotFound
from kubedrill.faults.model import (
    ANY_MEMBER,
    CONTROL_PLANES,
    Action,
    Command,
    Computer,
    Described,
    Map,
    OnNode,
    Place,
    Plan,
    StateIs,
    Text,
    named,
    node_name,
)
from kubedrill.faults.pods import MANIFESTS, REMOVED
from kubedrill.kube import etcd
from kubedrill.kube.etcd import END_API_SERVER, ETCDCTL, ETCDUTL
from kubedrill.kube.network import etcd_client, etcd_peer

DATA = "/var/lib/etcd"
SNAPSHOT = f"{DATA}/kubedrill-snapshot.db"
# Clients that watch have seen revisions that the restored store does not have. The restored store starts far beyond
# those, so that no revision number is used twice and all clients must start their watches again.
# https://etcd.io/docs/v3.6/op-guide/recovery/#restoring-with-revision-bump
BUMP = 1_000_000_000
_HERE, _AWAY = f"{MANIFESTS}/etcd.yaml", f"{REMOVED}/etcd.yaml"
_HEALTHY = f"[ -e {_HERE} ] && {ETCDCTL} endpoint health --command-timeout=3s"
# The kubelet stops a pod whose manifest is missing. The script waits until the process has ended.
_STOP = (
    f"mkdir -p {REMOVED} && if [ -e {_HERE} ]; then mv {_HERE} {_AWAY}; fi && "
    "if pid=$(pgrep -x etcd); then timeout 50 tail --pid=$pid -f /dev/null; fi && ! pgrep -x etcd"
)
_DESTROY = f"{_STOP} && rm -rf {DATA}/member"
# An API server that kept failing without etcd may wait up to 5 minutes for its next start. A restart of the kubelet
# ends this wait.
_START_API_SERVER = (
    f"{{ [ ! -e {MANIFESTS}/kube-apiserver.yaml ] || [ -n \"$(crictl ps --quiet --name '^kube-apiserver$')\" ] || "
    "systemctl restart kubelet; }"
)
# A running member tells its status with or without a leader.
_STATUS = "endpoint status --command-timeout=3s"
_LOST, _RESTORING = f"{DATA}/kubedrill-lost", f"{DATA}/kubedrill-restore"
# The most members of etcd that a cluster can have. They are on nodes of one role, numbered from 1.
_MOST_MEMBERS = 5
# Asks a peer with the certificate of this node, as another member of etcd does. The peer's port supports HTTP/2 only
# for gRPC.
_PKI = "/etc/kubernetes/pki/etcd"
_ASK_PEER = (
    "curl --silent --show-error --fail --http1.1 --max-time 5 "
    f"--cacert {_PKI}/ca.crt --cert {_PKI}/peer.crt --key {_PKI}/peer.key"
)
# Without this member, the others must still be a majority. Otherwise no new member could replace it.
_SPARE = (
    f"all=$({ETCDCTL} member list | wc -l); "
    f"rest=$(($({ETCDCTL} endpoint health --cluster --command-timeout=3s 2>&1 | grep -c ' is healthy') - 1)); "
    'if [ $((rest * 2)) -le $all ]; then echo "$rest of $all members would be left: no quorum"; exit 1; fi'
)


@dataclass(frozen=True)
class EtcdSnapshot(OnNode):
    """A snapshot of etcd in a file on a control plane. The undo removes the file."""

    name = "etcd snapshot"
    sentence = Text("save a snapshot of etcd on {self.node}")

    def plan(self, node: str) -> Plan:
        gone = Command(node, ("test", "!", "-e", SNAPSHOT))
        return Plan(
            before=(StateIs(node, "running"), _shell(node, _HEALTHY), gone),
            inject=(_shell(node, f"{ETCDCTL} snapshot save {SNAPSHOT}"),),
            undo=(_shell(node, f"rm -f {SNAPSHOT} {SNAPSHOT}.part"),),
            healed=(gone,),
        )


@dataclass(frozen=True)
class LoseMember(OnNode):
    """A member of etcd whose data is destroyed. The undo replaces it with a new member."""

    name = "lose etcd member"
    sentence = Text("destroy the data of etcd on {self.node}")

    def plans(self, cluster: Map, mark: str) -> tuple[Plan, ...]:
        node = node_name(cluster, self.node)
        return (
            Plan(
                before=(StateIs(node, "running"), _shell(node, _HEALTHY), _shell(node, _SPARE)),
                inject=(_shell(node, _DESTROY),),
                undo=rejoin(cluster, node),
                healed=(_shell(node, _belongs(cluster, node)), Command(node, ("test", "!", "-e", _AWAY))),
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

    name = "lose etcd quorum"
    sentence = Text("destroy the data of etcd on {self.subject}: {self.survivor} alone has no quorum")
    survivor: Place
    lost: tuple[Place, ...]
    bump: bool = True

    @property
    def subject(self) -> str:
        """Names of the affected nodes."""
        return named(*self.lost)

    def plans(self, cluster: Map, mark: str) -> tuple[Plan, ...]:
        survivor, lost = node_name(cluster, self.survivor), [node_name(cluster, node) for node in self.lost]
        return (
            Plan(
                before=(
                    *(StateIs(node, "running") for node in (survivor, *lost)),
                    *(_shell(node, _HEALTHY) for node in (survivor, *lost)),
                    Command(survivor, ("test", "-s", SNAPSHOT)),
                ),
                inject=(_shell(survivor, f"touch {_LOST}"), *(_shell(node, _DESTROY) for node in lost)),
                undo=(
                    *restore(cluster, survivor, lost, bump=self.bump),
                    *(action for node in lost for action in rejoin(cluster, node)),
                ),
                healed=(
                    _shell(survivor, _HEALTHY),
                    *(_shell(node, _belongs(cluster, node)) for node in lost),
                    *(Command(node, ("test", "!", "-e", _AWAY)) for node in lost),
                    Command(survivor, ("test", "!", "-e", _RESTORING)),
                ),
            ),
        )


@dataclass(frozen=True)
class RestoreSnapshot(LoseQuorum):
    """An etcd of any size that goes back to its snapshot. The restore is the undo, as in `LoseQuorum`."""

    name = "restore etcd"
    sentence = Text("replace the data of etcd on {self.subject} with the snapshot")

    @property
    def subject(self) -> str:
        """Names of the affected nodes."""
        return named(self.survivor, *self.lost)


def restore(cluster: Map, survivor: str, lost: Sequence[str], *, bump: bool = True) -> tuple[Command, ...]:
    """Return the commands that form a new cluster from the snapshot of the last member, after LoseQuorum.

    The commands do nothing if they ran before, or if another member answers: two of three are a majority.

    The old process is suspended while its data is replaced, and then killed; the kubelet starts the next one. The API
    server is stopped too, because it remembers data that no longer exists.
    """
    peer = etcd_peer(cluster.node(survivor).address)
    others = " ".join(etcd_client(cluster.node(node).address) for node in lost)
    higher = f" --bump-revision {BUMP} --mark-compacted" if bump else ""
    script = f"""[ -e {_LOST} ] || {{ rm -rf {_RESTORING}; exit 0; }}
set -e
test -n "$(crictl ps --quiet --name '^etcd$')"
if [ ! -e {_RESTORING}/ready ]; then
    for e in {others}; do
        if {ETCDCTL} --endpoints=$e {_STATUS}; then rm {_LOST}; exit 0; fi
    done
    rm -rf {_RESTORING}
    {ETCDUTL} snapshot restore {SNAPSHOT} --data-dir {_RESTORING}/new --name {survivor} \
        --initial-cluster {survivor}={peer} --initial-advertise-peer-urls {peer}{higher}
    touch {_RESTORING}/ready
fi
pid=$(pgrep -x etcd) && kill -STOP $pid || true
if [ -e {_RESTORING}/new/member ]; then rm -rf {DATA}/member; mv {_RESTORING}/new/member {DATA}/member; fi
[ -z "$pid" ] || kill -KILL $pid
rm {_LOST}
rm -rf {_RESTORING}
{END_API_SERVER}"""
    # If etcd has nodes of its own, all API servers run on other nodes.
    elsewhere = (_shell(CONTROL_PLANES, END_API_SERVER),) if etcd.alone(survivor) else ()
    return (_shell(survivor, script), *elsewhere)


def rejoin(cluster: Map, node: str) -> tuple[Command, ...]:
    """Return the commands that replace a member whose data was destroyed. They do nothing if the member answers.

    The old manifest stays where the fault moved it until the new member is healthy. If an undo starts again, this file
    is the sign that existing data may belong to a member that has been removed since.
    """
    address = cluster.node(node).address
    peer, client = etcd_peer(address), etcd_client(address)
    find = f"{ETCDCTL} member list | grep -F ' {peer},' | cut -d, -f1"
    replace = (
        f"if {ETCDCTL} --endpoints={client} {_STATUS}; then exit 0; fi\n"
        # An interrupted run may have added the member already. If there was one member before, the new one has half of
        # the votes, and there is no majority until it starts. With --consistency=s any member answers without a
        # majority, from what it knows itself.
        f"if {ETCDCTL} member list --consistency=s | grep -F ', unstarted, ' | grep -qF ' {peer},'; then exit 0; fi\n"
        "set -e\n"
        f"{ETCDCTL} endpoint health --command-timeout=3s\n"
        f"for id in $({find}); do {ETCDCTL} member remove $id; done\n"
        f"{ETCDCTL} member add {node} --peer-urls={peer}"
    )
    return (
        _shell(
            node, f"[ -e {_AWAY} ] || exit 0; if [ -e {_HERE} ] && {ETCDCTL} {_STATUS}; then exit 0; fi; {_DESTROY}"
        ),
        _shell(ANY_MEMBER, replace),
        _shell(node, _start(cluster, node)),
        # This waits for the new member, because etcd accepts one new member at a time.
        _shell(
            node,
            f"{_belongs(cluster, node)} && {_START_API_SERVER} && rm -f {_AWAY} && "
            f"{{ rmdir {REMOVED} 2>/dev/null || true; }}",
        ),
    )


def renewed(cluster: Map, undo: Sequence[Action]) -> tuple[Action, ...]:
    """Return an undo from the journal, with the current commands of `rejoin` in place of those of an older version.

    The older version started the new member with kubeadm's manifest, which may start a second, empty cluster.
    """
    actions = list(undo)
    older = f"if [ -e {_AWAY} ] && [ ! -e {_HERE} ]; then cp -p {_AWAY} {_AWAY}.new && mv {_AWAY}.new {_HERE}; "
    for number, action in enumerate(undo):
        if isinstance(action, Command) and action.argv[-1].startswith(older):
            with contextlib.suppress(NotFound):  # a missing node needs no undo
                actions[number - 2 : number + 2] = rejoin(cluster, action.node)
    return tuple(actions)


def _start(cluster: Map, node: str) -> str:
    """Return the script that restores the manifest, with the members that the others know.

    The script does nothing if the manifest is in place.
    """
    own = etcd_peer(cluster.node(node).address)
    peers = " ".join(etcd_peer(other.address) for other in _others(cluster, node))
    # A member that has not started has no name yet. Its ID takes the place of the name, as in kubeadm.
    pairs = (
        f"""sed -nE -e 's#.*"peerURLs":\\["{own}"\\].*#{node}={own}#p;t' """
        """-e 's#.*"peerURLs":\\["([^"]*)"\\].*"name":"([^"]+)".*#\\2=\\1#p;t' """
        """-e 's#.*"id":([0-9]+),"peerURLs":\\["([^"]*)"\\].*#\\1=\\2#p'"""
    )
    return f"""if [ ! -e {_AWAY} ] || [ -e {_HERE} ]; then exit 0; fi
for peer in {peers}; do
    known=$({_ASK_PEER} $peer/members)
    # Without a name it is the new member. One that lags behind may still know the old one, at the same address.
    case $known in *'"peerURLs":["{own}"]}}'*) break;; esac
    known=
done
if [ -z "$known" ]; then echo "no other member knows of a new one on {node}"; exit 1; fi
set -e
members=$(echo "$known" | tr '{{' '\\n' | {pairs} | paste -s -d , -)
cp -p {_AWAY} {_AWAY}.new
sed -i -e '/^ *- --initial-cluster-state=/d' \\
    -e "s#^\\( *- --initial-cluster\\)=.*#\\1=$members\\n\\1-state=existing#" {_AWAY}.new
grep -qF -- "--initial-cluster=$members" {_AWAY}.new
mv {_AWAY}.new {_HERE}
{END_API_SERVER}"""


def _belongs(cluster: Map, node: str) -> str:
    """Return the script that checks whether a node's member is healthy, and another member knows it as started.

    A member that is alone in a second cluster is healthy, too. So both members must list the same members.
    """
    others = ",".join(etcd_client(other.address) for other in _others(cluster, node))
    return (
        f"{_HEALTHY} && known=$({ETCDCTL} --endpoints={others} member list) && "
        f"""echo "$known" | grep -qF ', started, {node}, ' && [ "$known" = "$({ETCDCTL} member list)" ]"""
    )


def _others(cluster: Map, node: str) -> list[Computer]:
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
