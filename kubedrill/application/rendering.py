"""Render a chart with Helm, and a kustomization with kubectl."""

from __future__ import annotations

import re
import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from kubedrill.config import versions
from kubedrill.errors import CommandFailed, InvalidSpec, MissingPrerequisite
from kubedrill.system import shell

KUSTOMIZATIONS = ("kustomization.yaml", "kustomization.yml", "Kustomization")
_CHART_NAME = re.compile(r"""^name: ["']?([\w.-]+)""", re.MULTILINE)
# Seconds. A kustomization may clone its bases.
_TIMEOUT = 120
_QUOTED_LINES = 10


@dataclass(frozen=True)
class Chart:
    """A Helm chart on this machine.

    Args:
        values: files, of which later ones win.
        api_versions: what the chart may find in `.Capabilities`, such as 'policy/v1/Eviction'.
        release: the name of its release; '' for that of the chart.
    """

    path: str
    values: Sequence[str] = ()
    api_versions: Sequence[str] = ()
    release: str = ""


def is_chart(path: str) -> bool:
    """Return whether a path is a chart's directory or archive."""
    chart = Path(path).expanduser()
    return (chart / "Chart.yaml").is_file() or (chart.suffix == ".tgz" and chart.is_file())


def render_chart(chart: Chart, namespace: str) -> str:
    """Return what `helm install` would create.

    Raises:
        InvalidSpec: the chart or a file of values is missing, or Helm refuses them.
    """
    flags = [f"--api-versions={version}" for version in chart.api_versions]
    # Without --namespace, Helm would take that of the user's current context.
    flags += [f"--namespace={namespace or 'default'}", "--include-crds"]
    flags.append(f"--kube-version={versions.FIXED[versions.DEFAULT]}")
    arguments = list_arguments(chart)
    command = [find_helm(), "template", *flags, *arguments]
    return _run(command, f"Helm cannot render the chart {chart.path}")


def list_arguments(chart: Chart) -> list[str]:
    """Return the last arguments of Helm's commands: the values, the release and the chart."""
    release = chart.release or name_release(chart)
    _require_chart(chart)
    flags = []
    for name in chart.values:
        # Helm reads the flag as a line of CSV.
        flags += ["--values", '"{}"'.format(_absolute(name).replace('"', '""'))]
    return [*flags, "--", release, _absolute(chart.path)]


def name_release(chart: Chart) -> str:
    """Return the name of a chart, as that of its release."""
    _require_chart(chart)
    command = [find_helm(), "show", "chart", _absolute(chart.path)]
    names = _CHART_NAME.findall(_run(command, f"Helm cannot render the chart {chart.path}"))
    return str(names[0]).lower() if names else "release"


def _require_chart(chart: Chart) -> None:
    if not is_chart(chart.path):
        raise InvalidSpec(
            f"there is no chart at '{chart.path}'",
            evidence=["a chart is a directory with Chart.yaml, or a .tgz file"],
            todo=["to get one from a repository: helm pull REPOSITORY/CHART"],
        )
    for name in chart.values:
        if not Path(name).expanduser().is_file():
            raise InvalidSpec(f"--values: there is no file '{name}'")


def find_kustomization(path: str) -> Path | None:
    """Return the kustomization that a path is, or that a directory has at its top."""
    named = Path(path).expanduser()
    if named.name in KUSTOMIZATIONS and named.is_file():
        return named
    files = [named / name for name in KUSTOMIZATIONS]
    return next((file for file in files if file.is_file()), None)


def render_kustomization(file: Path) -> str:
    """Return what `kubectl apply --kustomize` would create.

    Raises:
        InvalidSpec: kubectl refuses the kustomization.
    """
    from kubedrill.host import kubectl

    command = [kubectl.program(), "kustomize", _absolute(str(file.parent))]
    return _run(command, f"kubectl cannot render {file}")


def _absolute(path: str) -> str:
    """Neither tool takes an absolute path for a flag, a URL or a repository."""
    return str(Path(path).expanduser().absolute())


def _run(command: Sequence[str], what: str) -> str:
    try:
        result = shell.run(command, check=False, timeout=_TIMEOUT)
    except CommandFailed as error:
        raise InvalidSpec(what, evidence=[f"it did not end within {_TIMEOUT} s"]) from error
    if result.status:
        lines = [line for line in result.stderr.splitlines() if line.strip()]
        raise InvalidSpec(what, evidence=lines[-_QUOTED_LINES:])
    return result.stdout


def find_helm() -> str:
    """Return the user's Helm, or else fetch conda-forge's."""
    users_own = shutil.which("helm")
    if users_own:
        return users_own
    # These imports are slow, and a check-up of plain files needs none of them.
    from kubedrill.host import processor
    from kubedrill.images import conda_forge, pinned
    from kubedrill.terminal.console import note

    if not processor.is_the_same():
        todo = ["install it: https://helm.sh/docs/intro/install/"]
        raise MissingPrerequisite("there is no command 'helm' on this machine", todo=todo)
    version = pinned.of(conda_forge.CHANNEL)["helm"].version
    return str(conda_forge.binaries("helm", version, note) / "helm")
