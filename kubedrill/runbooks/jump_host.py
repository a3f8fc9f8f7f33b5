"""The container in which a runbook runs. It is in the cluster's network, and in no inventory."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable, Mapping
from ipaddress import IPv4Network
from pathlib import Path

from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.health import logs
from kubedrill.kube.components import etcd
from kubedrill.providers.base import File, Node, names
from kubedrill.providers.docker import labels
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.providers.docker.node import DockerNode
from kubedrill.providers.docker.provider import STORES, stores_of
from kubedrill.providers.docker.shells import Shells
from kubedrill.providers.nodes import of_role
from kubedrill.runbooks import preparation
from kubedrill.runbooks.files import RunbookFiles
from kubedrill.runbooks.preparation import HOME
from kubedrill.runbooks.runbook import Runbook

# Its number in the cluster's subnet. The load balancer has 2, and the proxy 3.
_NUMBER = 4
# Ansible loads the plugins of this directory whatever a user's ansible.cfg says.
_PLUGINS, _CALLBACK = "/usr/lib/python3/dist-packages/ansible/plugins/callback", "callback.py"
_FILES = f"{HOME}/files"
# If kubedrill is killed, it no longer touches this file. The container then ends after a minute.
_ALIVE = "/tmp/alive"
_WHILE_ALIVE = f"""\
touch --date='15 minutes' {_ALIVE}
while [ -n "$(find {_ALIVE} -newermt '60 seconds ago')" ]; do sleep 5; done"""
_PREPARE = f"""\
set -e; cd {HOME}
nft -f guard.nft; cat hosts >>/etc/hosts
tar --extract --file programs.tar --directory / --keep-directory-symlink
kubedrill-store; ln -s /usr/bin/kubectl /usr/local/bin/
ssh-keygen -q -t ed25519 -N '' -f key
mkdir -p files /root/.ansible /root/.kube; cp kubeconfig /root/.kube/config
ln -s {_FILES}/roles {_FILES}/collections /root/.ansible/
: >tasks; : >output
"""
_SSH_CONFIG = f"""\
IdentityFile {HOME}/key
StrictHostKeyChecking no
UserKnownHostsFile /dev/null
LogLevel ERROR
"""
# Each line of a script for bash counts as a task. The last argument keeps $_ as it is.
_TRACE = f"""\
unset BASH_ENV; set -T
_kubedrill() {{ printf '%s\\ttask\\t%s\\t\\n' "$EPOCHREALTIME" "$1" >>{HOME}/tasks || true; }}
trap '_kubedrill "${{BASH_SOURCE##*/}}:$LINENO" "$_"' DEBUG
"""
_MOST_LINES = 2000


class JumpHost:
    """Runs one runbook. It has Docker's usual isolation, and nothing of the host."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster, self._docker = cluster, Docker()
        self._planes = of_role(cluster.nodes, "control-plane")
        address = IPv4Network(f"{cluster.nodes[0].address}/24", strict=False)[_NUMBER]
        name, shells = f"{cluster.spec.name}-jump-host", Shells(lambda *_: None)
        self.node: Node = DockerNode(
            self._docker, shells, name, "worker", str(address), lambda *_: None
        )
        self._lines_read = 0

    def create(self, archive: Path) -> dict[str, str]:
        """Start the container, guard it, and return the secrets for `prepare_servers`."""
        self.remove()
        cluster, plane = self._cluster.spec.name, self._planes[0]
        version, volume = next(iter(stores_of(self._docker, plane.name).items()))
        binds = [f"{volume}:{STORES}/{version}:ro"]
        self._docker.create_container(
            self.node.name,
            self._docker.inspect_container(plane.name)["Image"],
            host={"binds": binds, "cap_add": ["NET_ADMIN"]},
            network=labels.network(cluster),
            address=self.node.address,
            labels={labels.HELPS: cluster},
            environment={"KUBEDRILL_STORE": version, "LANG": "C.UTF-8", "USER": "root"},
            entrypoint=["sh", "-c", _WHILE_ALIVE],
        )
        self._docker.act("start", self.node.name)
        kubeconfig = logs.text_of(plane.read_tree("/etc/kubernetes/admin.conf"))
        files = [
            File(f"{HOME}/kubeconfig", kubeconfig, 0o600),
            File(f"{_PLUGINS}/{_CALLBACK}", preparation.read_asset(_CALLBACK)),
            File("/etc/ssh/ssh_config", _SSH_CONFIG),
        ]
        self.node.write([*preparation.list_guard_files(self._cluster), *files])
        self.node.send(archive, f"{HOME}/programs.tar")
        self.node.run(["sh", "-c", _PREPARE], timeout=self._cluster.limit(120))
        return {name: self.read(name) for name in ("key", "key.pub", "kubeconfig")}

    def remove(self) -> None:
        """End the runbook, and delete its files."""
        for container in self._docker.containers(f"{labels.HELPS}={self._cluster.spec.name}"):
            if f"/{self.node.name}" in container["Names"]:
                self._docker.remove_container(container["Id"])

    def read(self, name: str) -> str:
        """Return one of the jump host's own files."""
        return self.node.run(["cat", f"{HOME}/{name}"], timeout=60).stdout

    def start(self, runbook: Runbook, files: RunbookFiles) -> None:
        """Copy the runbook's directory, and start it in the background, without input."""
        self._docker.put_archive(self.node.name, _FILES, files.pack())
        if runbook.is_playbook:
            call = _call_playbook(runbook, files)
        else:
            call = self._call_script(runbook, files)
        texts = {
            "inventory.json": json.dumps(self._make_inventory(runbook.list_groups())),
            "variables.json": json.dumps(dict(runbook.variables)),
            "trace.sh": _TRACE,
            "run.sh": f"set -e\ncd {_FILES}\n{call}\n",
        }
        self.node.write([File(f"{HOME}/{name}", text) for name, text in texts.items()])
        script = f"cd {HOME}; echo $$ >session; sh run.sh </dev/null >output 2>&1; echo $? >status"
        self.node.run(["sh", "-c", f"setsid --fork sh -c '{script}' >/dev/null 2>&1"], timeout=60)

    def follow(self, show: Callable[[str], None]) -> int | None:
        """Show the new lines of output. Return the exit status once the runbook has ended."""
        new_lines = f"tail -n +{self._lines_read + 1} output | head -n {_MOST_LINES}"
        script = f"cd {HOME}; touch {_ALIVE}; echo $(cat status); {new_lines}"
        text = self.node.run(["sh", "-c", script], timeout=60).stdout
        status, *lines, unfinished = text.split("\n")
        self._lines_read += len(lines)
        has_ended = status and len(lines) < _MOST_LINES
        for line in [*lines, unfinished] if has_ended and unfinished else lines:
            show(line)
        return int(status) if has_ended else None

    def list_leftovers(self) -> list[str]:
        """Return the programs that the runbook has started here, and that still run."""
        script = f"touch {_ALIVE}; ps -o comm= --sid $(cat {HOME}/session)"
        return self.node.run(["sh", "-c", script], check=False, timeout=60).stdout.split()

    def _make_inventory(self, groups: Mapping[str, str]) -> dict[str, object]:
        nodes = self._cluster.nodes
        members = {
            "control-planes": self._planes,
            "workers": of_role(nodes, "worker"),
            "etcd": etcd.etcd_nodes(nodes),
            "all": preparation.list_servers(self._cluster),
            "none": [],
        }
        hosts = {node.name: {"ansible_host": node.address} for node in members["all"]}
        inventory: dict[str, object] = {"all": {"hosts": hosts}}
        for group, kind in groups.items():
            inventory[group] = {"hosts": dict.fromkeys(names(members[kind]))}
        return inventory

    def _call_script(self, runbook: Runbook, files: RunbookFiles) -> str:
        interpreter = [] if files.contents[files.main].startswith(b"#!") else ["bash"]
        variables = [f"{name}={value}" for name, value in runbook.variables.items()]
        call = shlex.join(["env", *variables, *interpreter, f"./{files.main}", *runbook.arguments])
        if not runbook.on_control_planes:
            return f"{_begin_task(files.main)}\nBASH_ENV={HOME}/trace.sh {call}"
        lines = []
        for plane in names(self._planes):
            lines.append(_begin_task(f"{files.main} on {plane}"))
            lines.append(f"rsync --archive --delete ./ {plane}:{_FILES}")
            lines.append(shlex.join(["ssh", plane, f"cd {_FILES} && {call}"]))
        return "\n".join(lines)


def _call_playbook(runbook: Runbook, files: RunbookFiles) -> str:
    # Modules would log their arguments in the journal, which reports have.
    settings = ["ANSIBLE_NO_TARGET_SYSLOG=1", "ANSIBLE_TRANSFORM_INVALID_GROUP_CHARS=ignore"]
    options = [f"--inventory={HOME}/inventory.json", f"--extra-vars=@{HOME}/variables.json"]
    call = ["ansible-playbook", *options, f"./{files.main}", *runbook.arguments]
    return shlex.join(["env", *settings, *call])


def _begin_task(name: str) -> str:
    return f"printf '%s\\ttask\\t%s\\t\\n' $(date +%s.%N) {shlex.quote(name)} >>{HOME}/tasks"
