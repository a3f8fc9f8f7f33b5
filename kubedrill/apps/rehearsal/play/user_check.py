"""Run the user's shell commands, of `--verify` and `reactions`, against a rehearsal's cluster."""

import os
import shutil
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

from kubedrill.apps.rehearsal.plan.controller_settings import UserReaction
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.apps.rehearsal.play.quotes import shorten_to_one_line
from kubedrill.cluster.host import cache, kubectl
from kubedrill.drill.judge.services.events import EventKind, PlayedEvent
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.run.controllers.demands import Reaction
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.measure import duration
from kubedrill.system import paths, shell
from kubedrill.system.errors import CommandFailed, KubedrillError
from kubedrill.system.wait import CheckResult

# The timeout for each command of a reaction. It is short because all reactions take turns.
_REACTION_SECONDS = 15
# Environment variables with these prefixes are unset, because they override the kubeconfig: they
# select another cluster, user, namespace or Helm storage. Inside a pod, for example, client
# libraries try that pod's own cluster first.
_OVERRIDING_PREFIXES = (
    "HELM_KUBE",
    "HELM_NAMESPACE",
    "HELM_DRIVER",
    "HELMFILE_KUBE",
    "KUBERNETES_MASTER",
    "KUBERNETES_SERVICE_",
    "POD_NAMESPACE",
    "K8S_AUTH_",
)


class CheckProblem(NamedTuple):
    """Why a command failed: a sentence, and a kind such as 'timeout'. Both are '' if it passed."""

    text: str = ""
    kind: str = ""


def verify(lab: Lab, settings: Settings, event: str, when: str) -> CheckProblem:
    """Run the command of `--verify` once, and return why it failed.

    Args:
        event: the name of the event.
        when: 'before' or 'after' the event.
    """
    variables = {"KUBEDRILL_EVENT": event, "KUBEDRILL_WHEN": when}
    timeout = duration(settings.timeout)
    problem = _run_script(lab, settings, settings.verify, variables, settings.directory, timeout)
    text = f"--verify {problem.text}" if problem.text else ""
    lab.say(f"{when} {event}, {text or '--verify passes'}")
    return CheckProblem(text, problem.kind)


def verify_before(
    lab: Lab, settings: Settings, event: EventKind, *, is_first: bool
) -> CheckProblem | None:
    """Return why `--verify` fails before an event; None if it passes, or was not given."""
    problem = verify(lab, settings, event.name, "before") if settings.verify else CheckProblem()
    if not problem.text:
        return None
    if is_first:
        raise Inconclusive(f"before any fault, {problem.text}")
    return CheckProblem(f"even before the event, {problem.text}", problem.kind)


def verify_after(lab: Lab, settings: Settings, event: EventKind) -> CheckProblem | None:
    return verify(lab, settings, event.name, "after") if settings.verify else None


def add_result(played: PlayedEvent, problem: CheckProblem | None) -> PlayedEvent:
    if problem is None:
        return played
    return replace(played, verify_problem=problem.text, verify_failure=problem.kind)


def list_reactions(lab: Lab, settings: Settings) -> list[Reaction]:
    """Return the reactions from the settings as callables for a drill of controllers.

    Both commands get a `word` that is new for each try, so that an old effect cannot pass the
    check.
    """

    def run(command: str, word: str) -> str:
        variables = {"KUBEDRILL_WORD": word}
        timeout = lab.cluster.limit(_REACTION_SECONDS)
        return _run_script(lab, settings, command, variables, settings.file_directory, timeout).text

    def change(reaction: UserReaction, word: str) -> None:
        problem = run(reaction.change, word)
        if problem:
            raise KubedrillError(f"it {problem}")

    def check(reaction: UserReaction, word: str) -> CheckResult:
        problem = run(reaction.effect, word)
        return not problem, f"its effect {problem}"

    return [
        Reaction(reaction.name, partial(change, reaction), partial(check, reaction))
        for reaction in settings.reactions
    ]


def _run_script(
    lab: Lab,
    settings: Settings,
    script: str,
    variables: Mapping[str, str],
    directory: Path,
    timeout: float,
) -> CheckProblem:
    """Run a script with the kubeconfig of the rehearsal's cluster, and return why it failed.

    The text continues a sentence, as in 'ended with status 1'.
    """
    with cache.locked_temporary_directory(paths.cache()) as workplace:
        kubeconfig = workplace / "kubeconfig"
        kubeconfig.write_text(lab.cluster.admin_conf())
        environment = _build_environment(lab, kubeconfig, variables)
        command = _build_command(script)
        try:
            result = shell.run(
                command,
                env=environment,
                cwd=directory,
                check=False,
                timeout=timeout,
                keep_locale=True,
            )
        # With check=False, only a timeout raises.
        except CommandFailed:
            return CheckProblem(f"did not end within {timeout:g} s", "timeout")
    if result.status == 0:
        return CheckProblem()
    problem = f"ended with status {result.status}"
    last_lines = result.output.strip().splitlines()[-3:]
    if last_lines:
        problem += f": {shorten_to_one_line(lab, last_lines)}"
    return CheckProblem(problem, f"status {result.status}")


def _build_environment(lab: Lab, kubeconfig: Path, variables: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that point a script to the cluster, and to a kubectl if it lacks one."""
    environment = {"KUBECONFIG": str(kubeconfig), "KUBEDRILL_NAME": lab.cluster.spec.name}
    # Ignore the user's kuberc file, which could give kubectl a --server or a --namespace.
    environment["KUBERC"] = "off"
    environment |= variables
    if not shutil.which("kubectl"):
        own_kubectl = str(Path(kubectl.program()).parent)
        environment["PATH"] = os.pathsep.join([os.environ.get("PATH", ""), own_kubectl])
    return environment


def _build_command(script: str) -> list[str]:
    """Return the command that runs a script without the variables that override a kubeconfig."""
    command = ["env"]
    for name in os.environ:
        if name.startswith(_OVERRIDING_PREFIXES):
            command += ["-u", name]
    command += ["sh", "-c", script]
    return command
