"""An audit log that tells who watches what, and who holds which Lease.

https://kubernetes.io/docs/tasks/debug/debug-cluster/audit/
"""

from __future__ import annotations

import json
import shlex
from dataclasses import dataclass

from kubedrill.faults.config import as_written
from kubedrill.faults.model import Command, Map, OnNodes, Plan, StateIs, Text, Together, node_name
from kubedrill.faults.pods import MANIFESTS

_DIRECTORY = "/etc/kubernetes/kubedrill-watches"
LOG = f"{_DIRECTORY}/audit.log"
_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [
        {"level": "None", "userGroups": ["system:masters", "kubeadm:cluster-admins"]},
        {"level": "Metadata", "verbs": ["watch", "list"]},
        {"level": "None", "userGroups": ["system:nodes"]},
        {
            "level": "Metadata",
            "verbs": ["create", "update", "patch"],
            "resources": [{"group": "coordination.k8s.io", "resources": ["leases"]}],
        },
    ],
}
_MANIFEST = f"{MANIFESTS}/kube-apiserver.yaml"
_SAVED = f"{_DIRECTORY}/kube-apiserver.yaml"
_NEW = f"{_DIRECTORY}/new.yaml"
_ADDITIONS = {
    "    - kube-apiserver": (f"    - --audit-policy-file={_DIRECTORY}/policy.json\\n    - --audit-log-path={LOG}"),
    "    volumeMounts:": f"    - {{name: watches, mountPath: {_DIRECTORY}}}",
    "  volumes:": f"  - {{name: watches, hostPath: {{path: {_DIRECTORY}}}}}",
}
# With open watches, an API server takes its whole grace period to end, and accepts no request
# meanwhile. Leaders would lose their Leases.
_END_OLD = "for id in $old; do crictl stop --timeout 0 $id || true; done"
_FIND_OLD = "old=$(crictl ps --quiet --name '^kube-apiserver$')"
_HAS_NONE = (
    f"test -e {_MANIFEST} || {{ echo the API server is no static pod; exit 1; }}; "
    f"if grep -q -e --audit-policy-file {_MANIFEST}; "
    "then echo the API server has an audit policy already, and takes only one; exit 1; fi"
)


@dataclass(frozen=True)
class AuditWatches(OnNodes):
    """API servers that write `LOG`. Both the change and its undo restart them.

    The log has no content of any object.
    """

    name = "audit watches"
    sentence = Text("switch on the audit log of {self.subject}")

    def plans(self, cluster: Map, mark: str) -> tuple[Plan, ...]:
        nodes = [node_name(cluster, node) for node in self.nodes]
        expressions = [f"s#^{line}$#&\\n{added}#" for line, added in _ADDITIONS.items()]
        change = f"""set -e
mkdir -p {_DIRECTORY}
cat >{_DIRECTORY}/policy.json
cp -p {_MANIFEST} {_NEW}
mv {_NEW} {_SAVED}
cp -p {_SAVED} {_NEW}
sed -i {shlex.quote(";".join(expressions))} {_NEW}
{_FIND_OLD}
mv {_NEW} {_MANIFEST}
{_END_OLD}"""
        undo = f"if test -e {_SAVED}; then {_FIND_OLD}; mv {_SAVED} {_MANIFEST}; {_END_OLD}; fi"
        policy = json.dumps(_POLICY)
        return (
            Plan(
                before=(
                    *(StateIs(node, "running") for node in nodes),
                    *(Command.shell(node, _HAS_NONE) for node in nodes),
                ),
                inject=(Together(tuple(Command.shell(node, change, stdin=policy) for node in nodes)),),
                undo=(
                    *(Command.shell(node, undo) for node in nodes),
                    *(as_written(node, "kube-apiserver") for node in nodes),
                    *(Command(node, ("rm", "-rf", _DIRECTORY)) for node in nodes),
                ),
                healed=tuple(Command(node, ("test", "!", "-e", _DIRECTORY)) for node in nodes),
            ),
        )
