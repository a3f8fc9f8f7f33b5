"""Run Porcupine, a linearizability checker (github.com/anishathalye/porcupine)."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from kubedrill import shell
from kubedrill.errors import KubedrillError
from kubedrill.images import loaded
from kubedrill.results import linearizability
from kubedrill.results.availability import Restored
from kubedrill.results.linearizability import Judgement, Operation

COMPONENT = "porcupine"
PROGRAM = "linearizable"
# Porcupine's own page about the operations that fit into no order.
PICTURE = "linearizability.html"
# Seconds. A decision can take for ever, because the problem is NP-complete. Histories of drills take about a second.
TIMEOUT = 60.0


def ensure(say: Callable[[str], None]) -> Path:
    """Return the path of the checker. Build the program if it is missing.

    Raises:
        MissingPrerequisite: the build needs a Go toolchain, which is missing.
        BuildFailed: the build failed.
    """
    return loaded.program(COMPONENT, say, here=True) / PROGRAM


def check(
    operations: Sequence[Operation],
    restored: Restored | None,
    folder: Path,
    say: Callable[[str], None],
    *,
    timeout: float = TIMEOUT,
) -> Judgement:
    """Check whether a history is linearizable: whether one order explains all answers.

    Args:
        folder: gets a page about the operations that fit into no order, if there are any.
        timeout: seconds that the checker may take.

    Raises:
        KubedrillError: the checker cannot be built, or did not understand its input.
    """
    program = ensure(say)
    given = linearizability.complete(operations, restored)
    (folder / PICTURE).unlink(missing_ok=True)
    result = shell.run(
        [str(program), "-picture", str(folder / PICTURE)],
        stdin=linearizability.document(given, timeout),
        check=False,
        timeout=2 * timeout + 30,
    )
    if result.status != 0:
        raise KubedrillError(
            "the linearizability checker could not read the history",
            evidence=result.output.splitlines()[-3:],
            todo=[f"run the checker yourself: {program} -h"],
        )
    judged = linearizability.judgement(json.loads(result.stdout), given, timeout)
    if judged.result != "not linearizable":
        return judged
    return replace(judged, measured=f"{judged.measured} (drawn in {PICTURE})")
