"""Store production's hosts with a run, so that a later process can publish it without them."""

from pathlib import Path

from kubedrill.drill.results.run import Run
from kubedrill.system import paths
from kubedrill.system.masking.masks import PRIVATE, SECRETS

FILE = "hosts.txt"


def save(directory: Path) -> None:
    hosts = [host for host in PRIVATE.list_hosts() if SECRETS.in_text(host) == host]
    paths.write_atomically(directory / FILE, "".join(f"{host}\n" for host in hosts))


def load(directory: Path) -> list[str]:
    try:
        return (directory / FILE).read_text("utf-8").splitlines()
    except FileNotFoundError:
        return []


def are_unknown(run: Run, directory: Path) -> bool:
    """Return whether a run may name hosts of a twin's source or an inventory, and lists none."""
    is_on_twin = bool(run.cluster.get("imported", {}).get("like"))
    has_runbook = bool(run.recorded.tasks) or "--runbook" in run.invocation.command
    return (is_on_twin or has_runbook) and not (directory / FILE).exists()
