"""The jump host, from which a runbook reaches the nodes over ssh. It is in no inventory."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from ipaddress import IPv4Network

from kubedrill.cluster.firewall import service
from kubedrill.cluster.nodes.base import File, Node
from kubedrill.cluster.nodes.docker import labels
from kubedrill.cluster.nodes.docker.commands.shells import Shells
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.cluster.nodes.docker.node import DockerNode
from kubedrill.cluster.nodes.docker.provider import STORES, stores_of
from kubedrill.cluster.nodes.nodes import filter_by_role
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.cluster.operate.health import logs
from kubedrill.production.runbook import placeholders, preparation, progress, work
from kubedrill.production.runbook.ansible_call import FILES_DIR
from kubedrill.production.runbook.assets import read_asset
from kubedrill.production.runbook.files import KUBECONFIG
from kubedrill.production.runbook.loading import LoadedRunbook
from kubedrill.production.runbook.preparation import HOME
from kubedrill.production.runbook.progress import UNBUFFERED, OutputCursor
from kubedrill.production.runbook.runbook import Runbook

# The last byte of the jump host's IP address. The load balancer has 2, and the proxy 3.
_ADDRESS_INDEX = 4
# Ansible always loads the plugins in this directory, whatever the user's ansible.cfg says.
_PLUGINS = "/usr/lib/python3/dist-packages/ansible/plugins/callback"
_CALLBACK = "callback.py"
# A heartbeat file, which kubedrill touches at each poll. If kubedrill is killed, the file gets old,
# and the container's main process exits after a minute.
_HEARTBEAT_FILE = "/tmp/alive"
_LIVE_UNTIL_RUNBOOK_STARTS = f"touch --date='15 minutes' {_HEARTBEAT_FILE}"
_RUN_UNTIL_HEARTBEAT_STOPS = f"""\
{_LIVE_UNTIL_RUNBOOK_STARTS}
while [ -n "$(find {_HEARTBEAT_FILE} -newermt '60 seconds ago')" ]; do sleep 5; done"""
# Starts the lookout, links the cluster's binaries, and creates an ssh key. The script's arguments
# are the directory of the store, and the lookout's mode.
_SETUP_SCRIPT = f"""\
set -e; cd {HOME}
cat hosts >>/etc/hosts
python3 -I {preparation.LOOKOUT} jump-host "$2" </dev/null >/dev/null 2>&1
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
# Bash sources this through BASH_ENV, and then logs each line of the user's script as a task.
# Passing "$_" as the last argument preserves the value of $_. A missing command is logged, too,
# since the script may discard its error.
_BASH_TRACE_SCRIPT = f"""\
unset BASH_ENV; set -T
_kubedrill() {{ printf '%s\\ttask\\t%s\\t\\n' "$EPOCHREALTIME" "$1" >>{HOME}/tasks || true; }}
trap '_kubedrill "${{BASH_SOURCE##*/}}:$LINENO" "$_"' DEBUG
command_not_found_handle() {{
    echo "${{BASH_SOURCE[1]}}: line $BASH_LINENO: $1: command not found" | tee -a {HOME}/missing >&2
    return 127
}}
"""
# Limits on the runbook's output: the lines shown per poll, and the bytes kept at the end.
_MAX_LINES = 2000
_MAX_BYTES = 2**20


WrapContainer = Callable[[Docker, str, str], Node]


def wrap_container(docker: Docker, name: str, address: str) -> Node:
    """Return a container as a node, to run commands and write files in it."""
    # Its callbacks do nothing, and its role is a placeholder.
    return DockerNode(docker, Shells(_do_nothing), name, "worker", address, _do_nothing)


class JumpHost:
    """The container for one runbook. It has Docker's usual isolation, and mounts no host path."""

    def __init__(self, cluster: Cluster, docker: Docker, wrap: WrapContainer) -> None:
        self._cluster = cluster
        self._docker = docker
        self._control_planes = filter_by_role(cluster.nodes, "control-plane")
        subnet = IPv4Network(f"{cluster.nodes[0].address}/24", strict=False)
        address = str(subnet[_ADDRESS_INDEX])
        self.node = wrap(docker, f"{cluster.spec.name}-jump-host", address)
        self._cursor = OutputCursor()
        # As of the last call of `follow`.
        self.running_tasks: progress.RunningTasks = {}

    def create(
        self, image: str, other_names: Mapping[str, str], more_stores: Mapping[str, str]
    ) -> dict[str, str]:
        """Start the container with its firewall, and return the ssh key pair and the kubeconfig.

        The result maps file names to contents.

        Args:
            other_names: entries for /etc/hosts besides the nodes, as {name: IP address}.
            more_stores: further image stores to mount, as {Kubernetes version: volume}.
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
            labels={labels.HELPER_OF: cluster_name},
            environment={"LANG": "C.UTF-8", "USER": "root"},
            entrypoint=["sh", "-c", _RUN_UNTIL_HEARTBEAT_STOPS],
        )
        self._docker.act("start", self.node.name)
        cluster_version = next(iter(cluster_stores))
        own_store = f"{STORES}/{cluster_version}"
        self._set_up(own_store, other_names)
        return {name: self.read(name) for name in ("key", "key.pub", "kubeconfig")}

    def _set_up(self, store: str, other_names: Mapping[str, str]) -> None:
        """Write the container's configuration, and run _SETUP_SCRIPT with the cluster's store."""
        control_plane = self._control_planes[0]
        kubeconfig = logs.text_of(control_plane.read_tree("/etc/kubernetes/admin.conf"))
        files = [
            File(f"{HOME}/kubeconfig", kubeconfig, 0o600),
            File(f"{HOME}/log_calls.sh", read_asset("log_calls.sh")),
            File(f"{_PLUGINS}/{_CALLBACK}", read_asset(_CALLBACK)),
            File("/etc/ssh/ssh_config", _SSH_CONFIG),
        ]
        spec = self._cluster.spec
        service.load_once(self.node, preparation.build_firewall(spec))
        self.node.write([*preparation.list_guard_files(self._cluster, other_names), *files])
        command = ["sh", "-c", _SETUP_SCRIPT, "sh", store, preparation.choose_lookout_mode(spec)]
        self.node.run(command, timeout=self._cluster.limit(120))

    def remove(self) -> None:
        """Remove the container, which ends the runbook and deletes its files."""
        for container in self._docker.containers(f"{labels.HELPER_OF}={self._cluster.spec.name}"):
            if f"/{self.node.name}" in container["Names"]:
                self._docker.remove_container(container["Id"])

    def extend_life(self) -> None:
        """Keep the container from ending while nothing polls it, as after its creation."""
        self.node.run(["sh", "-c", _LIVE_UNTIL_RUNBOOK_STARTS], timeout=60)

    def read(self, name: str) -> str:
        """Return the text of a file in the container's HOME."""
        return self.node.run(["cat", f"{HOME}/{name}"], timeout=60).stdout

    def copy_to_nodes(self, path: str, source: Node, targets: Sequence[Node]) -> None:
        """Copy a file from one node to the same path on the jump host and on other nodes."""
        copy = ["rsync", "--archive", "--mkpath"]
        self.node.run([*copy, f"{source.name}:{path}", path], timeout=600)
        for target in targets:
            self.node.run([*copy, path, f"{target.name}:{path}"], timeout=600)

    def read_output(self) -> str:
        """Return the end of what the runbook has printed. It may hold secrets."""
        command = ["tail", f"--bytes={_MAX_BYTES}", f"{HOME}/output"]
        return self.node.run(command, show=False, timeout=60).stdout

    def list_work(self) -> list[work.Work]:
        """Return the upgrades, installations and restores that the jump host's logs show.

        The logs cover the commands that ran in this container, and Ansible's package tasks.
        """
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
        reset = progress.build_reset(is_playbook=runbook.is_playbook)
        start = loaded.files.locate()
        texts = {
            **loaded.texts,
            f"{HOME}/missing": "",
            f"{HOME}/trace.sh": _BASH_TRACE_SCRIPT,
            f"{HOME}/run.sh": f"set -e\n{reset}\ncd {shlex.quote(start)}\n{call}\n",
        }
        # The user's kubeconfigs were not copied. Put the test cluster's kubeconfig in their place.
        for path, reason in loaded.files.left_out.items():
            if reason == KUBECONFIG:
                texts[loaded.files.locate(path)] = self.read("kubeconfig")
        self.node.write([File(path, text) for path, text in texts.items()])
        self._cursor = OutputCursor()
        # Run in a new session, whose ID is saved so that `list_leftovers` can find its processes.
        script = f"cd {HOME}; echo $$ >session; sh run.sh </dev/null >output 2>&1; echo $? >status"
        self.node.run(["sh", "-c", f"setsid --fork sh -c '{script}' >/dev/null 2>&1"], timeout=60)

    def follow(self, show: Callable[[str], None]) -> int | None:
        """Pass new output lines to `show`. Return the exit status, or None before the end."""
        new_lines = f"tail -n +{self._cursor.lines_read + 1} output | head -n {_MAX_LINES}"
        state = f"echo $(cat status); {progress.SCRIPT}"
        script = f"cd {HOME}; touch {_HEARTBEAT_FILE}; {state}; {new_lines}"
        text = self.node.run(["sh", "-c", script], timeout=60).stdout
        # The first line is the exit status, which is empty while the runbook runs.
        status, tasks, *lines, unfinished = text.split("\n")
        self.running_tasks = progress.parse(tasks)
        may_have_more_output = len(lines) >= _MAX_LINES
        has_ended = status != "" and not may_have_more_output
        for line in self._cursor.advance(lines, unfinished, has_ended=has_ended):
            show(line)
        return int(status) if has_ended else None

    def list_leftovers(self) -> list[str]:
        """Return the programs that the runbook has started here, and that still run."""
        script = f"touch {_HEARTBEAT_FILE}; ps -o comm= --sid $(cat {HOME}/session)"
        return self.node.run(["sh", "-c", script], check=False, timeout=60).stdout.split()

    def _build_script_call(self, runbook: Runbook, loaded: LoadedRunbook) -> str:
        """Return the lines of shell that run a script here, or on each control plane in turn."""
        main = loaded.files.main
        has_interpreter = loaded.files.contents[main].startswith(b"#!")
        command = [f"./{main}"] if has_interpreter else ["bash", f"./{main}"]
        # Repeat the value of --answer endlessly, since each ssh in the script swallows some input.
        answers = "" if runbook.answer is None else f"yes -- {shlex.quote(runbook.answer)} | "

        def call_on(node: Node) -> str:
            filled = placeholders.fill(runbook, {placeholders.ADDRESS: node.address})
            variables = [f"{name}={value}" for name, value in filled.variables.items()]
            return shlex.join(["env", *variables, *UNBUFFERED, *command, *filled.arguments])

        if not runbook.on_control_planes:
            traced_call = f"BASH_ENV={HOME}/trace.sh {call_on(self.node)}"
            return f"{_build_task_marker(main)}\n{answers}{traced_call}"
        start = shlex.quote(loaded.files.locate())
        lines = []
        for control_plane in self._control_planes:
            lines.append(_build_task_marker(f"{main} on {control_plane.name}"))
            lines.append(f"rsync --archive --delete {FILES_DIR}/ {control_plane.name}:{FILES_DIR}")
            remote_call = shlex.join(
                ["ssh", control_plane.name, f"cd {start} && {call_on(control_plane)}"]
            )
            lines.append(answers + remote_call)
        return "\n".join(lines)


def list_host_names(loaded: LoadedRunbook) -> dict[str, str]:
    """Return {host name: node IP} for the hosts of the user's inventory that have DNS names."""
    aliases = loaded.inventory.list_aliases().items()
    return {name: node.address for name, node in aliases if re.fullmatch(r"[A-Za-z][\w.-]*", name)}


def _build_playbook_call(runbook: Runbook, loaded: LoadedRunbook) -> str:
    answer = [] if runbook.answer is None else [f"KUBEDRILL_ANSWER={runbook.answer}"]
    environment = [*loaded.environment, *answer]
    return shlex.join(["env", *environment, *UNBUFFERED, "ansible-playbook", *loaded.arguments])


def _do_nothing(*_: object) -> None:
    pass


def _build_task_marker(name: str) -> str:
    """Return a line of shell that logs the start of a task, as assets/callback.py does."""
    return f"printf '%s\\ttask\\t%s\\t\\n' $(date +%s.%N) {shlex.quote(name)} >>{HOME}/tasks"
