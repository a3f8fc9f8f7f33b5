"""Let `ssh NODE` work between the nodes of a course's cluster, as in the real exam.

The keys are made in a node, and exist only on the disks of the cluster's nodes. The server has its
own configuration and units, so the sshd that Vagrant needs in a VM stays as it is.
"""

from __future__ import annotations

import io
import tarfile
from collections.abc import Mapping

from kubedrill.clusters.cluster import Cluster
from kubedrill.course import node_packages
from kubedrill.errors import CommandFailed, KubedrillError
from kubedrill.providers.base import File, Node
from kubedrill.providers.nodes import of_role
from kubedrill.terminal.console import Reporter

DIRECTORY = "/etc/ssh/kubedrill"
CLIENT_CONFIG = "/etc/ssh/ssh_config.d/kubedrill.conf"
UNIT = "kubedrill-ssh"
_KEYS = ("host_key", "root_key")
# In a VM, Vagrant's sshd has the usual port.
_PORT = 22
_PORT_IN_VMS = 2222
_MAKE_KEYS = f"""set -e
mkdir -p {DIRECTORY}
cd {DIRECTORY}
for key in {" ".join(_KEYS)}; do
    [ -s $key ] && [ -s $key.pub ] && continue
    rm -f $key $key.pub
    ssh-keygen -q -t ed25519 -N '' -C kubedrill -f $key
done"""
_SERVER_CONFIG = f"""\
HostKey {DIRECTORY}/host_key
AuthorizedKeysFile {DIRECTORY}/root_key.pub
AllowUsers root
PermitRootLogin prohibit-password
AuthenticationMethods publickey
PasswordAuthentication no
KbdInteractiveAuthentication no
UsePAM no
PrintLastLog no
PrintMotd no
Subsystem sftp internal-sftp
"""
# systemd starts an sshd for each connection, which reads the keys anew: nothing needs a restart.
_SOCKET = """\
[Unit]
Description=ssh between the nodes of this cluster

[Socket]
ListenStream={port}
Accept=yes

[Install]
WantedBy=sockets.target
"""
_SERVICE = f"""\
[Unit]
Description=ssh connection from a node of this cluster
CollectMode=inactive-or-failed

[Service]
# RuntimeDirectory= would remove the directory, which other connections need.
ExecStartPre=/bin/mkdir -p /run/sshd
ExecStart=-/usr/sbin/sshd -i -f {DIRECTORY}/sshd_config
StandardInput=socket
StandardError=journal
# What a user starts in the background outlives the connection.
KillMode=process
"""
# Start first: if the user's own sshd has the port, the socket must not take it at the next boot.
_START = f"""set -e
id sshd >/dev/null 2>&1 || systemd-sysusers --inline 'u sshd - - /run/sshd'
systemctl start {UNIT}.socket
systemctl --quiet is-enabled {UNIT}.socket || systemctl --quiet enable {UNIT}.socket"""
# Seconds for one login.
_LOGIN_LIMIT = 30


def provide(cluster: Cluster, console: Reporter) -> None:
    """Set up ssh and nano in all nodes. If that fails, only warn: labs work without them."""
    try:
        _set_up(cluster, console)
    except (KubedrillError, OSError) as error:
        console.say(
            f"warning: ssh between nodes and nano are not set up ({_describe_error(error)}); "
            f"the next lab tries again. Until then: invoke shell NODE --name {cluster.spec.name}"
        )


def _set_up(cluster: Cluster, console: Reporter) -> None:
    for node in cluster.nodes:
        node_packages.install(node, console.say)
    first_plane = of_role(cluster.nodes, "control-plane")[0]
    keys = _ensure_keys(first_plane)
    for node in cluster.nodes:
        node.write(_list_files(cluster, node, keys))
        node.run(["sh", "-c", _START], show=False)
    login = ["ssh", "-n", "-o", "BatchMode=yes", cluster.nodes[-1].name, "true"]
    first_plane.run(login, timeout=cluster.limit(_LOGIN_LIMIT), show=False)


def _describe_error(error: KubedrillError | OSError) -> str:
    if isinstance(error, CommandFailed) and error.output.strip():
        return f"{error.where}: {error.output.strip().splitlines()[-1]}"
    if isinstance(error, KubedrillError):
        return error.what
    return error.strerror or str(error)


def _ensure_keys(node: Node) -> dict[str, str]:
    """Return the cluster's key files by name. Create them in the node if it has none."""
    node.run(["sh", "-c", _MAKE_KEYS], show=False)
    keys = {}
    # Do not read the keys with a command: if it failed, its output would be printed.
    with tarfile.open(fileobj=io.BytesIO(node.read_tree(DIRECTORY))) as tar:
        for entry in tar:
            name = entry.name.rpartition("/")[2]
            if name.removesuffix(".pub") not in _KEYS:
                continue
            content = tar.extractfile(entry)
            if content:
                keys[name] = content.read().decode(errors="replace")
    return keys


def _list_files(cluster: Cluster, node: Node, keys: Mapping[str, str]) -> list[File]:
    """Return the keys, settings and units of one node."""
    port = _PORT_IN_VMS if cluster.spec.kind.virtual else _PORT
    server_config = _SERVER_CONFIG
    if node.role == "control-plane":  # `ssh NODE COMMAND` reads no profile
        server_config += "SetEnv KUBECONFIG=/etc/kubernetes/admin.conf\n"
    return [
        *(File(f"{DIRECTORY}/{name}", text, 0o600) for name, text in keys.items()),
        File(f"{DIRECTORY}/known_hosts", f"{cluster.spec.name} {keys['host_key.pub']}"),
        File(f"{DIRECTORY}/sshd_config", server_config),
        File(CLIENT_CONFIG, _client_config(cluster, port)),
        File(f"/etc/systemd/system/{UNIT}.socket", _SOCKET.format(port=port)),
        File(f"/etc/systemd/system/{UNIT}@.service", _SERVICE),
    ]


def _client_config(cluster: Cluster, port: int) -> str:
    """Return the settings of ssh for each node. They need no DNS, and apply to no other host."""
    blocks = []
    for node in cluster.nodes:
        short_name = node.name.removeprefix(f"{cluster.spec.name}-")
        blocks.append(
            f"Host {node.name} {short_name} {node.address}\n"
            f"    HostName {node.address}\n"
            f"    Port {port}\n"
            f"    IdentityFile {DIRECTORY}/root_key\n"
            f"    HostKeyAlias {cluster.spec.name}\n"
            f"    UserKnownHostsFile {DIRECTORY}/known_hosts\n"
            "    StrictHostKeyChecking yes\n"
            "    UpdateHostKeys no\n"
            f"    ConnectTimeout {cluster.limit(10):.0f}\n"
        )
    return "\n".join(blocks)
