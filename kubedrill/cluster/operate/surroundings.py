"""Check that the host can run a new cluster, and choose subnets that are free on it.

Docker is "remote" if this machine cannot reach containers at their own addresses. The nodes are
then reached through an HTTP proxy in their network.
"""

from collections.abc import Sequence
from ipaddress import IPv4Network
from urllib.parse import urlsplit

from kubedrill.cluster.config import parts
from kubedrill.cluster.config.node_kinds import VMS
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.host import capacity
from kubedrill.cluster.host.docker import docker_check, engine
from kubedrill.cluster.host.docker.docker_host import DockerHost
from kubedrill.cluster.host.finding import DoctorFinding
from kubedrill.cluster.host.vms import vm_drivers
from kubedrill.cluster.images import build
from kubedrill.cluster.kube import subnets
from kubedrill.cluster.nodes import record, tls_proxy, way
from kubedrill.cluster.nodes.base import Provider
from kubedrill.cluster.nodes.docker import daemon_host, host_bridges, ports, trial
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.cluster.nodes.docker.limits import Limits
from kubedrill.cluster.nodes.vagrant import virtualbox
from kubedrill.system import dry_run
from kubedrill.system.errors import DaemonUnavailable, KubedrillError, MissingPrerequisite
from kubedrill.system.terminal.console import Reporter

_ALLOW_PRIVILEGED = "allow them in its policy, or use another host: export DOCKER_HOST=ADDRESS"


def require_usable_docker(docker: Docker, spec: ClusterSpec) -> None:
    """Raise if the nodes are containers, and Docker cannot run them or is out of reach."""
    if spec.kind.shares_kernel:
        docker_check.require_usable(docker.info(), (), daemon_host.locate(docker))


def require_privileged_containers(docker: Docker, missing: frozenset[str]) -> None:
    """Raise if Docker refuses to start containers with the privileges of a node.

    This takes a second. `missing` is as in `Platform`.
    """
    if refusal := trial.why_privileges_refused(docker, missing):
        raise MissingPrerequisite(
            f"{engine.name()} refuses privileged containers",
            evidence=[refusal],
            todo=[_ALLOW_PRIVILEGED],
        )


def require_bridge_filter(
    docker: Docker, spec: ClusterSpec, missing: frozenset[str], console: Reporter
) -> None:
    """Load br_netfilter if the nodes are containers with flannel. Raise if that fails."""
    if not spec.kind.shares_kernel or spec.network != "flannel" or dry_run.is_on():
        return

    def ensure_image() -> str:
        image = daemon_host.find_image(docker, daemon_host.NODE_SYSTEM_PREFIXES)
        return image or build.ensure_base(docker, console.say)

    host = read_docker_host(docker, spec)
    host_bridges.require_bridge_filter(docker, host, ensure_image, missing)


def ensure_inspection_image(docker: Docker, spec: ClusterSpec, console: Reporter) -> None:
    """If Docker is remote, build the base image of nodes early, unless a suitable image exists.

    kubedrill inspects a remote host's memory and routes from a container, which needs an image.
    """
    if (
        spec.kind.shares_kernel
        and daemon_host.is_remote(docker)
        and not daemon_host.has_image(docker)
    ):
        reason = daemon_host.locate(docker).why
        console.say(f"{reason}: nodes are reached through a proxy in their network")
        # No time is wasted: the nodes are built from the same image next.
        build.ensure_base(docker, console.say)


def require_proxy(docker: Docker, spec: ClusterSpec, node_parts: parts.Parts) -> None:
    """Raise if Docker is remote, and the node image lacks the proxy that leads to the nodes.

    Args:
        node_parts: the software that the nodes were built with. Empty if it is unknown.
    """
    if (
        node_parts
        and not parts.find(node_parts, parts.PROXY)
        and spec.kind.shares_kernel
        and daemon_host.is_remote(docker)
    ):
        raise MissingPrerequisite(
            "nodes are only reachable through a proxy here, and it could not be compiled; "
            "nothing was created",
            evidence=[daemon_host.locate(docker).why],
            todo=[
                (
                    "let this machine reach Go's module proxy, "
                    "and install Go or let it reach conda-forge"
                ),
                "or take the build of another machine: kubedrill build --load FILE",
            ],
        )


def report_open_ports(
    provider: Provider, docker: Docker, spec: ClusterSpec, console: Reporter
) -> None:
    """Say at which addresses a cluster's ports are published, and who else reaches them."""
    metadata = record.stored(provider, spec.name)
    if spec.kind.shares_kernel:
        for line in ports.describe(daemon_host.locate(docker), metadata, spec):
            console.say(line)
    # Older releases gave clusters in pods a proxy without a password.
    elif record.PROXY in metadata and way.is_open_to_all(metadata[record.PROXY]):
        console.say(
            f"warning: the proxy of {spec.name} has no password, so whoever reaches port "
            f"{urlsplit(metadata[record.PROXY]).port} of a host reaches all ports of its nodes; "
            "create the cluster again, with an image of this kubedrill: kubedrill build --pod-image"
        )
    elif record.PROXY in metadata and tls_proxy.TLS_PROXY not in metadata:
        console.say(
            f"warning: the password of the proxy of {spec.name} is sent unencrypted; "
            "create the cluster again to get TLS"
        )


def report_vm_driver(spec: ClusterSpec, console: Reporter) -> None:
    if spec.provider != VMS or spec.vm.driver != "auto":
        return
    if vm_drivers.resolve_driver(spec.vm.driver) == vm_drivers.VIRTUALBOX:
        console.say("VMs run in VirtualBox, since Vagrant cannot use libvirt (vm.driver: auto)")
        return
    kvm = vm_drivers.kvm()
    if not kvm.works:
        console.say(f"VMs are emulated, 9 to 30 times slower (vm.driver: auto): {kvm.reason}")
        console.say(f"for KVM, {kvm.remedy}")


def read_docker_host(docker: Docker, spec: ClusterSpec) -> DockerHost:
    """Return Docker's host if the nodes are containers, and this machine otherwise."""
    return daemon_host.inspect_host(docker) if spec.kind.shares_kernel else DockerHost()


def require_memory_and_disk(
    docker: Docker, spec: ClusterSpec, *, built: bool, beside: ClusterSpec | None = None
) -> None:
    """Raise if the host of the nodes lacks the memory or disk space for a cluster.

    Args:
        built: whether the node image exists, so that no disk space is needed to build it.
        beside: the spec of the running cluster, if nodes are added to it. Then only the additional
            nodes must fit.
    """
    host = read_docker_host(docker, spec)
    capacity.preflight(
        spec,
        built=built,
        beside=beside,
        docker_root=capacity.docker_root(docker.info()),
        memory=host.memory,
        free_disk=host.free_disk(),
        # As root, the check also raises inotify limits. Never do that for a remote host. None
        # means: find out whether this process is root.
        root=None if host.is_local else False,
    )


def require_limits(docker: Docker, spec: ClusterSpec, console: Reporter) -> None:
    """Raise if Docker cannot enforce the memory and CPU limits that the spec sets for nodes.

    Print a line for each node that asks for more than Docker's host has.
    """
    for key, settings in spec.nodes.items():
        if not spec.kind.shares_kernel or not (settings.memory or settings.cpus):
            continue
        requested = Limits(settings.memory, settings.cpus)
        info = docker.info()
        if ignored := requested.unenforced(info):
            raise MissingPrerequisite(
                f"{engine.name()} cannot limit {' and '.join(ignored)} on its host; "
                "nothing was created",
                evidence=[
                    "the kernel lacks that cgroup controller: "
                    f"see the warnings of `{engine.program()} info`"
                ],
                todo=[f"leave it out for {key}", "or boot the host with cgroup_enable=memory"],
            )
        granted = requested.capped_to_host(info)
        if granted.cpus < requested.cpus:
            console.say(
                f"{key} gets {granted.cpus:g} cpus instead of {requested.cpus:g}: "
                "the host has no more"
            )
        if granted.memory < requested.memory:
            console.say(
                f"{key} gets {granted.memory}Mi of memory instead of {requested.memory}Mi: "
                "the host has no more"
            )


def with_free_subnets(
    spec: ClusterSpec, console: Reporter, host: DockerHost | None = None
) -> ClusterSpec:
    """Return the spec of a new cluster, with subnets for pods and Services that are free.

    The default subnets are replaced only if they clash with the host's routes or name servers.

    Args:
        host: the machine on which the nodes will run. None: this one.

    Raises:
        InvalidSpec: the user chose a subnet that has a name server of this host.
    """
    clashes = _find_subnet_clashes(spec, host or DockerHost())
    adjusted_spec = subnets.apply_replacements(spec, clashes)
    for clash in clashes:
        console.say(str(clash))
    return adjusted_spec


def choose_node_subnet(provider: Provider, docker: Docker, spec: ClusterSpec) -> IPv4Network:
    """Return a free /24 for the nodes of a new cluster."""
    host = read_docker_host(docker, spec)
    taken = [
        *(IPv4Network(subnet) for subnet in provider.used_subnets()),
        IPv4Network(spec.pod_subnet),
        IPv4Network(spec.service_subnet),
        *map(IPv4Network, host.nameservers()),
    ]
    if spec.provider == VMS and vm_drivers.resolve_driver(spec.vm.driver) == vm_drivers.VIRTUALBOX:
        return _choose_virtualbox_subnet(taken, host.networks())
    pools = subnets.docker_pools(docker.info()) if spec.kind.shares_kernel else ()
    return subnets.free_subnet(taken, host.networks(), pools)


def _choose_virtualbox_subnet(
    taken: Sequence[IPv4Network], routes: Sequence[IPv4Network]
) -> IPv4Network:
    """Return a free /24 in the ranges that VirtualBox allows for host-only networks."""
    allowed = virtualbox.allowed_ranges()
    networks = virtualbox.VBox().host_only_networks()
    # Treat host-only networks without VMs as free, and ignore their routes. A removed cluster
    # leaves such a network behind, and Vagrant can reuse it. Otherwise creating and removing 8
    # clusters would use up VirtualBox's default range.
    attached_networks = [subnet for subnet, is_attached in networks.items() if is_attached]
    other_routes = [route for route in routes if route not in networks]
    free_subnet = subnets.free_subnet_within(allowed, [*taken, *attached_networks], other_routes)
    if free_subnet:
        return free_subnet
    raise KubedrillError(
        "no private /24 is free for the nodes in the ranges that VirtualBox allows",
        evidence=[f"allowed: {', '.join(map(str, allowed)) or 'none'}"],
        todo=[
            f"allow more with this line in {virtualbox.RANGES}: "
            f"* {' '.join(map(str, [*allowed, subnets.POOL]))}"
        ],
    )


def list_doctor_findings(
    provider: Provider, docker: Docker, spec: ClusterSpec, missing: frozenset[str]
) -> list[DoctorFinding]:
    """Return the rows of `kubedrill doctor` about privileged containers, the API and subnets.

    Each row has a topic, a result, the status 'ok' or 'fail', and optionally a hint.
    """
    try:
        location = daemon_host.locate(docker)
        refusal = trial.why_privileges_refused(docker, missing)
    except DaemonUnavailable:
        return []  # another check of `doctor` reports that Docker is down
    rows = [_containers_row(refusal), _api_row(location)]
    if _is_remote(location) and not daemon_host.has_image(docker):
        # A remote host's routes cannot be read until `kubedrill up` has built an image to do it
        # with.
        return rows
    return [*rows, _addresses_row(provider, docker, spec)]


def _is_remote(location: docker_check.DockerLocation) -> bool:
    """Return whether there is a reason why this machine cannot reach containers directly."""
    return bool(location.why)


def _containers_row(refusal: str | None) -> DoctorFinding:
    if refusal:
        problem = f"{engine.name()} refuses privileged containers: {refusal}"
        return DoctorFinding("containers", problem, "fail", _ALLOW_PRIVILEGED)
    return DoctorFinding(
        "containers", f"{engine.name()} starts them with the privileges of a node", "ok"
    )


def _api_row(location: docker_check.DockerLocation) -> DoctorFinding:
    """Return the row that says how this machine would reach a cluster's API."""
    are_ports_reachable = bool(location.host)
    if not are_ports_reachable:
        return DoctorFinding(
            "API", location.why, "fail", "; ".join(docker_check.UNREACHABLE_PORTS_HINTS)
        )

    if _is_remote(location):
        return DoctorFinding(
            "API",
            f"{location.why}, and publishes ports at {location.host}",
            "ok",
            "nodes are reached by a proxy",
        )
    return DoctorFinding("API", "can be reached on 127.0.0.1", "ok")


def _addresses_row(provider: Provider, docker: Docker, spec: ClusterSpec) -> DoctorFinding:
    clashes = _find_subnet_clashes(spec, read_docker_host(docker, spec))
    try:
        adjusted_spec = subnets.apply_replacements(spec, clashes)
        node_subnet = choose_node_subnet(provider, docker, adjusted_spec)
    except KubedrillError as error:
        return DoctorFinding(
            "addresses", "; ".join([error.what, *error.evidence]), "fail", "; ".join(error.todo)
        )
    summary = (
        f"nodes {node_subnet}, pods {adjusted_spec.pod_subnet}, "
        f"Services {adjusted_spec.service_subnet}"
    )
    return DoctorFinding("addresses", summary, "ok", "; ".join(map(str, clashes)))


def _find_subnet_clashes(spec: ClusterSpec, host: DockerHost) -> Sequence[subnets.SubnetClash]:
    if spec.kind.is_pod:  # the nodes are pods of another cluster, and do not use this network
        return ()
    return subnets.find_clashes(spec, host.networks(), host.nameservers())
