"""Run the user's own check, `--verify`."""

from __future__ import annotations

import os
import shutil
from collections.abc import Sequence
from pathlib import Path

from kubedrill.errors import CommandFailed
from kubedrill.host import cache, kubectl
from kubedrill.rehearsal.plan.settings import Settings
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.measure import duration
from kubedrill.system import paths, shell


def verify(lab: Lab, settings: Settings, event: str, when: str) -> str:
    """Run the check once, and return why it failed; '' if it passed.

    Its kubectl reaches only the cluster of the rehearsal.

    Args:
        when: 'before' or 'after' the event.
    """
    timeout = duration(settings.timeout)
    with cache.workplace(paths.cache()) as directory:
        kubeconfig = directory / "kubeconfig"
        kubeconfig.write_text(lab.cluster.admin_conf())
        environment = {
            "KUBECONFIG": str(kubeconfig),
            "KUBEDRILL_NAME": lab.cluster.spec.name,
            "KUBEDRILL_EVENT": event,
            "KUBEDRILL_WHEN": when,
        }
        if not shutil.which("kubectl"):
            own_kubectl = str(Path(kubectl.program()).parent)
            environment["PATH"] = os.pathsep.join([os.environ.get("PATH", ""), own_kubectl])
        command = ["sh", "-c", settings.verify]
        try:
            result = shell.run(
                command, env=environment, cwd=settings.directory, check=False, timeout=timeout
            )
        except CommandFailed:
            return f"--verify did not end within {timeout:g} s"
    if result.status == 0:
        lab.say(f"{when} {event}, --verify passes")
        return ""
    problem = f"--verify ended with status {result.status}"
    last_lines = result.output.strip().splitlines()[-3:]
    if last_lines:
        problem += f": {one_line(last_lines)}"
    lab.say(f"{when} {event}, {problem}")
    return problem


def one_line(lines: Sequence[str]) -> str:
    """Return the end of a program's output in one short line."""
    return " | ".join(lines)[-300:]
