"""The servers outside a cluster from which its firewall has kept the user's application."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.system.terminal.console import join_first

_MAX_NAMED = 5


@dataclass(frozen=True)
class BlockedTarget:
    """A server that was blocked.

    Args:
        host: its name if that was seen, or else its address.
        since: the earliest time of the first attempt, in seconds of the run.
    """

    host: str
    port: int
    since: float

    def __str__(self) -> str:
        return format_target(self.host, self.port)


def format_target(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def describe_names(names: Sequence[str]) -> str:
    """Name the first of some targets, which `format_target` has written."""
    return f"the firewall blocked {join_first(names, _MAX_NAMED)}"


def format_flags(names: Sequence[str]) -> str:
    """Return the flags that open some targets, which `format_target` has written."""
    hosts = [name.rpartition(":")[0].strip("[]") for name in names]
    return " ".join(f"--reach {shlex.quote(host)}" for host in dict.fromkeys(hosts))


def describe(targets: Sequence[BlockedTarget]) -> str:
    """Name each target, and the flags that would open them."""
    names = [str(target) for target in targets]
    flags = format_flags(names)
    return f"the firewall blocked {', '.join(names)}; if the test may use that, add {flags}"
