"""Certificates expire, are renewed and rotate;
a node refuses to join if the CA is not the pinned one.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from functools import partial
from pathlib import PurePosixPath

import yaml

from kubedrill.api import (
    API_PORT,
    CheckResult,
    File,
    JoinToken,
    Lab,
    Node,
    RenewCertificates,
    ShortKubeletCertificate,
    certificate_faults,
    checks,
    kubeadm_config,
    loadbalancer,
    pem_of,
    recovery,
    scenario,
    static_manifest,
    to_yaml,
    workload,
)

CURRENT, SHORT = certificate_faults.CURRENT, certificate_faults.SHORT
BALANCER = "load-balancer"
# Seconds for which the short certificates are valid. They are so short that the drill can watch
# them expire in real time.
VALID, KUBELET_VALID = 45, 40
# Seconds until the kubelet has its next certificate. A kubelet requests it after 70 to 90 % of the
# old one's life (jitteryDuration in client-go's util/certificate). kubeadm dates a certificate back
# by five minutes, so here the kubelet requests the next one as soon as it has started; one time in
# 17 up to 4 s later.
ROTATED = 3
# Seconds until each component is healthy again. The kubelet restarts the container of a static pod
# as soon as it notices. The API server is ready some 5 s later. Meanwhile the controller manager
# and the scheduler have exited, as they do if they cannot renew their lease for 10 s, and were
# restarted. A container that exits a second time within 10 minutes restarts after 10 s.
# https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy
RESTART = {"etcd": 6, "kube-apiserver": 9, "kube-controller-manager": 12, "kube-scheduler": 12}
PKI = "/etc/kubernetes/pki"
HASH = "openssl pkey -pubin -outform der | openssl dgst -sha256 -r | cut -d' ' -f1"
# Everything that a join would change: checksums of the files, and the process ID of the kubelet.
STATE = (
    "find /etc/kubernetes /var/lib/kubelet/config.yaml /var/lib/kubelet/pki -path "
    "/etc/kubernetes/kubedrill-removed "
    "-prune -o -type f -exec sha256sum {} + | sort -k 2; systemctl show kubelet --property MainPID"
)


@scenario(control_planes=1, workers=1, etcd="stacked", reuse=False)
def certificates(lab: Lab, *, renewed: bool = True) -> None:
    """Let a control plane's certificates expire, renew those of all control planes in turn,
    and refuse a false CA.

    In its negative control, nobody renews the expired certificates.
    """
    workload.run_hello(lab, 1)
    planes, worker = lab.control_planes(), lab.workers()[-1]
    several = len(planes) > 1
    settings = _settings(lab)
    lab.baseline(8)
    _pinned(lab, worker)

    victim = planes[-1]
    ends = lab.now() + VALID
    lab.command("kubeadm certs check-expiration")
    _told(lab, victim, settings)
    lab.say(
        f"{victim.name} gets certificates that expire in {VALID} s (certificateValidityPeriod: "
        f"{VALID}s in the "
        "ClusterConfiguration, v1beta4); its API server loads the new file without a restart"
    )
    lab.command(f"kubeadm certs renew all --config FILE     (on {victim.name})")
    short = _config(victim, settings, VALID)
    with lab.fault(
        RenewCertificates(victim.name, short, BALANCER if several else ""), role="a control plane"
    ):
        lab.from_now()
        lab.command(
            f"curl --cacert {PKI}/ca.crt https://{victim.address}:{API_PORT}/readyz     (on "
            f"{victim.name})"
        )
        lab.expect(
            f"clients refuse the API server of {victim.name}: its certificate has expired",
            lambda: (
                victim.run(
                    ["sh", "-c", certificate_faults.serving(victim.address)],
                    check=False,
                    show=False,
                ).stderr
            ),
            lambda said: ("expired" in said, said.partition("\n")[0] or "it responds"),
            within=VALID + 60,
            predicted=ends - lab.now(),
        )
        expired = lab.now()
        lab.hold(3)
        lab.command("kubeadm certs check-expiration")
        left = _told(lab, victim, settings)
        invalid = [name for name, residual in left.items() if residual <= 0]
        lab.require(
            "kubeadm reports every certificate as expired",
            len(invalid) == len(left) > 0,
            f"{len(invalid)} of {len(left)}",
        )
        if renewed:
            lab.change(
                f"renew the certificates of {victim.name} for a year, and restart its static pods"
            )
            lab.command(f"kubeadm certs renew all --config FILE     (on {victim.name})")
            victim.run(
                ["kubeadm", "certs", "renew", "all", "--config", "/dev/stdin"],
                stdin=_config(victim, settings),
                timeout=60,
            )
            _restarted(lab, victim)
        _in_again(lab, victim, several)
    ended = lab.now()
    for node in planes[:-1]:
        lab.say(
            f"renew the certificates of {node.name} before they expire, "
            "while the load balancer leaves it out"
        )
        lab.command(f"{loadbalancer.set_state(node.name, 'drain')[-1]}     (on {BALANCER})")
        lab.command(f"kubeadm certs renew all --config FILE     (on {node.name})")
        with lab.fault(RenewCertificates(node.name, _config(node, settings), BALANCER)):
            _restarted(lab, node)
            _in_again(lab, node, several)
    _rotation(lab, worker)
    lab.hold(3)

    lab.verify()
    recovery.note_help_of_balancer(lab)
    for node in planes:
        left = _told(lab, node, settings)
        lab.require(
            f"{node.name}: every certificate is valid for a year",
            min(left.values()) > 360 * 86400,
            f"the first expires in {min(left.values()) / 86400:.0f} days",
        )
    lab.fact("from the expiry to a control plane that is trusted again", f"{ended - expired:.1f} s")
    _felt(lab, several, (expired - 5, ended))
    lab.require_no_failure("service")
    lab.require_writes()


def _felt(lab: Lab, several: bool, between: tuple[float, float]) -> None:
    if several:
        for probe, limit in (("api-read", 2), ("api-write", 6)):
            lab.require_downtime(probe, limit)
        return
    for probe in ("api-read", "api-write"):
        lab.require_downtime(
            probe, 60, between=between, when="the certificate of the only API server expires"
        )


def _pinned(lab: Lab, worker: Node) -> None:
    """Try to join with the hash of another CA that has the same name,
    then check that the right hash is accepted.
    """
    endpoint = yaml.safe_load(
        lab.kubectl(
            "config", "view", "--minify", "--kubeconfig", "/etc/kubernetes/admin.conf", "-o", "json"
        ).stdout
    )["clusters"][0]["cluster"]["server"]
    true = _output(worker, f"openssl x509 -pubkey -noout -in {PKI}/ca.crt | {HASH}")
    false = _output(
        worker,
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj "
        "/CN=kubernetes "
        f"-keyout /dev/null 2>/dev/null | openssl x509 -pubkey -noout | {HASH}",
    )
    lab.say(
        f"{worker.name} tries to join with the hash of another CA, "
        "which has the same name and another key"
    )
    with lab.fault(JoinToken(worker.name)):
        secret = '(.data."token-id" | @base64d) + "." + (.data."token-secret" | @base64d)'
        token = (
            lab.control_planes()[0]
            .run(["sh", "-c", certificate_faults.tokens_of("kubedrill-", secret)], show=False)
            .stdout.split()[0]
        )
        before, nodes = _output(worker, STATE), lab.kubectl("get", "nodes,csr", "-o", "name").stdout
        lab.command(
            f"kubeadm join {endpoint.removeprefix('https://')} --token ... "
            "--discovery-token-ca-cert-hash "
            f"sha256:{false[:12]}...     (on {worker.name})"
        )
        worker.write(
            [File(certificate_faults.JOIN, join_file(worker.name, endpoint, token, false), 0o600)]
        )
        refused = worker.run(
            ["kubeadm", "join", "--config", certificate_faults.JOIN], check=False, timeout=120
        )
        said = refused.output.replace(token, "...").strip().splitlines()
        why = next((line for line in said if "pinned" in line), said[-1] if said else "nothing")
        lab.require(
            "kubeadm join refuses a CA with another hash",
            refused.status != 0 and "pinned" in why,
            why[-160:],
        )
        same = (
            _output(worker, STATE) == before
            and lab.kubectl("get", "nodes,csr", "-o", "name").stdout == nodes
        )
        lab.require(
            "the refused join changed no file, process, Node or certificate request",
            same,
            "all as before" if same else "something differs",
        )
        worker.write(
            [File(certificate_faults.JOIN, join_file(worker.name, endpoint, token, true), 0o600)]
        )
        lab.command(
            f"kubeadm join phase preflight ... sha256:{true[:12]}... "
            "    (the hash of this cluster's CA; checks only)"
        )
        right = worker.run(
            ["kubeadm", "join", "phase", "preflight", "--config", certificate_faults.JOIN],
            check=False,
            timeout=120,
        )
        lab.require(
            "kubeadm join accepts the hash of this cluster's CA",
            right.status == 0,
            f"status {right.status}",
        )


def _rotation(lab: Lab, worker: Node) -> None:
    """Check that a kubelet requests its next certificate by itself,
    long before the old one expires.
    """
    plane = lab.control_planes()[0]
    lab.say(
        f"the kubelet of {worker.name} gets a client certificate that expires in {KUBELET_VALID} s"
    )
    lab.command(
        f"kubeadm kubeconfig user --client-name system:node:{worker.name} --org system:nodes "
        f"--validity-period {KUBELET_VALID}s     (on {plane.name})"
    )
    lab.command(f"ln -sfn {SHORT} {CURRENT} && systemctl restart kubelet     (on {worker.name})")
    with lab.fault(ShortKubeletCertificate(worker.name)):
        made = plane.run(
            [
                "kubeadm",
                "kubeconfig",
                "user",
                "--config",
                "/dev/stdin",
                "--client-name",
                f"system:node:{worker.name}",
                "--org",
                "system:nodes",
                "--validity-period",
                f"{KUBELET_VALID}s",
            ],
            stdin=_settings(lab),
            show=False,
        ).stdout
        worker.write([File(SHORT, pem_of(made), 0o600)])
        worker.run(
            [
                "sh",
                "-c",
                f"ln -sfn {SHORT} {CURRENT} && systemctl restart kubelet",
            ]
        )
        lab.from_now()
        lab.command(f"ls -l {CURRENT}; kubectl get csr")
        look = f"openssl x509 -noout -checkend 86400 -in {CURRENT} || true; readlink -f {CURRENT}"
        found = lab.expect(
            "the kubelet has requested and received a new certificate",
            lambda: _output(worker, look),
            lambda text: (
                "will not expire" in text and SHORT not in text,
                text.replace("\n", ", "),
            ),
            within=KUBELET_VALID + 30,
            predicted=ROTATED,
        )
        lab.expect(
            "the old certificate has expired",
            lambda: (
                worker.run(
                    ["openssl", "x509", "-checkend", "0", "-noout", "-in", SHORT],
                    check=False,
                    show=False,
                ).status
            ),
            lambda status: (status == 1, "still waiting"),
            within=KUBELET_VALID + 20,
            predicted=KUBELET_VALID,
        )
        lab.expect(
            f"{worker.name} is Ready",
            lab.api.nodes,
            lambda nodes: checks.nodes_ready(nodes, [worker.name]),
            within=30,
        )
        lab.require(
            "the kubelet rotated its certificate",
            "kubelet-client-20" in found,
            PurePosixPath(found.split("\n")[-1]).name,
        )


def _restarted(lab: Lab, node: Node) -> None:
    """Stop the container of each static pod: only a new process reads the new certificates."""
    for component in certificate_faults.STATIC_PODS:
        before = _output(node, f'crictl ps --quiet --name "^{component}$"')
        lab.command(
            f"{certificate_faults.stop(f'$(crictl ps --quiet --name {component})')}     (on "
            f"{node.name})"
        )
        lab.from_now()
        if before:  # otherwise it is waiting for its next start, and will read them then
            node.run(["sh", "-c", certificate_faults.stop(before)], timeout=30)
        lab.expect(
            f"{component} of {node.name} runs in a new container, and is healthy",
            partial(_healthy, node, component, before),
            lambda verdict: verdict,
            within=90,
            predicted=RESTART[component],
        )


def _healthy(node: Node, component: str, before: str) -> CheckResult:
    now = _output(node, f'crictl ps --quiet --name "^{component}$"')
    if component == "kube-apiserver":  # its certificate must be valid, too
        answer = node.run(
            ["sh", "-c", certificate_faults.serving(node.address)], check=False, show=False
        )
        is_healthy, seen = answer.status == 0, answer.output
    else:
        is_healthy, seen = static_manifest.is_healthy(node, component)
    return bool(
        now
    ) and now != before and is_healthy, f"container {now[:12] or 'none'}, {seen[-120:]}"


def _in_again(lab: Lab, node: Node, several: bool) -> None:
    lab.from_now()
    lab.expect(
        f"the certificate of the API server of {node.name} is trusted",
        lambda: node.run(
            ["sh", "-c", certificate_faults.serving(node.address)], check=False, show=False
        ),
        lambda answer: (answer.status == 0, answer.output.strip().partition("\n")[0]),
        within=30,
        predicted=1,
    )
    if several:
        lab.node(BALANCER).run(loadbalancer.set_state(node.name, "ready"))
        recovery.await_balancer(lab, within=30)


def _told(lab: Lab, node: Node, settings: str) -> Mapping[str, float]:
    """Return what kubeadm says about the certificates of a control plane: {name: seconds left}."""
    text = node.run(
        ["kubeadm", "certs", "check-expiration", "--config", "/dev/stdin", "-o", "json"],
        stdin=_config(node, settings),
        show=False,
    ).stdout
    left = residuals(text)
    soon = min(left, key=lambda name: left[name])
    lab.say(
        f"{node.name}: {len(left)} certificates, the first to expire is {soon}: "
        f"{left[soon]:.0f} s left"
    )
    return left


def residuals(text: str) -> dict[str, float]:
    """Return the seconds that each certificate has left. CAs are not included.

    Args:
        text: output of `kubeadm certs check-expiration -o json`.
    """
    return {
        certificate["name"]: float(certificate["residualTime"])
        for certificate in json.loads(text)["certificates"]
        if not certificate.get("missing")
    }


def join_file(node: str, server: str, token: str, pin: str) -> str:
    """Return a JoinConfiguration that pins the CA by its hash.

    The node has joined already, so preflight checks are off.
    """
    return to_yaml(
        [
            {
                "apiVersion": kubeadm_config.API,
                "kind": "JoinConfiguration",
                "discovery": {
                    "bootstrapToken": {
                        "apiServerEndpoint": server.removeprefix("https://"),
                        "token": token,
                        "caCertHashes": [f"sha256:{pin}"],
                    }
                },
                "nodeRegistration": {
                    "name": node,
                    "criSocket": kubeadm_config.CRI_SOCKET,
                    "ignorePreflightErrors": ["all"],
                },
            }
        ]
    )


def _config(node: Node, settings: str, seconds: int | None = None) -> str:
    cluster = yaml.safe_load(settings)
    if seconds is not None:
        cluster["certificateValidityPeriod"] = f"{seconds}s"
    return kubeadm_config.phase_config(to_yaml([cluster]), node.name, node.address)


def _settings(lab: Lab) -> str:
    return lab.kubectl(
        "get",
        "configmap",
        "--namespace=kube-system",
        "kubeadm-config",
        "-o",
        "jsonpath={.data.ClusterConfiguration}",
    ).stdout


def _output(node: Node, script: str) -> str:
    return node.run(["sh", "-c", script], show=False).stdout.strip()
