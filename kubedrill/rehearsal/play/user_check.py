"""Run the user's own check, `--verify`."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import NamedTuple

from kubedrill.errors import CommandFailed
from kubedrill.host import cache, kubectl
from kubedrill.rehearsal.plan.service_probes import list_secrets
from kubedrill.rehearsal.plan.settings import Settings
from kubedrill.rehearsal.play.quotes import one_line
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.measure import duration
from kubedrill.system import paths, shell


class CheckProblem(NamedTuple):
    """Why the check failed, in words and as a kind. Both are '' if it passed."""

    text: str = ""
    kind: str = ""


def verify(lab: Lab, settings: Settings, event: str, when: str) -> CheckProblem:
    """Run the check once, and return why it failed.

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
            return CheckProblem(f"--verify did not end within {timeout:g} s", "timeout")
    if result.status == 0:
        lab.say(f"{when} {event}, --verify passes")
        return CheckProblem()
    problem = f"--verify ended with status {result.status}"
    last_lines = result.output.strip().splitlines()[-3:]
    if last_lines:
        problem += f": {one_line(last_lines, list_secrets(settings))}"
    lab.say(f"{when} {event}, {problem}")
    return CheckProblem(problem, f"status {result.status}")
