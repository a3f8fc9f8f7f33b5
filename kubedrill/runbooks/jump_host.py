"""The container in which a runbook runs. It is in the cluster's network, and in no inventory."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from ipaddress import IPv4Network

from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.health import logs
from kubedrill.providers.base import File, Node
from kubedrill.providers.docker import labels
from kubedrill.providers.docker.commands.shells import Shells
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.providers.docker.node import DockerNode
from kubedrill.providers.docker.provider import STORES, stores_of
from kubedrill.providers.nodes import of_role
from kubedrill.runbooks import ansible_call, placeholders, preparation, work
from kubedrill.runbooks.ansible_call import FILES
from kubedrill.runbooks.assets import read_asset
from kubedrill.runbooks.files import KUBECONFIG
from kubedrill.runbooks.loading import LoadedRunbook
from kubedrill.runbooks.preparation import HOME
from kubedrill.runbooks.runbook import Runbook

# The jump host's place in the cluster's subnet. The load balancer has 2, and the proxy 3.
_ADDRESS_INDEX = 4
# Ansible loads the plugins of this directory whatever a user's ansible.cfg says.
_PLUGINS = "/usr/lib/python3/dist-packages/ansible/plugins/callback"
_CALLBACK = "callback.py"
# If kubedrill is killed, it no longer touches this file. The container then ends after a minute.
_ALIVE = "/tmp/alive"
_WHILE_ALIVE = f"""\
touch --date='15 minutes' {_ALIVE}
while [ -n "$(find {_ALIVE} -newermt '60 seconds ago')" ]; do sleep 5; done"""
# The script's argument is the store with the cluster's binaries.
_PREPARE = f"""\
set -e; cd {HOME}
nft -f guard.nft; cat hosts >>/etc/hosts
for program in "$1"/bin/* "$1"/containerd/snapshots/*/fs/usr/local/bin/etcd[cu]tl; do
    [ ! -e "$program" ] || [ -e "/usr/bin/${{program##*/}}" ] || ln -s "$program" /usr/bin/
done
ln -s /usr/bin/kubectl /usr/local/bin/
ssh-keygen -q -t ed25519 -N '' -f key
mkdir -p files /root/.kube; cp kubeconfig /root/.kube/config
sh log_calls.sh
touch tasks package-tasks output units-before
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
_MOST_BYTES = 2**20


class JumpHost:
    """Runs one runbook. It has Docker's usual isolation, and nothing of the host."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._docker = Docker()
        self._control_planes = of_role(cluster.nodes, "control-plane")
        subnet = IPv4Network(f"{cluster.nodes[0].address}/24", strict=False)
        address = str(subnet[_ADDRESS_INDEX])
        name = f"{cluster.spec.name}-jump-host"
        shells = Shells(_do_nothing)
        self.node: Node = DockerNode(self._docker, shells, name, "worker", address, _do_nothing)
        self._lines_read = 0

    def create(
        self, image: str, other_names: Mapping[str, str], more_stores: Mapping[str, str]
    ) -> dict[str, str]:
        """Start the container, guard it, and return the secrets for `prepare_servers`.

        Args:
            other_names: the addresses of names that resolve, besides those of the nodes.
            more_stores: volumes with binaries, by their Kubernetes version.
        """
        self.remove()
        cluster_name = self._cluster.spec.name
        control_plane = self._control_planes[0]
        cluster_stores = stores_of(self._docker, control_plane.name)
        stores = cluster_stores | dict(more_stores)
        binds = [f"{volume}:{STORES}/{version}:ro" for version, volume in stores.items()]
        self._docker.create_container(
            self.node.name,
            image,
            host={"binds": binds, "cap_add": ["NET_ADMIN"]},
            network=labels.network(cluster_name),
            address=self.node.address,
            labels={labels.HELPS: cluster_name},
            environment={"LANG": "C.UTF-8", "USER": "root"},
            entrypoint=["sh", "-c", _WHILE_ALIVE],
        )
        self._docker.act("start", self.node.name)
        kubeconfig = logs.text_of(control_plane.read_tree("/etc/kubernetes/admin.conf"))
        files = [
            File(f"{HOME}/kubeconfig", kubeconfig, 0o600),
            File(f"{HOME}/log_calls.sh", read_asset("log_calls.sh")),
            File(f"{_PLUGINS}/{_CALLBACK}", read_asset(_CALLBACK)),
            File("/etc/ssh/ssh_config", _SSH_CONFIG),
        ]
        self.node.write([*preparation.list_guard_files(self._cluster, other_names), *files])
        store = f"{STORES}/{next(iter(cluster_stores))}"
        self.node.run(["sh", "-c", _PREPARE, "sh", store], timeout=self._cluster.limit(120))
        return {name: self.read(name) for name in ("key", "key.pub", "kubeconfig")}

    def remove(self) -> None:
        """End the runbook, and delete its files."""
        for container in self._docker.containers(f"{labels.HELPS}={self._cluster.spec.name}"):
            if f"/{self.node.name}" in container["Names"]:
                self._docker.remove_container(container["Id"])

    def read(self, name: str) -> str:
        """Return one of the jump host's own files."""
        return self.node.run(["cat", f"{HOME}/{name}"], timeout=60).stdout

    def spread_file(self, path: str, source: Node, targets: Sequence[Node]) -> None:
        """Copy a file from a node to the same path here, and on other nodes."""
        copy = ["rsync", "--archive", "--mkpath"]
        self.node.run([*copy, f"{source.name}:{path}", path], timeout=600)
        for target in targets:
            self.node.run([*copy, path, f"{target.name}:{path}"], timeout=600)

    def read_output(self) -> str:
        """Return the end of what the runbook has printed. It may hold secrets."""
        command = ["tail", f"--bytes={_MOST_BYTES}", f"{HOME}/output"]
        return self.node.run(command, show=False, timeout=60).stdout

    def list_work(self) -> list[work.Work]:
        """Return the work of the package modules that ran, and of commands in this container."""
        work_done = work.find(preparation.read_commands(self.node))
        for line in self.read("package-tasks").splitlines():
            work_done += work.find_in_task(*json.loads(line))
        return work_done

    def start(self, runbook: Runbook, loaded: LoadedRunbook) -> None:
        """Copy the runbook's directory, and start it in the background."""
        for directory, archive in loaded.archives:
            self._docker.put_archive(self.node.name, directory, archive)
        if runbook.is_playbook:
            call = _build_playbook_call(runbook, loaded)
        else:
            call = self._build_script_call(runbook, loaded)
        texts = {
            **loaded.texts,
            f"{HOME}/trace.sh": _TRACE,
            f"{HOME}/run.sh": f"set -e\ncd {FILES}\n{call}\n",
        }
        for path, reason in loaded.files.left_out.items():
            if reason == KUBECONFIG:
                texts[f"{FILES}/{path}"] = self.read("kubeconfig")
        self.node.write([File(path, text) for path, text in texts.items()])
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
        if has_ended and unfinished:
            lines.append(unfinished)
        for line in lines:
            show(line)
        return int(status) if has_ended else None

    def list_leftovers(self) -> list[str]:
        """Return the programs that the runbook has started here, and that still run."""
        script = f"touch {_ALIVE}; ps -o comm= --sid $(cat {HOME}/session)"
        return self.node.run(["sh", "-c", script], check=False, timeout=60).stdout.split()

    def _build_script_call(self, runbook: Runbook, loaded: LoadedRunbook) -> str:
        """Return the lines of shell that run a script here, or on each control plane in turn."""
        main = loaded.files.main
        has_interpreter = loaded.files.contents[main].startswith(b"#!")
        command = [f"./{main}"] if has_interpreter else ["bash", f"./{main}"]
        # The answers never end, since each ssh of the script swallows some.
        answers = "" if runbook.answer is None else f"yes -- {shlex.quote(runbook.answer)} | "

        def call_on(node: Node) -> str:
            filled = placeholders.fill(runbook, {placeholders.ADDRESS: node.address})
            variables = [f"{name}={value}" for name, value in filled.variables.items()]
            return shlex.join(["env", *variables, *command, *filled.arguments])

        if not runbook.on_control_planes:
            traced_call = f"BASH_ENV={HOME}/trace.sh {call_on(self.node)}"
            return f"{_build_task_marker(main)}\n{answers}{traced_call}"
        lines = []
        for control_plane in self._control_planes:
            lines.append(_build_task_marker(f"{main} on {control_plane.name}"))
            lines.append(f"rsync --archive --delete ./ {control_plane.name}:{FILES}")
            remote_call = shlex.join(
                ["ssh", control_plane.name, f"cd {FILES} && {call_on(control_plane)}"]
            )
            lines.append(answers + remote_call)
        return "\n".join(lines)


def list_host_names(loaded: LoadedRunbook) -> dict[str, str]:
    """Return the name of each host of the user's, with the address of its node."""
    aliases = loaded.inventory.list_aliases().items()
    return {name: node.address for name, node in aliases if re.fullmatch(r"[A-Za-z][\w.-]*", name)}


def _build_playbook_call(runbook: Runbook, loaded: LoadedRunbook) -> str:
    answer = [] if runbook.answer is None else [f"KUBEDRILL_ANSWER={runbook.answer}"]
    environment = [*ansible_call.ENVIRONMENT, *answer]
    return shlex.join(["env", *environment, "ansible-playbook", *loaded.arguments])


def _do_nothing(*_: object) -> None:
    pass


def _build_task_marker(name: str) -> str:
    """Return a line of shell that logs the start of a task, as assets/callback.py does."""
    return f"printf '%s\\ttask\\t%s\\t\\n' $(date +%s.%N) {shlex.quote(name)} >>{HOME}/tasks"
