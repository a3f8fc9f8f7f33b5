"""Who may do what: RBAC, node authorization, admission and anonymous requests;
and where refusals are logged.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

import yaml

from kubedrill.api import (
    API_PORT,
    HELLO_IMAGE,
    CheckResult,
    Lab,
    Node,
    PutFolder,
    Reconfigure,
    checks,
    config_faults,
    kubeadm_config,
    perform,
    scenario,
    static_manifest,
    to_yaml,
    workload,
)

COMPONENT = "kube-apiserver"
FOLDER = "/etc/kubernetes/kubedrill-audit"
LOG, POLICY = f"{FOLDER}/audit.log", f"{FOLDER}/policy.yaml"
READER = "reader"
ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
# Seconds, as measured by the drill configuration-change: the grace period of the old API server,
# the kubelet's next check, and the start of the new API server.
RESTART = 41
# Seconds. The only API server restarts twice. Each time, the controller manager and the scheduler
# exit, and exit again while the API server is still down. Before each further start, the kubelet
# waits longer: 10 s, 20 s, 40 s.
# https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy
CONTROLLERS = 40 + 20
SECRETS = f"/api/v1/namespaces/{workload.NAMESPACE}/secrets"
# Options of curl that identify the client: the token in the reader's pod, no credentials on a node,
# the certificate of a kubelet, and a token that nobody signed.
AS_READER = f'--cacert {ACCOUNT}/ca.crt --header "Authorization: Bearer $(cat {ACCOUNT}/token)"'
ON_NODE = "--cacert /etc/kubernetes/pki/ca.crt"
AS_KUBELET = f"{ON_NODE} --cert /var/lib/kubelet/pki/kubelet-client-current.pem"
AS_STRANGER = f"{ON_NODE} --header 'Authorization: Bearer no.such.token'"
PATCH = "--request PATCH --header 'Content-Type: application/merge-patch+json' --data"


@dataclass(frozen=True)
class AccessCheck:
    """A request, and the response that it must get.

    Args:
        client: options of curl that identify the client.
        user: the name that the audit log must give the client; '' if the client must not be
            recognized.
        decision: the expected decision of the authorizers, allow or forbid; '' if the request must
            not reach them.
        options: more options of curl.
        pod: send the request from the reader's pod instead of the worker.
    """

    what: str
    client: str
    path: str
    status: int
    user: str
    decision: str
    options: str = ""
    pod: bool = False


@dataclass(frozen=True)
class ApiResponse:
    """An answer: its HTTP status, the ID of the request in the audit log,
    and the message of a refusal.
    """

    status: int
    audit: str
    message: str


def trials(kubelet: str, other: str) -> list[AccessCheck]:
    """Return all requests of the drill.

    Args:
        kubelet: the node whose kubelet sends requests.
        other: another node.
    """
    reader, node = f"system:serviceaccount:{workload.NAMESPACE}:{READER}", f"system:node:{kubelet}"
    role = json.dumps({"metadata": {"labels": {"node-role.kubernetes.io/control-plane": ""}}})
    return [
        AccessCheck(
            "a token may list pods in its namespace",
            AS_READER,
            f"/api/v1/namespaces/{workload.NAMESPACE}/pods",
            200,
            reader,
            "allow",
            pod=True,
        ),
        AccessCheck(
            "the token may not read Secrets", AS_READER, SECRETS, 403, reader, "forbid", pod=True
        ),
        AccessCheck(
            "the token may not list pods in another namespace",
            AS_READER,
            "/api/v1/namespaces/kube-system/pods",
            403,
            reader,
            "forbid",
            pod=True,
        ),
        AccessCheck(
            "the token may not grant itself more permissions",
            AS_READER,
            f"/apis/rbac.authorization.k8s.io/v1/namespaces/{workload.NAMESPACE}/rolebindings",
            403,
            reader,
            "forbid",
            "--request POST --header 'Content-Type: application/json' --data '{}'",
            pod=True,
        ),
        AccessCheck(
            "a kubelet may read the Secret of a pod on its node",
            AS_KUBELET,
            f"{SECRETS}/of-{kubelet}",
            200,
            node,
            "allow",
        ),
        AccessCheck(
            "a kubelet may not read the Secret of a pod on another node",
            AS_KUBELET,
            f"{SECRETS}/of-{other}",
            403,
            node,
            "forbid",
        ),
        AccessCheck("a kubelet may not list Secrets", AS_KUBELET, SECRETS, 403, node, "forbid"),
        AccessCheck(
            "a kubelet may not change another Node",
            AS_KUBELET,
            f"/api/v1/nodes/{other}/status",
            403,
            node,
            "allow",
            f"{PATCH} '{{}}'",
        ),
        AccessCheck(
            "a kubelet may not label its node as a control plane",
            AS_KUBELET,
            f"/api/v1/nodes/{kubelet}",
            403,
            node,
            "allow",
            f"{PATCH} '{role}'",
        ),
        AccessCheck(
            "an anonymous client may read /livez",
            ON_NODE,
            "/livez",
            200,
            "system:anonymous",
            "allow",
        ),
        AccessCheck(
            "an anonymous client may not read Secrets",
            ON_NODE,
            SECRETS,
            403,
            "system:anonymous",
            "forbid",
        ),
        AccessCheck(
            "a token without a valid signature is refused, even for /livez",
            AS_STRANGER,
            "/livez",
            401,
            "",
            "",
        ),
    ]


@scenario(control_planes=1, workers=2, reuse=False)
def access(lab: Lab, *, guarded: bool = True) -> None:
    """Send forbidden requests: with a token, a kubelet's certificate, no credentials;
    find each one in the audit log.

    The audit log is switched on for the first control plane, whose API server is asked directly.

    In its negative control, a RoleBinding lets all nodes read Secrets.
    """
    plane, (worker, other) = lab.control_planes()[0], lab.workers()[:2]
    settings = lab.kubectl(
        "get",
        "configmap",
        "--namespace=kube-system",
        "kubeadm-config",
        "-o",
        "jsonpath={.data.ClusterConfiguration}",
    ).stdout
    _require_no_clash(plane, settings)
    lab.apply(workload.deployment("hello", 1), workload.service("hello", workload.NODE_PORT))
    lab.apply(*objects((worker.name, other.name)), *([] if guarded else [loose()]))
    workload.await_hello(lab, 1)
    lab.expect(
        "the reader's pod runs, and a pod with a Secret on each worker",
        lambda: lab.pods(READER),
        lambda pods: checks.pods_running(pods, 3),
        within=60,
    )
    lab.baseline(5)

    lab.say(
        f"switch on the audit log on {plane.name}: {POLICY} says which requests are logged to {LOG}"
    )
    lab.command(f"kubeadm init phase control-plane apiserver --config FILE     (on {plane.name})")
    balancer = "load-balancer" if len(lab.control_planes()) > 1 else ""
    config = kubeadm_config.phase_config(audited(settings), plane.name, plane.address)
    with (
        lab.fault(PutFolder(plane.name, FOLDER, (("policy.yaml", to_yaml([policy()])),))),
        lab.fault(Reconfigure(plane.name, COMPONENT, config, balancer), role="a control plane"),
    ):
        lab.expect(
            f"the API server of {plane.name} runs with an audit log",
            partial(perform.holds, lab.cluster, config_faults.as_written(plane.name, COMPONENT)),
            lambda verdict: (verdict[0], verdict[1].rpartition("exit status ")[2]),
            within=120,
            predicted=RESTART,
        )
        lab.expect(
            "the reader's pod reaches the API server again",
            lambda: _ask(lab, plane, worker, _livez()),
            lambda answer: (answer.status == 200, str(answer)),
            within=60,
        )
        for trial in trials(worker.name, other.name):
            _tried(lab, plane, worker, trial)
        _granted(lab, plane, worker)
        own = (
            f"crictl logs $(crictl ps --quiet --name '^{COMPONENT}$') 2>&1 | grep -c 'Unable to "
            "authenticate'"
        )
        log = plane.run(["sh", "-c", own], check=False, show=False)
        lab.command(f"crictl logs $(crictl ps --quiet --name {COMPONENT}) | grep authenticate")
        lab.fact(
            "the API server's own log tells of",
            f"{log.stdout.strip()} requests that it could not authenticate; "
            "only the audit log has forbidden requests",
        )
    # If this was the only API server, the controller manager and the scheduler have exited
    # meanwhile, and must restart.
    lab.apply(workload.deployment("hello", 2))
    workload.await_hello(
        lab,
        2,
        "the controller manager works: hello gets a second pod",
        within=120,
        predicted=5 if balancer else CONTROLLERS,
    )
    lab.hold(3)

    lab.verify()
    lab.fact(
        "the API of the audited control plane was down at most",
        f"{lab.figures('cp-1' if balancer else 'api-read').longest:.1f} s",
    )
    lab.require_no_failure("service")
    lab.require_writes()


def _tried(lab: Lab, plane: Node, worker: Node, trial: AccessCheck) -> None:
    """Send a request, and find it in the audit log by the ID in the response."""
    lab.command(
        f"{_line(plane, trial)}     (in {f'the pod {READER}' if trial.pod else worker.name})"
    )
    answer = lab.read(lambda: _ask(lab, plane, worker, trial))
    lab.require(
        f"{trial.what}: {trial.status}",
        answer.status == trial.status,
        f"{answer.status} {answer.message[:150]}".strip(),
    )
    lab.from_now()
    found = lab.expect(
        "the audit log has the request",
        lambda: _audit(plane, answer.audit),
        lambda entry: (bool(entry), f"no entry {answer.audit}"),
        within=10,
        predicted=0.5,
    )
    user, decision, code = told(found)
    lab.require(
        f"the audit log says: user {trial.user or 'none'}, decision {trial.decision or 'none'}",
        (user, decision, code) == (trial.user, trial.decision, trial.status),
        f"user {user or 'none'}, decision {decision or 'none'}, code {code}",
    )


def _granted(lab: Lab, plane: Node, worker: Node) -> None:
    """Check that new rights take effect at once, and so does their removal."""
    trial = AccessCheck("", AS_READER, SECRETS, 200, "", "", pod=True)
    for wanted, line in ((200, "create"), (403, "delete")):
        arguments = ["rolebinding", "more", "--namespace", workload.NAMESPACE]
        more = (
            ["--role=secrets", f"--serviceaccount={workload.NAMESPACE}:{READER}"]
            if line == "create"
            else []
        )
        lab.command(f"kubectl {' '.join([line, *arguments, *more])}")
        lab.kubectl(line, *arguments, *more)
        lab.from_now()
        lab.expect(
            f"the token's request for Secrets gets {wanted}",
            lambda: _ask(lab, plane, worker, trial),
            partial(_status, wanted),
            within=15,
            predicted=0.5,
        )


def _status(wanted: int, answer: ApiResponse) -> CheckResult:
    return answer.status == wanted, f"{answer.status} {answer.message}"


def _livez() -> AccessCheck:
    return AccessCheck("", AS_READER, "/livez", 200, "", "", pod=True)


def _line(plane: Node, trial: AccessCheck) -> str:
    options = f" {trial.options}" if trial.options else ""
    return (
        f"curl --include --silent {trial.client}{options} "
        f"https://{plane.address}:{API_PORT}{trial.path}"
    )


def _ask(lab: Lab, plane: Node, worker: Node, trial: AccessCheck) -> ApiResponse:
    line = _line(plane, trial).replace("curl ", "curl --max-time 5 ", 1)
    if trial.pod:
        return answer_of(lab.in_pod(READER, line).stdout)
    return answer_of(worker.run(["sh", "-c", line]).stdout)


def answer_of(text: str) -> ApiResponse:
    """Parse the output of `curl --include`."""
    head, _, body = text.replace("\r\n", "\n").partition("\n\n")
    first, *lines = head.split("\n")
    headers = {
        name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)
    }
    try:
        content: Any = json.loads(body)
    except ValueError:
        content = None
    message = content.get("message", "") if isinstance(content, dict) else ""
    words = first.split()
    return ApiResponse(
        int(words[1]) if len(words) > 1 else 0, headers.get("audit-id", ""), str(message)
    )


def _audit(plane: Node, identity: str) -> Mapping[str, Any]:
    if not identity:  # grep would find an empty ID in every line
        return {}
    lines = plane.run(["grep", "-F", identity, LOG], check=False, show=False).stdout.splitlines()
    # A client that was not recognized has only a ResponseStarted entry.
    entries: list[Mapping[str, Any]] = [json.loads(line) for line in lines]
    return entries[-1] if entries else {}


def told(entry: Mapping[str, Any]) -> tuple[str, str, int]:
    """Return the client, the authorizers' decision and the HTTP status from an entry of
    the audit log.
    """
    decision = (entry.get("annotations") or {}).get("authorization.k8s.io/decision", "")
    return (
        (entry.get("user") or {}).get("username", ""),
        decision,
        int(entry["responseStatus"]["code"]),
    )


def policy() -> dict[str, Any]:
    """Return an audit policy that logs who requested what, and the response.

    It leaves out the permanent requests of the cluster's own components.
    """
    return {
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "omitStages": ["RequestReceived"],
        "rules": [
            {"level": "None", "userGroups": ["system:masters", "kubeadm:cluster-admins"]},
            {
                "level": "None",
                "users": [
                    "system:apiserver",
                    "system:kube-controller-manager",
                    "system:kube-scheduler",
                ],
            },
            {"level": "Metadata"},
        ],
    }


def _require_no_clash(plane: Node, settings: str) -> None:
    """Stop before the first change if the audit log would replace the user's own,
    or drop a setting.
    """
    manifest = static_manifest.read(plane, COMPONENT)
    for name, _ in manifest.flags:
        if name.startswith("audit-"):
            raise manifest.clash(name, "the drill needs an audit log of its own")
    config_faults.require_no_edits(
        plane, COMPONENT, kubeadm_config.phase_config(settings, plane.name, plane.address)
    )


def audited(settings: str) -> str:
    """Return the ClusterConfiguration with an audit log for the API server."""
    flags = {"audit-policy-file": POLICY, "audit-log-path": LOG}
    flags |= {"audit-log-maxsize": "100", "audit-log-maxbackup": "1"}
    cluster = yaml.safe_load(kubeadm_config.with_arguments(settings, "apiServer", flags))
    volume = {"name": "audit", "hostPath": FOLDER, "mountPath": FOLDER, "pathType": "Directory"}
    cluster["apiServer"]["extraVolumes"] = [
        *(cluster["apiServer"].get("extraVolumes") or []),
        volume,
    ]
    return to_yaml([cluster])


def objects(nodes: Sequence[str]) -> list[dict[str, Any]]:
    """Return the reader with its rights and its pod,
    and for each node a pod with its own Secret.
    """
    pods = [_pod(READER, nodes[0], {"serviceAccountName": READER})]
    secrets = []
    for node in nodes:
        name = f"of-{node}"
        secrets.append(
            {**_object("v1", "Secret", name), "stringData": {"word": "none of your business"}}
        )
        volume = [{"name": "secret", "secret": {"secretName": name}}]
        pods.append(_pod(name, node, {"volumes": volume, "automountServiceAccountToken": False}))
    return [
        _object("v1", "ServiceAccount", READER),
        _role("pods", "pods", ["get", "list"]),
        _role("secrets", "secrets", ["get", "list"]),
        _binding(
            "pods",
            "pods",
            {"kind": "ServiceAccount", "name": READER, "namespace": workload.NAMESPACE},
        ),
        *secrets,
        *pods,
    ]


def loose() -> dict[str, Any]:
    """Return a RoleBinding that defeats node authorization:
    every kubelet may read every Secret in the namespace.
    """
    group = {"kind": "Group", "name": "system:nodes", "apiGroup": "rbac.authorization.k8s.io"}
    return _binding("loose", "secrets", group)


def _pod(name: str, node: str, more: Mapping[str, Any]) -> dict[str, Any]:
    container = {
        "name": "hello",
        "image": HELLO_IMAGE,
        "imagePullPolicy": "IfNotPresent",
        "resources": {"requests": workload.REQUESTS},
    }
    pod = _object("v1", "Pod", name)
    pod["metadata"]["labels"] = {"app": READER}
    return {
        **pod,
        "spec": {
            "nodeName": node,
            "terminationGracePeriodSeconds": 2,
            "containers": [container],
            **more,
        },
    }


def _role(name: str, resource: str, verbs: Sequence[str]) -> dict[str, Any]:
    rules = [{"apiGroups": [""], "resources": [resource], "verbs": list(verbs)}]
    return {**_object("rbac.authorization.k8s.io/v1", "Role", name), "rules": rules}


def _binding(name: str, role: str, subject: Mapping[str, str]) -> dict[str, Any]:
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": role}
    made = _object("rbac.authorization.k8s.io/v1", "RoleBinding", name)
    return {**made, "roleRef": reference, "subjects": [dict(subject)]}


def _object(version: str, kind: str, name: str) -> dict[str, Any]:
    return {
        "apiVersion": version,
        "kind": kind,
        "metadata": {"name": name, "namespace": workload.NAMESPACE},
    }
