"""Run the commands of a lab: those that prepare it, and those that a learner would type."""

from __future__ import annotations

import functools
import re
from pathlib import Path

from kubedrill.course.catalogue import on_cluster
from kubedrill.faults.model import ANY_CONTROL_PLANE, Command
from kubedrill.faults.perform import on_a_control_plane
from kubedrill.providers.base import ClusterNodes
from kubedrill.system.shell import Result

# Seconds. `kubeadm upgrade` restarts each static pod.
_LONGEST = 600.0
# Runs the standard input, so that errors and logs do not quote a long prelude.
READ_FIRST = 'eval "$(cat)"; '
_PLACE = re.compile(r"((?:control-plane|worker)-\d+) # ")
_CHANGES = re.compile(r"(?:\n# (?:[-+ ] .*|\.\.\.))+$")
# Stands in for a person's editor. $CHANGES has old and new texts in turn.
_EDIT = (
    r'open F, "+<", $ARGV[0] or die "$!\n'
    r'"; local $/; $_ = <F>; @all = split /\x1f/, $ENV{CHANGES}, -1; '
    r'while (($old, $new) = splice @all, 0, 2) { s/\Q$old\E/$new/g or die "not found: $old\n" } '
    "seek F, 0, 0; print F; truncate F, tell F"
)
_EDITOR = """vim() { perl -e "$EDIT" "$@"; }; export KUBE_EDITOR='perl -e "$EDIT"'\n"""


@functools.cache
def prelude() -> str:
    """Return the shell functions that checks and `then` may call."""
    return Path(__file__).with_name("prelude.sh").read_text()


def changes(step: str) -> list[tuple[str, str]]:
    """Return the old and the new text of each change that a step shows below its
    editor's command.
    """
    found = _CHANGES.search(step)
    hunks = [hunk.split("\n")[1:] for hunk in found[0].split("\n# ...")] if found else []

    def without(sign: str, lines: list[str]) -> str:
        return "\n".join(line[4:] for line in lines if line[2] != sign)

    return [(without("+", lines), without("-", lines)) for lines in hunks]


def run(
    cluster: ClusterNodes,
    name: str,
    step: str,
    *,
    first: str = "",
    check: bool = True,
    limit: float = _LONGEST,
) -> Result:
    """Run a step on the node that it names, else on a control plane.

    Args:
        name: of the cluster.
        first: shell code that precedes the step.
    """
    step = on_cluster(step.strip(), name)
    place = _PLACE.match(step)
    script = (READ_FIRST if first else "") + step[place.end() if place else 0 :]
    argv: tuple[str, ...] = ("sh", "-c", script)
    if texts := [text for pair in changes(step) for text in pair]:
        argv = (
            "env",
            f"EDIT={_EDIT}",
            "CHANGES=" + "\x1f".join(texts),
            "sh",
            "-c",
            _EDITOR + script,
        )
    if place:
        return cluster.node(place[1]).run(argv, stdin=first or None, timeout=limit, check=check)
    return on_a_control_plane(
        cluster, Command(ANY_CONTROL_PLANE, argv, first, timeout=limit), check=check
    )
