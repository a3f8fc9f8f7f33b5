"""Empty every record from which a runbook is judged, so that none holds the preparation's work."""

from __future__ import annotations

from kubedrill.cluster.firewall import service
from kubedrill.cluster.firewall.rules import Purpose
from kubedrill.cluster.nodes.base import Node
from kubedrill.production.runbook.preparation import HOME

_ON_EVERY_MACHINE = f"""\
set -e; cd {HOME}
sh log_calls.sh
{service.build_reset_script(Purpose.RUNBOOK)}
rm -f lookout.log
"""
# Ansible keeps its connections open, and a session from before would lack its user's new groups.
_ON_JUMP_HOST = """\
pkill -x ssh || true
rm -f status
truncate --size=0 tasks package-tasks output
touch units-before
"""
# Without the stop, the witness would write its last line into the new log.
_ON_SERVER = """\
systemctl stop kubedrill-witness
: >witness.log
systemctl list-units --plain --no-legend --full '*.timer' 'run-*.service' >units-before
echo '*** System restart required ***' >/run/reboot-required
systemctl start kubedrill-witness
"""


def reset_jump_host(node: Node) -> None:
    node.run(["sh", "-c", _ON_EVERY_MACHINE + _ON_JUMP_HOST], timeout=60)


def reset_server(node: Node) -> None:
    """Also make the node's patches due again: the preparation may have rebooted it."""
    node.run(["sh", "-c", _ON_EVERY_MACHINE + _ON_SERVER], timeout=120)
