"""`NodeShell`, a privileged pod on one node,
which runs commands as if they were typed on the node itself.

Whoever deletes the pod heals the node at once, even if its kubelet is stopped.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from typing import Any

from kubedrill.errors import Busy, CommandFailed, KubedrillError
from kubedrill.kube.namespace_removal import NamespaceRemover
from kubedrill.kube.network import to_yaml
from kubedrill.remote import rights, switch
from kubedrill.remote.objects import OWNER
from kubedrill.remote.rights import Kubectl
from kubedrill.system.locks import Owner
from kubedrill.system.shell import Result, pasteable
from kubedrill.system.wait import CheckResult, until

# The pod always has this name, so there is never more than one: kubedrill breaks one node at a
# time. The name cannot change: Roles that administrators have applied let the pod watch itself by
# it.
POD = "hand"
# Seconds after which the kubelet ends a pod that a killed drill left.
_LIFE = 3600
# Seconds until the pod runs. The node may have to pull its image.
_STARTED = 180
# Annotation of the pod: the machine whose drill created it.
_MACHINE = "kubedrill/computer"
# What kubectl says if the pod was deleted or has ended.
_GONE = (
    f'pods "{POD}" not found',
    f'container not found ("{POD}")',
    "cannot exec into a deleted pod",
    "completed pod",
)
# What the API says if the next try may succeed: the controller manager gives a new namespace its
# ServiceAccount.
_AGAIN = ("AlreadyExists", 'serviceaccount "default" not found')
# Enters the namespaces of the node's first process. Not every image has nsenter, but nearly every
# node does. Its libraries are the node's, too, so the node's dynamic linker starts it.
_ENTER = """
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export PATH
set -- -t 1 -m -u -i -n -p -- "$@"
if command -v nsenter >/dev/null; then exec nsenter "$@"; fi
root=/proc/1/root
for linker in $root/lib64/ld-linux-x86-64.so.2 $root/lib/ld-linux-aarch64.so.1; do
    if test -e $linker; then
        libraries=$(printf "$root%s:" /usr/lib64 /usr/lib/x86_64-linux-gnu /usr/lib/aarch64-linux-gnu /usr/lib)
        exec $linker --library-path "$libraries" $root/usr/bin/nsenter "$@"
    fi
done
echo "neither the image nor the node has nsenter" >&2
exit 127
"""  # noqa: E501


# The pod's own process. Somebody who deletes the pod wants the node back, but a stopped kubelet
# cannot tell the pod. So the pod asks the API, and then undoes at once what the node would undo
# later by itself.
_WATCH = """
trap : TERM
account=/var/run/secrets/kubernetes.io/serviceaccount
case $KUBERNETES_SERVICE_HOST in *:*) host="[$KUBERNETES_SERVICE_HOST]" ;; *) host=$KUBERNETES_SERVICE_HOST ;; esac
until curl --silent --max-time 5 --cacert $account/ca.crt --header "Authorization: Bearer $(cat $account/token)" \\
    "https://$host:$KUBERNETES_SERVICE_PORT/api/v1/namespaces/$1/pods/$2" | grep -q '"deletionTimestamp":'; do
    sleep 1
done
exec sh -c "$3" sh sh -c "$4"
"""  # noqa: E501


class NodeShell:
    """A privileged pod on one node. It is created when the first command runs.

    Args:
        image: an image with a shell and curl, which the node has or can pull.
    """

    def __init__(self, kubectl: Kubectl, node: str, image: str, pull_secret: str = "") -> None:
        self._kubectl, self._node = kubectl, node
        self._pod = pod(node, image, pull_secret)
        self._there = False

    def run(
        self,
        argv: Sequence[str],
        *,
        stdin: str | None = None,
        check: bool = True,
        timeout: float | None = None,
    ) -> Result:
        """Run a command on the node, as root, in the namespaces of its first process.

        Raises:
            CommandFailed: the exit status was not 0 (with `check`), the command ran out of time, or
                the node's kubelet does not answer.
            Busy: another drill has such a pod.
            KubedrillError: the cluster refuses the pod.
            TimedOut: the pod does not start.
        """
        if not self._there:
            self._create()
        told = ("--stdin",) if stdin is not None else ()
        inside = (
            "exec",
            "--namespace",
            rights.NODES,
            POD,
            *told,
            "--",
            "sh",
            "-c",
            _ENTER,
            "sh",
            *argv,
        )
        try:
            result = self._kubectl(*inside, stdin=stdin, check=False, timeout=timeout or 90)
        except CommandFailed as error:
            raise CommandFailed(pasteable(argv), error.status, error.output, self._node) from None
        self._there = not any(words in result.stderr for words in _GONE)
        if (check or not self._there) and result.status != 0:
            raise CommandFailed(pasteable(argv), result.status, result.output, self._node)
        return result

    def _create(self) -> None:
        """Create the pod, and wait until it runs."""
        if not self._kubectl(
            "get", "namespace", rights.NODES, "--ignore-not-found", "-o", "name"
        ).stdout:
            space, *rest = rights.own_objects(rights.NODES)
            space["metadata"]["labels"] |= OWNER
            self._order([space, *rest])
        until(
            self._try,
            _runs,
            within=_STARTED,
            every=0.5,
            what=f"the privileged pod on {self._node} runs",
            transient=(CommandFailed,),
        )
        self._there = True

    def _try(self) -> dict[str, Any]:
        """Return the pod. Create it if it is missing.

        Raises:
            Busy: the pod belongs to another drill.
        """
        said = self._kubectl(
            "get", "pod", "--namespace", rights.NODES, POD, "--ignore-not-found", "-o", "json"
        ).stdout
        if not said:
            self._order([self._pod])
            return {}
        found: dict[str, Any] = json.loads(said)
        # Its time limit has ended.
        if found.get("status", {}).get("phase") in ("Succeeded", "Failed"):
            self._kubectl("delete", "pod", "--namespace", rights.NODES, POD, "--ignore-not-found")
            return {}
        if "deletionTimestamp" in found["metadata"] or (
            _is_mine(found) and found["spec"]["nodeName"] == self._node
        ):
            return found
        raise Busy(
            f"another drill breaks the node {found['spec']['nodeName']}; "
            "only one node is broken at a time",
            todo=[f"if no drill is running: kubectl delete pod --namespace {rights.NODES} {POD}"],
        )

    def _order(self, objects: Sequence[dict[str, Any]]) -> None:
        done = self._kubectl("create", "-f", "-", stdin=to_yaml(objects), check=False)
        if done.status != 0 and not any(words in done.stderr for words in _AGAIN):
            raise KubedrillError(
                f"the cluster refuses a privileged pod on {self._node}",
                evidence=done.output.splitlines()[-5:],
                todo=["see what the cluster allows: invoke doctor --allow nodes --context NAME"],
            )


def remove(kubectl: Kubectl, say: Callable[[str], None] = lambda _: None) -> None:
    """Remove the pod of this host's drills, and the namespace if kubedrill created it.

    The pod undoes whatever is still armed on its node.
    """
    where = ("--namespace", rights.NODES, "--ignore-not-found")
    said = kubectl("get", "pod", POD, *where, "-o", "json", check=False).stdout
    if not said or not _is_mine(json.loads(said)):
        return
    kubectl("delete", "pod", POD, *where, "--timeout=60s")
    labels = json.loads(kubectl("get", "namespace", rights.NODES, "-o", "json").stdout)["metadata"][
        "labels"
    ]
    if OWNER.items() <= labels.items():
        NamespaceRemover(kubectl, say).remove(rights.NODES)


def pod(node: str, image: str, pull_secret: str = "") -> dict[str, Any]:
    """Return the privileged pod for a node. No scheduler places it, and no taint evicts it."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": POD,
            "namespace": rights.NODES,
            "annotations": {_MACHINE: Owner.me().boot},
        },
        "spec": {
            "nodeName": node,
            "hostPID": True,
            "hostNetwork": True,
            "activeDeadlineSeconds": _LIFE,
            "terminationGracePeriodSeconds": 20,
            "restartPolicy": "Never",
            "tolerations": [{"operator": "Exists"}],
            **({"imagePullSecrets": [{"name": pull_secret}]} if pull_secret else {}),
            "containers": [
                {
                    "name": POD,
                    "image": image,
                    "imagePullPolicy": "IfNotPresent",
                    "command": ["sh", "-c", _WATCH, "sh", rights.NODES, POD, _ENTER, switch.NOW],
                    "securityContext": {"privileged": True},
                }
            ],
        },
    }


def _is_mine(found: dict[str, Any]) -> bool:
    return bool(found["metadata"].get("annotations", {}).get(_MACHINE) == Owner.me().boot)


def _runs(found: dict[str, Any]) -> CheckResult:
    status = found.get("status", {})
    if "deletionTimestamp" in found.get("metadata", {}):
        return False, "the pod of the last fault is still ending"
    waiting = [
        container.get("state", {}).get("waiting", {})
        for container in status.get("containerStatuses", [])
    ]
    why = "; ".join(
        f"{item['reason']}: {item.get('message', '')}" for item in waiting if item.get("reason")
    )
    return status.get("phase") == "Running", why or status.get("phase", "the pod was just created")


# Name of earlier releases.
Hand = NodeShell
