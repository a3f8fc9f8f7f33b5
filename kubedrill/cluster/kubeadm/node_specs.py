"""Describe the nodes that `up` creates: their images, resources and configuration files."""

import json
import platform
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace

from kubedrill.cluster.config import ipv6
from kubedrill.cluster.config.parts import Parts
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.host import facts, proxy
from kubedrill.cluster.host.docker.docker_host import DockerHost
from kubedrill.cluster.images.build import Built
from kubedrill.cluster.images.compiled import components
from kubedrill.cluster.images.nodes import rootfs
from kubedrill.cluster.images.nodes.bundle import Bundle
from kubedrill.cluster.images.selection import sources
from kubedrill.cluster.kube import network
from kubedrill.cluster.kube.components import loadbalancer
from kubedrill.cluster.kubeadm import kubeadm_config
from kubedrill.cluster.nodes.base import File, Node, NodeSpec, role_of
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.cluster.nodes.vagrant.virsh import Virsh
from kubedrill.system.errors import MissingPrerequisite
from kubedrill.system.terminal.console import Reporter

# The key of the node that runs HAProxy.
BALANCER = "load-balancer"
PROXY_PATH = "/etc/systemd/system/containerd.service.d/proxy.conf"
SERVICES_PATH = "/etc/systemd/system/kubelet.service.d/10-services.conf"
# Disables the systemd units that write flannel's CNI configuration, for clusters with another
# network plugin. They would overwrite the configuration of a flannel that the user installs.
DISABLE_FLANNEL_UNITS = (
    "systemctl --quiet disable --now kubedrill-cni.path kubedrill-cni-first.path"
)
_IPTABLES_CHAINS = ("OUTPUT", "FORWARD")
# The bit of CAP_SYS_RESOURCE in a capability mask.
_SYS_RESOURCE_BIT = 24


@dataclass(frozen=True)
class NodeImages:
    """The images from which a cluster's nodes are created, and facts about their host.

    Args:
        image: the node image: a container image, or the file of a Vagrant box.
        stores: {Kubernetes version: volume or disk of its image store}.
        source: where the binaries come from; 'modules' if they were compiled from Go modules.
        proxy: Docker's HTTP proxy settings.
        parts: the version and origin of each component in the nodes.
        kubelets: the kubelets of workers that have their own version, by node key.
    """

    image: str
    stores: Mapping[str, str]
    flannel_image: str
    machine: kubeadm_config.NodeFacts
    nameservers: tuple[str, ...]
    source: str = "modules"
    proxy: Mapping[str, str] = field(default_factory=dict)
    parts: Parts = ()
    kubelets: Mapping[str, Bundle] = field(default_factory=dict)
    # None unless the nodes are containers.
    built: Built | None = field(default=None, compare=False)


def node_spec(
    spec: ClusterSpec,
    key: str,
    addresses: network.Addresses,
    images: NodeImages,
    api_port: int | None,
) -> NodeSpec:
    """Return the description of one node, from which a provider creates it.

    Args:
        api_port: the host port on which to publish the API; None to publish none.
    """
    settings = spec.settings(key)
    # {(port of the node, protocol): port of the host}
    published_ports: dict[tuple[int, str], int] = {
        (port.node_port, port.protocol): port.host_port for port in settings.ports
    }
    # VMs need a size. For other nodes, 0 means no limit.
    default_memory, default_cpus = spec.vm.size(key) if spec.kind.is_vm else (0, 0)
    api_node = BALANCER if spec.control_planes > 1 else "control-plane-1"
    if key == api_node and api_port is not None:
        published_ports[network.API_PORT, "tcp"] = api_port
    return NodeSpec(
        name=kubeadm_config.node_name(spec, key),
        role=role_of(key),
        address=addresses.balancer if key == BALANCER else addresses.node(key),
        image=images.image,
        stores={} if key == BALANCER else images.stores,
        publish=published_ports,
        mounts=[(mount.host_path, mount.node_path, mount.read_only) for mount in settings.mounts],
        environment={
            "KUBEDRILL_NAMESERVERS": " ".join(images.nameservers),
            "KUBEDRILL_REBOOT_SECONDS": str(spec.reboot_seconds),
        },
        memory=settings.memory or default_memory,
        cpus=settings.cpus or default_cpus,
        ipv6=spec.ip_family != "ipv4",
    )


def haproxy_config_file(spec: ClusterSpec, addresses: network.Addresses) -> File:
    """Return the load balancer's configuration file, with all control planes of the spec."""
    control_planes = {
        kubeadm_config.node_name(spec, key): addresses.node(key)
        for key in spec.node_keys()
        if key.startswith("control-plane")
    }
    return File(loadbalancer.CONFIG_PATH, loadbalancer.haproxy_config(control_planes))


def containerd_proxy(
    spec: ClusterSpec, addresses: network.Addresses, docker: Mapping[str, str] | None = None
) -> File | None:
    """Return the systemd settings that make containerd pull images through this host's HTTP proxy.

    Args:
        docker: Docker's proxy settings, the fallback if the environment sets no proxy.

    Returns:
        The file. None if there is no proxy, or if nodes cannot reach it: it listens on a loopback
        address, or nodes are pods in another cluster, whose network is not this host's.
    """
    own_subnets = (str(addresses.subnet), *spec.pod_subnets(), *spec.service_subnets())
    settings = proxy.variables(own_subnets, docker)
    if not settings or proxy.is_local(docker) or spec.kind.is_pod:
        return None
    lines = []
    for name, value in settings.items():
        # systemd reads quoted strings as JSON writes them, and expands %.
        assignment = json.dumps(f"{name}={value}").replace("%", "%%")
        lines.append(f"Environment={assignment}\n")
    # The URL of a proxy may contain a password.
    return File(PROXY_PATH, f"[Service]\n{''.join(lines)}", 0o600)


def service_reject_drop_in(spec: ClusterSpec) -> File:
    """Return a systemd drop-in for the kubelet that rejects traffic to unknown Service IPs.

    Until kube-proxy has rules for a Service, packets to its IP leave the node, and a proxy or
    another machine may accept the connection. The API server would keep using that connection, and
    never reach metrics-server or a webhook.
    """
    programs = spec.select_by_ip_family("iptables", "ip6tables")
    commands = []
    for iptables, subnet in zip(programs, spec.service_subnets(), strict=True):
        for chain in _IPTABLES_CHAINS:
            # Packets for known Services do not match: kube-proxy has already rewritten their
            # destination or, in IPVS mode, they go through lo.
            rule = f"{chain} -d {subnet} ! -o lo -j REJECT"
            # Insert the rule (-I) unless it exists (-C).
            commands.append(f"{iptables} -w -C {rule} || {iptables} -w -I {rule}")
    script = "; ".join(commands)
    return File(SERVICES_PATH, f"[Service]\nExecStartPre=-/bin/sh -c '{script}'\n")


def require_ipv6(node: Node) -> None:
    """Raise if a new node has no IPv6 address or no IPv6 NAT. kube-proxy would fail silently."""
    scripts_by_problem = {
        "it got no IPv6 address": f"ip -6 address show | grep -F {ipv6.address(node.address)}",
        "the kernel lacks NAT for IPv6": (
            "unshare --net ip6tables -w -t nat -A POSTROUTING -j MASQUERADE"
        ),
    }
    for problem, script in scripts_by_problem.items():
        result = node.run(["sh", "-c", script], check=False, show=False)
        if result.status != 0:
            raise MissingPrerequisite(
                f"{node.name} cannot have IPv6: {problem}",
                evidence=result.output.splitlines(),
                todo=["use ipFamily: ipv4, or a host whose kernel has IPv6 and ip6tables"],
            )


def images_for_containers(
    built: Built, missing: Collection[str], host: DockerHost | None = None
) -> NodeImages:
    """Return the images for containers: the node image, and the image store as a volume.

    Args:
        missing: capabilities that Docker lacks, without the prefix CAP_.
        host: the machine on which the containers will run. None: this one.
    """
    host = host or DockerHost()
    store = built.store
    can_lower_oom_score = "SYS_RESOURCE" not in {*missing, *host.missing_capabilities()}
    return NodeImages(
        image=built.node_image,
        stores={store.kubernetes: store.volume},
        flannel_image=store.flannel_image,
        machine=kubeadm_config.NodeFacts(
            host.cgroup_version(),
            store.etcd_tag,
            store.dns_tag,
            can_lower_oom_score=can_lower_oom_score,
        ),
        nameservers=tuple(host.nameservers()),
        source=built.source,
        parts=store.parts,
    )


def with_store(images: NodeImages, stores: Mapping[str, str], version: str) -> NodeImages:
    """Return `images` with the image store of `version`, if the existing nodes have one.

    Args:
        stores: the stores of the existing nodes, by version. After an upgrade they lack the
            cluster's current version, and `images` is returned unchanged.
    """
    return replace(images, stores={version: stores[version]}) if version in stores else images


def images_for_vms(
    docker: Docker, built: Built, console: Reporter, driver: str = "auto"
) -> NodeImages:
    """Return the images for nodes that are VMs: the Vagrant box, and the image store as a disk.

    Build missing ones.
    """
    from kubedrill.cluster.images.nodes import store_disk, vagrant_box

    is_virtualbox = driver == "virtualbox"
    kind: vagrant_box.Kind = "virtualbox" if is_virtualbox else "libvirt"
    # The release of the Linux distribution on which the box is based.
    suite = rootfs.choose(extra=lambda base: vagrant_box.packages(base, platform.machine()))
    box = vagrant_box.ensure(suite, components.go_version(), console.say, kind)
    store = built.store
    # libvirt must rescan its storage pool to see a new disk.
    refresh = (lambda: None) if is_virtualbox else Virsh().refresh
    disk = store_disk.ensure(store, docker.volume_folder, refresh, console.say, is_virtualbox)
    if is_virtualbox:
        store_disk.convert_for_virtualbox(disk)
    return NodeImages(
        image=str(box.file),
        stores={store.kubernetes: str(disk)},
        flannel_image=store.flannel_image,
        # The box has its own kernel, with cgroup v2.
        machine=kubeadm_config.NodeFacts(cgroup=2, etcd_tag=store.etcd_tag, dns_tag=store.dns_tag),
        nameservers=tuple(facts.upstream_nameservers()),
        source=built.source,
        parts=sources.adapt_to_vms(store.parts, suite),
    )


def images_for_pods(built: Built, image: str) -> NodeImages:
    """Return the images for nodes that are pods: one image, which contains the store.

    Args:
        image: the name by which the host cluster pulls it; '' for the one that `kubedrill build
            --pod-image` gives it.
    """
    if not image:
        from kubedrill.cluster.images.nodes import pod_image

        image = pod_image.name(built.node_image, built.store.volume, components.go_version())
    images = images_for_containers(built, missing=())
    return replace(images, image=image, stores={built.store.kubernetes: "in the image"})


def with_facts_of_host(machine: kubeadm_config.NodeFacts, node: Node) -> kubeadm_config.NodeFacts:
    """Update `machine` with the cgroup version and capabilities that a running node reports.

    This is for nodes that are pods, whose host cannot be inspected in advance.
    """
    print_cgroup_type = "stat --file-system --format=%T /sys/fs/cgroup"
    print_capability_mask = "awk '/^CapBnd/ { print $2 }' /proc/self/status"
    script = f"{print_cgroup_type}; {print_capability_mask}"
    cgroup_type, capability_mask = node.run(["sh", "-c", script], show=False).stdout.split()
    has_sys_resource = bool(int(capability_mask, 16) & (1 << _SYS_RESOURCE_BIT))
    return replace(
        machine,
        cgroup=2 if cgroup_type == "cgroup2fs" else 1,
        can_lower_oom_score=has_sys_resource,
    )
