"""Rights that drills need in a cluster that kubedrill did not create:
one table for questions and for RBAC.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any, Protocol

from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.kube.network import to_yaml
from kubedrill.probes import manifest
from kubedrill.system.shell import Result

# Namespace of the privileged pod through which kubedrill breaks a node.
NODES = "kubedrill-nodes"
# Questions that one kubectl process asks, and processes at the same time.
_BATCH, _PROCESSES = 25, 4
# Parts of a list of missing rights that a message names.
_NAMED = 3
_READ = ("get", "list", "watch")
_ALL = (*_READ, "create", "update", "patch", "delete")
_GROUP = "group:"
_SERVICE_ACCOUNT = re.compile(r"system:serviceaccount:([^:]+):([^:]+)")


class Kubectl(Protocol):
    """Runs kubectl with a user's credentials: `Login.kubectl`."""

    def __call__(
        self, *arguments: str, stdin: str | None = None, check: bool = True, timeout: float = 90
    ) -> Result:
        """Run kubectl."""
        ...


@dataclass(frozen=True)
class Right:
    """One verb on one resource.

    Args:
        group: the API group; '' for the core group.
        resource: with its subresource, such as pods/exec.
        namespace: '' for the whole cluster.
        name: the only object that is meant; '' for all.
    """

    verb: str
    group: str
    resource: str
    namespace: str = ""
    name: str = ""


@dataclass(frozen=True)
class Rule:
    """Several rights, as RBAC grants them. See `Right`."""

    group: str
    resources: tuple[str, ...]
    verbs: tuple[str, ...]
    namespace: str = ""
    names: tuple[str, ...] = ()

    def rights(self) -> Iterator[Right]:
        """Return each verb on each resource."""
        for resource in self.resources:
            for name in self.names or ("",):
                for verb in self.verbs:
                    yield Right(verb, self.group, resource, self.namespace, name)


def _there(namespace: str) -> Rule:
    """Return the right to see one of kubedrill's namespaces.

    An administrator creates them. Whoever may change a namespace may also change its Pod Security
    level.
    """
    return Rule("", ("namespaces",), ("get",), namespace)


_LOOK = (
    Rule("", ("events", "nodes", "pods"), _READ),
    _there(manifest.NAMESPACE),
    Rule("", ("configmaps", "pods", "services"), _ALL, manifest.NAMESPACE),
    Rule("", ("pods/log",), ("get",), manifest.NAMESPACE),
    # kubectl exec sends a GET that becomes a WebSocket. The API server also asks for `create`.
    Rule("", ("pods/exec",), ("get", "create"), manifest.NAMESPACE),
    Rule("apps", ("deployments",), _ALL, manifest.NAMESPACE),
    Rule("policy", ("poddisruptionbudgets",), _ALL, manifest.NAMESPACE),
)
_DRAIN = (Rule("", ("nodes",), ("patch",)), Rule("", ("pods/eviction",), ("create",)))
_DNS = (
    Rule("", ("configmaps",), ("get", "patch"), "kube-system", ("coredns",)),
    Rule("apps", ("deployments",), _READ, "kube-system", ("coredns",)),
    Rule("apps", ("deployments/scale",), ("get", "patch", "update"), "kube-system", ("coredns",)),
    Rule("", ("pods",), ("patch", "delete"), "kube-system"),
    Rule("", ("pods/log",), ("get",), "kube-system"),
)
_NODE = (
    _there(NODES),
    Rule("", ("pods",), (*_READ, "create", "delete"), NODES),
    Rule("", ("pods/exec",), ("get", "create"), NODES),
)
# What a check-up reads, and its drill needs.
_CHECKUP = (
    *_LOOK,
    *_DRAIN,
    Rule("", ("services",), _READ),
    Rule("apps", ("deployments", "statefulsets"), _READ),
    Rule("policy", ("poddisruptionbudgets",), _READ),
)
# Without these, a check-up leaves something out and a drill explains less; both say so. Older roles
# lack them.
OPTIONAL = (
    Rule("apps", ("daemonsets",), _READ),
    Rule("autoscaling", ("horizontalpodautoscalers",), _READ),
    Rule("batch", ("cronjobs",), _READ),
    Rule("", ("namespaces", "resourcequotas"), _READ),
    Rule("networking.k8s.io", ("ingresses", "networkpolicies"), _READ),
    Rule("discovery.k8s.io", ("endpointslices",), _READ),
    Rule(
        "admissionregistration.k8s.io",
        ("mutatingwebhookconfigurations", "validatingwebhookconfigurations"),
        _READ,
    ),
    Rule("", ("secrets",), ("create",), manifest.NAMESPACE),
    Rule("", ("secrets",), ("get", "patch", "delete"), manifest.NAMESPACE, ("probe-requests",)),
)
# What each fault needs that only calls the API.
FAULTS: Mapping[str, tuple[Rule, ...]] = {
    "cordon, taint": _DRAIN[:1],
    "drain": _DRAIN,
    "change CoreDNS": _DNS,
}
CHECKUP = "checkup"
# What each drill needs, and the task `checkup`. The first part needs only the API, the second one
# breaks nodes.
BY_API: Mapping[str, tuple[Rule, ...]] = {
    "hello": _LOOK,
    "drain": (*_LOOK, *_DRAIN),
    "dns": (*_LOOK, *_DNS),
    CHECKUP: _CHECKUP,
}
ON_NODES: Mapping[str, tuple[Rule, ...]] = {
    "node-failure": (*_LOOK, *_NODE),
    "static-pods": (*_LOOK, *_DRAIN, *_NODE),
}

# The level of `--allow` at which drills may break nodes, too.
BREAK_NODES = "nodes"


def drills(allow: str) -> Mapping[str, tuple[Rule, ...]]:
    """Return what each drill needs that a user allows.

    Args:
        allow: 'api' or '' for drills that only call the API, 'nodes' for those that break nodes,
            too.
    """
    if allow not in ("", "api", BREAK_NODES):
        raise InvalidSpec(
            f"--allow takes api or nodes, not '{allow}'",
            todo=["write --allow nodes, or leave it out"],
        )
    return {**BY_API, **(ON_NODES if allow == BREAK_NODES else {})}


def missing(kubectl: Kubectl, rules: Iterable[Rule]) -> list[Right]:
    """Return the rights that the user lacks. The API decides, whatever grants the rights."""
    rights = list(dict.fromkeys(right for rule in rules for right in rule.rights()))
    batches = [rights[start : start + _BATCH] for start in range(0, len(rights), _BATCH)]
    with ThreadPoolExecutor(_PROCESSES) as pool:
        allowed = [
            answer
            for answers in pool.map(lambda batch: _ask(kubectl, batch), batches)
            for answer in answers
        ]
    return [right for right, ok in zip(rights, allowed, strict=True) if not ok]


def require(kubectl: Kubectl, drill: str) -> None:
    """Raise if the user lacks a right that a drill needs. Nothing is changed."""
    if lacking := missing(kubectl, {**BY_API, **ON_NODES}[drill]):
        level = "nodes" if drill in ON_NODES else "api"
        raise KubedrillError(
            f"the drill {drill} needs permissions that you lack: {described(lacking)}",
            todo=[
                "print them for an administrator: "
                f"invoke doctor --context NAME --allow {level} --rbac"
            ],
        )


def whoami(kubectl: Kubectl) -> str:
    """Return the name by which the API knows the user.

    Raises:
        KubedrillError: the API does not tell, as before Kubernetes 1.28.
    """
    said = kubectl("auth", "whoami", "-o", "jsonpath={.status.userInfo.username}", check=False)
    if said.status or not said.stdout:
        raise KubedrillError(
            "the API does not tell your user name",
            evidence=said.output.splitlines()[-3:],
            todo=["name the user yourself: --user NAME"],
        )
    return said.stdout


def groups(kubectl: Kubectl) -> list[str]:
    """Return the groups of the user, without those that Kubernetes itself adds."""
    said = kubectl(
        "auth", "whoami", "-o", "jsonpath={.status.userInfo.groups[*]}", check=False
    ).stdout
    return [name for name in said.split() if not name.startswith("system:")]


def is_session(user: str) -> bool:
    """Return whether a user may have another name after the next login.

    On EKS, a role's ends with the session's.
    """
    return ":assumed-role/" in user


def described(rights: Sequence[Right]) -> str:
    """Return rights in words, such as 'patch nodes; get, list pods, services in kubedrill'."""
    verbs: dict[tuple[str, str], list[str]] = {}
    for right in rights:
        what = f"{right.resource}{f' {right.name}' if right.name else ''}"
        verbs.setdefault((what, right.namespace), []).append(right.verb)
    things: dict[tuple[str, str], list[str]] = {}
    for (what, namespace), found in verbs.items():
        things.setdefault((", ".join(found), namespace), []).append(what)
    lines = [
        f"{how} {', '.join(what)}{f' in {where}' if where else ''}"
        for (how, where), what in things.items()
    ]
    more = len(lines) - _NAMED
    return "; ".join(lines[:_NAMED]) + (f"; and {more} more" if more > 0 else "")


def rbac(user: str, rules: Iterable[Rule]) -> str:
    """Return the objects that give a user these rights, as YAML for `kubectl apply`.

    Args:
        user: the name by which the API knows the user. A ServiceAccount,
            system:serviceaccount:NAMESPACE:NAME, is created if it is missing, as is its namespace.
            group:NAME is a group.
    """
    wanted = list(dict.fromkeys(rules))
    own = [rule.namespace for rule in wanted if rule.resources == ("namespaces",)]
    account = _SERVICE_ACCOUNT.fullmatch(user)
    if account:
        subject = {"kind": "ServiceAccount", "namespace": account[1], "name": account[2]}
    else:
        kind = "Group" if user.startswith(_GROUP) else "User"
        subject = {
            "kind": kind,
            "apiGroup": "rbac.authorization.k8s.io",
            "name": user.removeprefix(_GROUP),
        }
    spaces = dict.fromkeys([*own, account[1]] if account else own)
    objects = [item for name in spaces for item in own_objects(name)]
    if account:
        about = {"namespace": account[1], "name": account[2]}
        objects.append({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": about})
    for place in dict.fromkeys(rule.namespace for rule in wanted):
        of_user = f"kubedrill:{re.sub('[/%]', '-', user)}"  # names may contain all other characters
        objects += _role(
            "kubedrill", [rule for rule in wanted if rule.namespace == place], of_user, subject
        )
    return to_yaml(objects)


def own_objects(namespace: str) -> list[dict[str, Any]]:
    """Return one of kubedrill's namespaces, and what belongs to it.

    The one for the privileged pod has the Pod Security label that such a pod needs. The pod may
    read itself, to notice that somebody deletes it.
    """
    made: dict[str, Any] = {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": namespace},
    }
    if namespace != NODES:
        return [made]
    made["metadata"]["labels"] = {"pod-security.kubernetes.io/enforce": "privileged"}
    account = {"kind": "ServiceAccount", "namespace": namespace, "name": "default"}
    return [
        made,
        *_role("hand", [Rule("", ("pods",), ("get",), namespace, ("hand",))], "hand", account),
    ]


def _role(
    name: str, rules: Sequence[Rule], binding: str, subject: Mapping[str, str]
) -> list[dict[str, Any]]:
    """Return a role for rules that all have the same namespace, and its binding."""
    place, group = rules[0].namespace, "rbac.authorization.k8s.io"
    kind, where = ("Role", {"namespace": place}) if place else ("ClusterRole", {})
    granted = [
        {
            "apiGroups": [rule.group],
            "resources": list(rule.resources),
            **({"resourceNames": list(rule.names)} if rule.names else {}),
            "verbs": list(rule.verbs),
        }
        for rule in rules
    ]
    return [
        {
            "apiVersion": f"{group}/v1",
            "kind": kind,
            "metadata": {**where, "name": name},
            "rules": granted,
        },
        {
            "apiVersion": f"{group}/v1",
            "kind": f"{kind}Binding",
            "metadata": {**where, "name": binding},
            "roleRef": {"apiGroup": group, "kind": kind, "name": name},
            "subjects": [dict(subject)],
        },
    ]


def _ask(kubectl: Kubectl, rights: Sequence[Right]) -> list[bool]:
    reviews = [
        {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SelfSubjectAccessReview",
            "spec": {"resourceAttributes": _attributes(right)},
        }
        for right in rights
    ]
    form = 'jsonpath={.status.allowed}{"\\n"}'
    said = kubectl(
        "create", "--validate=false", "-f", "-", "-o", form, stdin=to_yaml(reviews)
    ).stdout.split()
    if len(said) != len(rights):
        raise KubedrillError(
            "the API did not say which permissions you have",
            evidence=said[-3:],
            todo=["see whether kubectl gets a response: kubectl auth can-i --list"],
        )
    return [answer == "true" for answer in said]


def _attributes(right: Right) -> dict[str, str]:
    resource, _, part = right.resource.partition("/")
    return {
        "verb": right.verb,
        "group": right.group,
        "resource": resource,
        "subresource": part,
        "namespace": right.namespace,
        "name": right.name,
    }
