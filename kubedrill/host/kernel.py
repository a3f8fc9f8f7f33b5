"""Find out which kernel features that faults need are available."""

from __future__ import annotations

import gzip
import os
import re
import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from kubedrill.errors import CommandFailed
from kubedrill.system import shell

State = Literal["present", "absent", "unknown"]
Run = Callable[[Sequence[str]], shell.Result]


@dataclass(frozen=True)
class Feature:
    """Kernel feature: whether it is available, and how that was found out."""

    name: str
    state: State
    how: str


@dataclass(frozen=True)
class _Recipe:
    """Ways to look for a kernel feature.

    Args:
        option: the option in the kernel's configuration, without CONFIG_.
        module: '' if the option cannot be a module.
        trace: a path below /proc/sys that exists while the feature is active.
        trials: commands that need the feature. The first one whose program is installed runs in a
            temporary network namespace.
    """

    option: str
    module: str
    trace: str = ""
    trials: tuple[str, ...] = ()


_RECIPES = {
    "netem": _Recipe(
        "NET_SCH_NETEM", "sch_netem", trials=("tc qdisc add dev lo root netem delay 1ms",)
    ),
    "tbf": _Recipe(
        "NET_SCH_TBF",
        "sch_tbf",
        trials=("tc qdisc add dev lo root tbf rate 1mbit burst 32kbit latency 400ms",),
    ),
    "xt_statistic": _Recipe(
        "NETFILTER_XT_MATCH_STATISTIC",
        "xt_statistic",
        trials=("iptables -w -A INPUT -m statistic --mode random --probability 0.5 -j ACCEPT",),
    ),
    "vxlan": _Recipe("VXLAN", "vxlan", trials=("ip link add kd0 type vxlan id 1 dstport 4789",)),
    "br_netfilter": _Recipe(
        "BRIDGE_NETFILTER", "br_netfilter", trace="net/bridge/bridge-nf-call-iptables"
    ),
    "nftables": _Recipe(
        "NF_TABLES", "nf_tables", trials=("nft add table inet kd", "iptables-nft -w -N kd")
    ),
    "nft_ct": _Recipe("NFT_CT", "nft_ct"),
    "nft_numgen": _Recipe("NFT_NUMGEN", "nft_numgen"),
    "inet_diag_destroy": _Recipe("INET_DIAG_DESTROY", ""),
    "nfqueue": _Recipe(
        "NETFILTER_XT_TARGET_NFQUEUE",
        "xt_NFQUEUE",
        trials=("iptables -w -A INPUT -j NFQUEUE --queue-num 100",),
    ),
    "ip_set": _Recipe("IP_SET", "ip_set", trials=("ipset create kd hash:ip",)),
    "dummy": _Recipe("DUMMY", "dummy", trials=("ip link add kd0 type dummy",)),
    "ipvs": _Recipe("IP_VS", "ip_vs", trace="net/ipv4/vs", trials=("ipvsadm -L -n",)),
    "wireguard": _Recipe("WIREGUARD", "wireguard", trials=("ip link add kd0 type wireguard",)),
}
FEATURES = tuple(_RECIPES)

# Errors with which iproute2, iptables and older kernels say that the kernel lacks a feature. Any
# other error may have another cause, so the feature stays unknown.
_UNKNOWN_TO_KERNEL = re.compile(
    r"Unknown device type|kind is unknown|missing kernel module|Operation not supported"
)


def kernel_features(
    *,
    proc: Path = Path("/proc"),
    modules: Path = Path("/lib/modules"),
    boot: Path = Path("/boot"),
    release: str | None = None,
    try_out: Run | None = None,
) -> tuple[Feature, ...]:
    """Look for every feature in FEATURES, and return what was found in that order.

    Args:
        try_out: runs a command in a temporary network namespace, if no file tells whether the
            feature is available. None: run such commands only as root.
    """
    release = release or os.uname().release
    config = _config(proc / "config.gz", boot / f"config-{release}")
    files = _Modules.read(proc, modules / release)
    trial = try_out or (_in_namespace if os.geteuid() == 0 and shutil.which("unshare") else None)
    return tuple(
        _find(name, recipe, proc, config, files, trial) for name, recipe in _RECIPES.items()
    )


def features_in_copy(proc: Path) -> tuple[Feature, ...]:
    """Return the features of another host's kernel, from a copy of its /proc.

    The files and tools of this machine say nothing about that kernel.
    """
    config = _config(proc / "config.gz")
    if config is not None:
        config = ("/proc/config.gz of Docker's host", config[1])
    files = _Modules(_Modules.read(proc, proc).loaded, None, None)
    return tuple(
        _find(name, recipe, proc, config, files, None) for name, recipe in _RECIPES.items()
    )


@dataclass(frozen=True)
class _Modules:
    """Kernel modules that are loaded, built in, and on disk. None if this host has no such list."""

    loaded: frozenset[str]
    builtin: frozenset[str] | None
    on_disk: frozenset[str] | None

    @classmethod
    def read(cls, proc: Path, folder: Path) -> _Modules:
        loaded = _lines(proc / "modules") or []
        builtin, on_disk = _lines(folder / "modules.builtin"), _lines(folder / "modules.dep")
        return cls(
            frozenset(line.split()[0] for line in loaded if line.strip()),
            None if builtin is None else frozenset(map(_module, builtin)),
            None
            if on_disk is None
            else frozenset(_module(line.partition(":")[0]) for line in on_disk),
        )


def _find(
    name: str,
    recipe: _Recipe,
    proc: Path,
    config: tuple[str, str] | None,
    files: _Modules,
    trial: Run | None,
) -> Feature:
    if recipe.module in files.loaded:
        return Feature(name, "present", "its module is loaded (/proc/modules)")
    if recipe.trace and (proc / "sys" / recipe.trace).exists():
        return Feature(name, "present", f"/proc/sys/{recipe.trace} is there")
    option = f"CONFIG_{recipe.option}"
    if config is not None:
        source, text = config
        found = re.search(rf"^{option}=([ym])", text, flags=re.MULTILINE)
        if not found:
            return Feature(name, "absent", f"{option} is not set in {source}")
        if found.group(1) == "y":
            return Feature(name, "present", f"{option}=y in {source}")
    if not recipe.module:
        return Feature(name, "unknown", "only the kernel's configuration tells, and it is missing")
    if files.builtin is not None and recipe.module in files.builtin:
        return Feature(name, "present", "built into the kernel (modules.builtin)")
    if files.on_disk is not None:
        if recipe.module in files.on_disk:
            return Feature(name, "present", "a module that can be loaded (modules.dep)")
        if config is not None or files.builtin is not None:  # else it may be built in
            return Feature(
                name, "absent", f"there is no module {recipe.module} for this kernel (modules.dep)"
            )
    return _by_trial(name, recipe, trial)


def _by_trial(name: str, recipe: _Recipe, trial: Run | None) -> Feature:
    if trial is None:
        return Feature(name, "unknown", "no file tells, and only root can test it")
    line = next((line for line in recipe.trials if shutil.which(line.split()[0])), None)
    if line is None:
        return Feature(name, "unknown", "no file tells, and the tool that tests it is missing")
    try:
        result = trial(line.split())
    except CommandFailed:
        return Feature(name, "unknown", f"'{line}' timed out")
    if result.status == 0:
        return Feature(name, "present", f"'{line}' works in a network namespace")
    said = " ".join(result.output.split())
    state: State = "absent" if _UNKNOWN_TO_KERNEL.search(said) else "unknown"
    return Feature(name, state, f"'{line}' in a network namespace: {said[:120]}")


def _in_namespace(argv: Sequence[str]) -> shell.Result:
    # The namespace ends with the command, and so does everything that the command created in it.
    return shell.run(["unshare", "--net", "--", *argv], check=False, timeout=5)


def _config(*candidates: Path) -> tuple[str, str] | None:
    for path in candidates:
        try:
            text = (
                gzip.decompress(path.read_bytes()).decode()
                if path.suffix == ".gz"
                else path.read_text()
            )
        except (OSError, EOFError):
            continue
        return str(path), text
    return None


def _lines(path: Path) -> list[str] | None:
    try:
        return path.read_text().splitlines()
    except OSError:
        return None


def _module(path: str) -> str:
    """Return the module name of a path: 'kernel/net/sched/sch-netem.ko.xz' gives 'sch_netem'."""
    return path.rpartition("/")[2].partition(".ko")[0].replace("-", "_")
