"""The flags that describe a new cluster. `up`, `scenario` and `rehearse` have them all."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from kubedrill.system.errors import InvalidSpec


class ClusterFlag(NamedTuple):
    """A flag's help, and the placeholder of its value, which is '' for a switch."""

    help: str
    placeholder: str = ""
    is_repeatable: bool = False


# Each of these sets the field of `ClusterSpec` that has its name.
FIELD_FLAGS = {
    "control_planes": ClusterFlag("1, 3 or 5; 3 and 5 come with a load balancer", "N"),
    "workers": ClusterFlag("0 to 99; in a rehearsal, up to 30", "N"),
    "kubernetes": ClusterFlag(
        "version, such as 1.36, 1.34.3 or latest (default: the newest prebuilt one)", "VERSION"
    ),
    "provider": ClusterFlag(
        "docker (nodes are containers, the default), "
        "vagrant (VMs) or kubernetes (pods of another cluster)",
        "PROVIDER",
    ),
    "etcd": ClusterFlag(
        "stacked (on control planes, the default) or external (on three nodes of its own)",
        "stacked|external",
    ),
    "zones": ClusterFlag("spread the nodes of each role over this many zones: 0 to 9", "N"),
    "ip_family": ClusterFlag("ipv4 (the default), dual or ipv6", "ipv4|dual|ipv6"),
    "hollow": ClusterFlag("0 to 3000 simulated (hollow) nodes, played by kwok", "N"),
    "load_balancer": ClusterFlag("give Services of type LoadBalancer an address, with MetalLB"),
}
FLAGS = {
    **FIELD_FLAGS,
    "setting": ClusterFlag(
        "any other key of a configuration file: proxyMode=nftables; repeatable",
        "KEY=VALUE",
        is_repeatable=True,
    ),
    "like": ClusterFlag(
        "create a twin of the cluster of this context, which is only read", "CONTEXT"
    ),
    "reach": ClusterFlag(
        "let the firewall pass only this host, address or network outside the cluster, or all; "
        "repeatable",
        "HOST",
        is_repeatable=True,
    ),
}


def list_settings(flags: Mapping[str, Any]) -> list[str]:
    """Return the values of `--setting` and of FIELD_FLAGS, as words such as 'workers=3'.

    Raises:
        InvalidSpec: a flag and `--setting` set the same key.
    """
    from kubedrill.cluster.config.spec import key_of

    settings = list(flags["setting"] or ())
    set_keys = {key_of(pair.partition("=")[0].strip()) for pair in settings}
    for name in FIELD_FLAGS:
        if not flags[name]:
            continue
        key = key_of(name)
        if key in set_keys:
            raise InvalidSpec(f"{key} is given twice", todo=[f"leave out --setting {key}"])
        settings.append(f"{key}={'true' if flags[name] is True else flags[name]}")
    return settings
