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
# The link to the kubelet's client certificate, and the short-lived certificate of a drill.
CURRENT = f"{KUBELET_PKI}/kubelet-client-current.pem"
SHORT = f"{KUBELET_PKI}/kubelet-client-short.pem"
# kubeadm's configuration for a join, with the token.
JOIN = f"{REMOVED}/join.yaml"
_KUBE_DIR = "/etc/kubernetes"
# Kubeconfigs that `kubeadm certs renew all` writes. The kubelet's own is not among them.
_KUBECONFIGS = "admin.conf super-admin.conf controller-manager.conf scheduler.conf"
# A certificate expires soon if it has fewer seconds left than this: a day and some hours.
_SOON = 100000
# The shell function `long` succeeds if no certificate expires soon.
_DEFINE_LONG = f"""long() {{
    for f in {_KUBE_DIR}/pki/*.crt {_KUBE_DIR}/pki/etcd/*.crt; do
        openssl x509 -checkend {_SOON} -noout -in "$f" >/dev/null || return 1
    done
    for c in {_KUBECONFIGS}; do
        [ -e {_KUBE_DIR}/$c ] || continue
        sed -n 's/^ *client-certificate-data: //p' {_KUBE_DIR}/$c | base64 -d |
            openssl x509 -checkend {_SOON} -noout >/dev/null || return 1
    done
}}"""

# The shell function `restore_short` replaces each certificate that expires soon with its copy in
# the archive $1, the key first. It leaves all other files alone: they may be newer on purpose.
_DEFINE_RESTORE_SHORT = f"""restore_short() {{
    for f in $(tar -tf "$1" | grep -E '[.](crt|conf)$'); do
        key=${{f%.crt}}.key
        if [ "${{f%.conf}}" != "$f" ]; then
            sed -n 's/^ *client-certificate-data: //p' {_KUBE_DIR}/$f | base64 -d |
                openssl x509 -checkend {_SOON} -noout >/dev/null && continue
        else
            openssl x509 -checkend {_SOON} -noout -in {_KUBE_DIR}/$f >/dev/null && continue
            if tar -tf "$1" "$key" >/dev/null 2>&1; then tar -C {_KUBE_DIR} -xpf "$1" "$key"; fi
        fi
        tar -C {_KUBE_DIR} -xpf "$1" "$f"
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
        archive = f"{REMOVED}/certificates.{mark}.tar"
        restore_marker = f"{REMOVED}/certificates.{mark}.back"
        save_script = (
            f"umask 077; mkdir -p {REMOVED} && cd {_KUBE_DIR} && "
            f"tar -cpf {archive}.new pki $(ls {_KUBECONFIGS} 2>/dev/null) && "
            f"mv {archive}.new {archive}"
        )
        # If an undo was interrupted while it restored files, the marker makes the next one
        # continue, whatever the files look like by then.
        restore_script = (
            f"{_DEFINE_LONG}\n"
            f"{_DEFINE_RESTORE_SHORT}\n"
            "set -e\n"
            f"if [ -e {archive} ] && {{ [ -e {restore_marker} ] || ! long; }}; then\n"
            f"    touch {restore_marker}\n"
            f"    restore_short {archive}\n"
            f"    {restart()}\n"
            "fi\n"
            f"rm -f {archive} {archive}.new {restore_marker}\n"
            f"rmdir {REMOVED} 2>/dev/null || true"
        )
        none_expires_soon = Command.shell(node, f"{_DEFINE_LONG}\nlong")
        api_serves = Command.shell(node, serving(cluster.node(node).address))
        renew = ("kubeadm", "certs", "renew", "all", "--config", "/dev/stdin")
        drain = at_balancer(cluster, self.load_balancer, loadbalancer.set_state(node, "drain"))
        readmit = at_balancer(cluster, self.load_balancer, loadbalancer.set_state(node, "ready"))

        undo = [Command.shell(node, restore_script, timeout=120)]
        if self.load_balancer:
            # This check is an action, because the undo repeats actions until they work. So the
            # load balancer sends no connections to an API server that does not serve.
            undo += [api_serves, *readmit]
        plan = Plan(
            before=(StateIs(node, "running"), none_expires_soon),
            inject=(
                *drain,
                Command.shell(node, save_script),
                Command(node, renew, stdin=self.config),
            ),
            undo=tuple(undo),
            healed=(Command(node, ("test", "!", "-e", archive)), none_expires_soon, api_serves),
        )
        return (plan,)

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
        # This file holds the path of the old certificate.
        path_file = f"{REMOVED}/kubelet-client.{mark}"
        check_expiry = f"openssl x509 -checkend {_SOON} -noout -in {CURRENT}"
        save_path = (
            f"mkdir -p {REMOVED} && readlink -f {CURRENT} >{path_file}.new && "
            f"mv {path_file}.new {path_file}"
        )
        restore_link = (
            "set -e\n"
            f"if [ -e {path_file} ] && ! {check_expiry}; then\n"
            f'    ln -sfn "$(cat {path_file})" {CURRENT}\n'
            "    systemctl restart kubelet\n"
            "fi\n"
            f"rm -f {path_file} {path_file}.new {SHORT}\n"
            f"rmdir {REMOVED} 2>/dev/null || true"
        )
        is_long_lived = Command.shell(node, check_expiry)
        plan = Plan(
            before=(StateIs(node, "running"), is_long_lived),
            inject=(Command.shell(node, save_path),),
            undo=(Command.shell(node, restore_link),),
            healed=(is_long_lived, Command(node, ("systemctl", "is-active", "kubelet"))),
        )
        return (plan,)


@dataclass(frozen=True)
class JoinToken(OnNode):
    """A token with which a node can join for ten minutes.

    The token is found by its description, and never printed.

    The undo deletes the token, and the file that the drill wrote with it on the joining node
    (JOIN).
    """

    name = "join token"
    sentence = Text("create a token that lets {self.node} join for ten minutes")

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        node = node_name(cluster, self.node)
        print_names = tokens_of(f"kubedrill-{mark}", ".metadata.name")
        find_secrets = f"set -e; names=$({print_names})"
        delete = (
            f"{find_secrets}; for n in $names; "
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
                healed=(Command.shell(ANY_CONTROL_PLANE, f'{find_secrets}; test -z "$names"'),),
            ),
        )


def tokens_of(description: str, wanted: str) -> str:
    """Return the command that prints a field of certain join tokens, on a control plane.

    Args:
        description: the start of the tokens' descriptions.
        wanted: field of each token's Secret, in the syntax of jq: '.metadata.name'.
    """
    return (
        "kubectl --request-timeout=10s --namespace kube-system get secrets "
        "--field-selector type=bootstrap.kubernetes.io/token -o json | jq -r '.items[] | "
        f'select((.data.description // "" | @base64d) | startswith("{description}")) | {wanted}\''
    )


def serving(address: str) -> str:
    """Return the command that checks an API server: it is ready, and its certificate is valid.

    The command must run on a control plane.
    """
    return (
        f"curl --silent --show-error --fail --max-time 3 --cacert {_KUBE_DIR}/pki/ca.crt "
        f"https://{address}:6443/readyz"
    )
