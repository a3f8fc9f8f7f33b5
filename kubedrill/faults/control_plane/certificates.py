"""Faults of certificates and tokens: certificates that expire soon, and tokens to join.

No clock is changed: the certificates are issued for a short time. See
https://kubernetes.io/docs/reference/config-api/kubeadm-config.v1beta4/ (certificateValidityPeriod)
and https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-certs/
"""

from __future__ import annotations

from dataclasses import dataclass

from kubedrill._renamed import OldName, old_parameters
from kubedrill.faults.control_plane.config import at_balancer
from kubedrill.faults.model import (
    ANY_CONTROL_PLANE,
    ClusterView,
    Command,
    OnNode,
    Plan,
    StateIs,
    Text,
    node_name,
)
from kubedrill.faults.pods import REMOVED
from kubedrill.kube.components import loadbalancer
from kubedrill.kube.components.static_pods import STATIC_PODS as STATIC_PODS
from kubedrill.kube.components.static_pods import restart as restart
from kubedrill.kube.components.static_pods import stop as stop

KUBELET_PKI = "/var/lib/kubelet/pki"
CURRENT = f"{KUBELET_PKI}/kubelet-client-current.pem"
SHORT = f"{KUBELET_PKI}/kubelet-client-short.pem"
JOIN = f"{REMOVED}/join.yaml"
_HOME = "/etc/kubernetes"
# Kubeconfigs that `kubeadm certs renew all` writes. The kubelet's own is not among them.
_CONFIGS = "admin.conf super-admin.conf controller-manager.conf scheduler.conf"
# A certificate expires soon if it has fewer seconds left than this: a day and some hours.
_SOON = 100000
# Succeeds if no certificate expires soon.
_LONG = f"""long() {{
    for f in {_HOME}/pki/*.crt {_HOME}/pki/etcd/*.crt; do
        openssl x509 -checkend {_SOON} -noout -in "$f" >/dev/null || return 1
    done
    for c in {_CONFIGS}; do
        [ -e {_HOME}/$c ] || continue
        sed -n 's/^ *client-certificate-data: //p' {_HOME}/$c | base64 -d |
            openssl x509 -checkend {_SOON} -noout >/dev/null || return 1
    done
}}"""

# Takes from the archive $1 each certificate that expires soon, after its key. All other files may
# be newer on purpose.
_RESTORE_SHORT = f"""restore_short() {{
    for f in $(tar -tf "$1" | grep -E '[.](crt|conf)$'); do
        key=${{f%.crt}}.key
        if [ "${{f%.conf}}" != "$f" ]; then
            sed -n 's/^ *client-certificate-data: //p' {_HOME}/$f | base64 -d |
                openssl x509 -checkend {_SOON} -noout >/dev/null && continue
        else
            openssl x509 -checkend {_SOON} -noout -in {_HOME}/$f >/dev/null && continue
            if tar -tf "$1" "$key" >/dev/null 2>&1; then tar -C {_HOME} -xpf "$1" "$key"; fi
        fi
        tar -C {_HOME} -xpf "$1" "$f"
    done
}}"""


@old_parameters(entrance="load_balancer")
@dataclass(frozen=True)
class RenewCertificates(OnNode):
    """The certificates of a control plane, all renewed by kubeadm with a given configuration.

    If all certificates are valid for more than a day, the undo keeps them, because they are as good
    as the old ones. For each certificate that expires sooner, the undo restores the saved one. Then
    it restarts the static pods.

    Args:
        config: YAML with kubeadm's InitConfiguration of that node and the ClusterConfiguration.
        load_balancer: its name, or '' if there is none. It sends no new connections to this control
            plane meanwhile. The drill admits the control plane again once it serves
            (loadbalancer.set_state); the undo does so in any case.
    """

    needs_consent = True
    name = "renew certificates"
    sentence = Text("renew the certificates of {self.node}")
    config: str
    load_balancer: str = ""

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        node = node_name(cluster, self.node)
        saved, back = f"{REMOVED}/certificates.{mark}.tar", f"{REMOVED}/certificates.{mark}.back"
        save = (
            f"umask 077; mkdir -p {REMOVED} && cd {_HOME} && "
            f"tar -cpf {saved}.new pki $(ls {_CONFIGS} 2>/dev/null) && mv {saved}.new {saved}"
        )
        # If an undo was interrupted while it restored files, the next one continues, whatever the
        # files look like by then.
        undo = (
            f"{_LONG}\n{_RESTORE_SHORT}\nset -e\n"
            f"if [ -e {saved} ] && {{ [ -e {back} ] || ! long; }}; then\n"
            f"    touch {back}\n    restore_short {saved}\n    {restart()}\nfi\n"
            f"rm -f {saved} {saved}.new {back}\nrmdir {REMOVED} 2>/dev/null || true"
        )
        long = Command.shell(node, f"{_LONG}\nlong")
        serves = Command.shell(node, serving(cluster.node(node).address))
        renew = ("kubeadm", "certs", "renew", "all", "--config", "/dev/stdin")
        return (
            Plan(
                before=(StateIs(node, "running"), long),
                inject=(
                    *at_balancer(
                        cluster, self.load_balancer, loadbalancer.set_state(node, "drain")
                    ),
                    Command.shell(node, save),
                    Command(node, renew, stdin=self.config),
                ),
                undo=(
                    Command.shell(node, undo, timeout=120),
                    # This check is an action, because the undo repeats actions until they work. So
                    # the load balancer sends no connections to an API server that does not serve.
                    *([serves] if self.load_balancer else []),
                    *at_balancer(
                        cluster, self.load_balancer, loadbalancer.set_state(node, "ready")
                    ),
                ),
                healed=(Command(node, ("test", "!", "-e", saved)), long, serves),
            ),
        )

    # Name of earlier releases.
    entrance = OldName("load_balancer")


@dataclass(frozen=True)
class ShortKubeletCertificate(OnNode):
    """A kubelet whose client certificate a drill may replace with one that expires soon.

    The drill writes the new certificate to SHORT, links CURRENT to it, and restarts the kubelet.
    The fault does not do this itself, because the private key does not belong in a journal. If the
    kubelet has got another certificate by itself since, the undo keeps that one. Otherwise the undo
    restores the old one.
    """

    name = "short kubelet certificate"
    sentence = Text(
        "replace the client certificate of the kubelet of {self.node} with one that expires soon"
    )

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        node = node_name(cluster, self.node)
        noted = f"{REMOVED}/kubelet-client.{mark}"
        long = f"openssl x509 -checkend {_SOON} -noout -in {CURRENT}"
        note = f"mkdir -p {REMOVED} && readlink -f {CURRENT} >{noted}.new && mv {noted}.new {noted}"
        undo = (
            f"set -e\nif [ -e {noted} ] && ! {long}; then\n"
            f'    ln -sfn "$(cat {noted})" {CURRENT}\n    systemctl restart kubelet\nfi\n'
            f"rm -f {noted} {noted}.new {SHORT}\nrmdir {REMOVED} 2>/dev/null || true"
        )
        good = Command.shell(node, long)
        return (
            Plan(
                before=(StateIs(node, "running"), good),
                inject=(Command.shell(node, note),),
                undo=(Command.shell(node, undo),),
                healed=(good, Command(node, ("systemctl", "is-active", "kubelet"))),
            ),
        )


@dataclass(frozen=True)
class JoinToken(OnNode):
    """A token with which a node can join for ten minutes.

    It is found by its description, and never printed.

    The undo deletes the token, and the file that the drill wrote with it on the joining node
    (JOIN).
    """

    name = "join token"
    sentence = Text("create a token that lets {self.node} join for ten minutes")

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        node = node_name(cluster, self.node)
        found = f"set -e; names=$({tokens_of(f'kubedrill-{mark}', '.metadata.name')})"
        delete = (
            f"{found}; for n in $names; "
            "do kubectl --namespace kube-system delete secret $n --timeout=30s; done"
        )
        create = f"kubeadm token create --ttl 10m --description kubedrill-{mark} >/dev/null"
        return (
            Plan(
                before=(StateIs(node, "running"), Command(node, ("test", "!", "-e", JOIN))),
                inject=(Command.shell(ANY_CONTROL_PLANE, create),),
                undo=(
                    Command.shell(node, f"rm -f {JOIN}; rmdir {REMOVED} 2>/dev/null || true"),
                    Command.shell(ANY_CONTROL_PLANE, delete),
                ),
                healed=(Command.shell(ANY_CONTROL_PLANE, f'{found}; test -z "$names"'),),
            ),
        )


def tokens_of(description: str, wanted: str) -> str:
    """Return the command, for a control plane,
    that prints a field of all join tokens whose description starts so.

    Args:
        wanted: field of each token's Secret, in the syntax of jq: '.metadata.name'.
    """
    return (
        "kubectl --request-timeout=10s --namespace kube-system get secrets "
        "--field-selector type=bootstrap.kubernetes.io/token -o json | jq -r '.items[] | "
        f'select((.data.description // "" | @base64d) | startswith("{description}")) | {wanted}\''
    )


def serving(address: str) -> str:
    """Return the command, for a control plane,
    that succeeds if its API server is ready and has a valid certificate.
    """
    return (
        f"curl --silent --show-error --fail --max-time 3 --cacert {_HOME}/pki/ca.crt "
        f"https://{address}:6443/readyz"
    )
