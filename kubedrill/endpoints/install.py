"""The journalled change that puts a set-up in the place of a cluster's own load balancer."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from kubedrill.clusters.cluster import Cluster
from kubedrill.config.node_kinds import CONTAINERS, KINDS
from kubedrill.config.spec import ClusterSpec
from kubedrill.endpoints import guard, node_files, passwords
from kubedrill.endpoints.layout import BALANCER, Host, Layout
from kubedrill.endpoints.node_files import ARCHIVE, ENVIRONMENT, FILES, HOME
from kubedrill.endpoints.syntax import KEEPALIVED, MAIN_FILES
from kubedrill.errors import OF_CONTAINERS
from kubedrill.faults.errors import FaultRefused
from kubedrill.faults.model import ClusterView, Command, Plan, StateIs, Together
from kubedrill.faults.undo.steps import FaultStep
from kubedrill.kube.components.static_manifest import FRESH
from kubedrill.kube.network import API_PORT
from kubedrill.providers.text_files import Runs

# keepalived's check fails for any remark. Its own sample file has values that it calls invalid.
_MISTAKE = re.compile(r"(?i)unknown keyword|not found|missing|unexpected|unable|cannot")
_LINES = 6


def require_possible(spec: ClusterSpec) -> None:
    """Raise FaultRefused if a cluster cannot get another endpoint."""
    if spec.kind is not KINDS[CONTAINERS]:
        problem = f"--endpoint needs nodes that are containers, and these are {spec.kind.plural}"
        raise FaultRefused(problem, todo=[OF_CONTAINERS])
    if spec.ip_family != "ipv4":
        raise FaultRefused("--endpoint needs a cluster with IPv4 alone", todo=[FRESH])
    if spec.hollow:
        raise FaultRefused("hollow nodes need the cluster's own load balancer", todo=[FRESH])


def quote(output: str, program: str, host: Host) -> list[str]:
    """Return the lines that a program has printed, with the user's paths, and without passwords."""
    output = passwords.hide_in_output(output, [source.text for source in host.files.values()])
    output = output.replace("(Line ", f"({FILES}/{MAIN_FILES[program]}: Line ")
    output = re.sub(r"\((\S+): Line (\d+)\)", r"\1:\2:", output)
    for name, source in host.files.items():
        output = output.replace(f"{FILES}/{name}", source.path)
    lines = [" ".join(line.split()) for line in output.splitlines()]
    return [line for line in lines if line and "path to executable" not in line]


@dataclass(frozen=True)
class _Call(FaultStep):
    """A step of the injection. The user's files stand in no command, so no log has them."""

    function: Callable[[Host], None]
    host: Host

    def perform(self, node: Runs) -> str:
        self.function(self.host)
        return ""


@dataclass(frozen=True)
class SwapEndpoint:
    """A set-up that gets the requests for the cluster's API address, so no kubeconfig changes.

    Args:
        programs: the result of `programs.fetch`; None if the set-up needs only HAProxy.
        remarks: gets what the programs' checks say of files that they accept.
    """

    name = "swap the endpoint"
    cluster: Cluster
    layout: Layout
    programs: Path | None
    remarks: list[str] = field(default_factory=list)

    @property
    def subject(self) -> str:
        """Name of the set-up."""
        return self.layout.name

    def __str__(self) -> str:
        return f"swap the load balancer for {self.subject}"

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        """Return the only plan. Nothing stops before all files have passed their checks."""
        hosts = {cluster.node(host.node).name: host for host in self.layout.hosts}
        balancer = cluster.node(BALANCER).name
        if balancer not in hosts:  # each node must find the set-up
            for key in (*self.cluster.spec.node_keys(), BALANCER):
                hosts.setdefault(cluster.node(key).name, Host(key, {}, None))
        others = [node for node in hosts if node != balancer]
        for node in hosts:
            _require_unused(cluster.node(node), is_balancer=node == balancer)
        start = node_files.start_script()
        undo = {node: node_files.undo_script(self.layout, host) for node, host in hosts.items()}
        # Kubelets would notice only at their next ping that the address has moved.
        api = f"{self.layout.addresses.balancer}:{API_PORT}"
        reconnect = f"ss --kill --tcp dst {api} >/dev/null 2>&1 || true"
        serves = Command(balancer, ("systemctl", "is-active", "haproxy"))
        plan = Plan(
            before=(*(StateIs(node, "running") for node in hosts), serves),
            inject=(
                Together(tuple(_Call(node, self._prepare, host) for node, host in hosts.items())),
                Command.shell(balancer, start),
                Together(tuple(Command.shell(node, start) for node in others)),
            ),
            undo=(
                *(Command.shell(node, script) for node, script in undo.items()),
                *(Command.shell(node, reconnect, until_boot=True) for node in others),
            ),
            healed=(*(Command(node, ("test", "!", "-e", HOME)) for node in hosts), serves),
            needs=tuple((balancer, need) for need in guard.NEEDS),
        )
        return (plan,)

    def _prepare(self, host: Host) -> None:
        node = self.cluster.node(host.node)
        node.run(["mkdir", HOME])
        inside = [*(other.address for other in self.cluster.nodes), *self.layout.floating]
        subnet = str(self.layout.addresses.subnet)
        firewall = guard.rules(inside, subnet, self.cluster.spec.pod_subnet)
        node.write(node_files.list_files(self.layout, host, firewall))
        if self.programs and host.files:
            node.send(self.programs, ARCHIVE)
            node.run(["tar", "--extract", "--file", ARCHIVE, "--directory", HOME], timeout=120)
        node.run(["sh", f"{HOME}/prepare.sh"], timeout=60)
        for program in host.programs:
            self._check_files(program, host)

    def _check_files(self, program: str, host: Host) -> None:
        """Let a program check its files, and raise FaultRefused if it rejects them."""
        check = node_files.command_of(program, host, only_check=True)
        # keepalived 2.2.7 sends itself SIGTERM when it checks a script of another user.
        argv = ["env", "--ignore-signal=TERM", f"--chdir={FILES}", *ENVIRONMENT, *check]
        result = self.cluster.node(host.node).run(argv, check=False, timeout=60)
        if result.status == 0:
            return
        lines = quote(result.output, program, host)
        if program == KEEPALIVED and lines and not any(map(_MISTAKE.search, lines)):
            self.remarks.extend(f"keepalived says: {line}" for line in lines)
            return
        lines.sort(key=lambda line: "WARNING" in line)
        todo = []
        for script in host.scripts:
            if f"script {script.name} since not found" in result.output:
                todo.append(f"put the script that {script.block.place} calls into the directory")
        problem = f"{program} rejects {host.main_path(program)}"
        raise FaultRefused(problem, evidence=lines[:_LINES], todo=todo)


def _require_unused(node: Runs, *, is_balancer: bool) -> None:
    """Raise FaultRefused if the user has installed one of the programs on a node."""
    script = "for unit in keepalived nginx; do systemctl cat $unit >/dev/null && echo $unit; done"
    if not is_balancer:
        script += "; systemctl is-active --quiet haproxy && echo haproxy"
    programs = node.run(["sh", "-c", script], check=False, show=False, timeout=30).stdout.split()
    if programs:
        raise FaultRefused(f"{node.name} has a {programs[0]} of its own", todo=[FRESH])
