"""Describe the machine, Docker daemon and revision that figures are measured on."""

from __future__ import annotations

import os
import platform
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import kubedrill
from kubedrill.errors import CommandFailed, MissingPrerequisite
from kubedrill.host import facts
from kubedrill.system import paths, shell


def describe(docker: Mapping[str, Any], kubernetes: str, *, proc: Path = facts.PROC) -> dict[str, str]:
    """Return the properties of the machine as text, by name."""
    distribution = facts.distribution()
    return {
        "processor": processor((proc / "cpuinfo").read_text(errors="replace")),
        "cores": str(facts.cores()),
        "memory": f"{facts.memory().total} MiB",
        "system": f"{distribution.id} {distribution.codename}".strip(),
        "linux": platform.release(),
        "cgroup": f"v{facts.cgroup_version()}",
        "engine": f"Docker {docker.get('ServerVersion', '?')}, {docker.get('Driver', '?')}",
        "python": platform.python_version(),
        "load": f"{os.getloadavg()[0]:.1f}",
        "kubernetes": kubernetes,
        "kubedrill": revision(),
    }


def processor(cpuinfo: str) -> str:
    """Return the processor's name from /proc/cpuinfo; the architecture if that names none, as on arm64."""
    found = re.search(r"^model name\s*: (.*)$", cpuinfo, flags=re.MULTILINE)
    return found[1].strip() if found else platform.machine()


def revision() -> str:
    """Return the version and, in a checkout, its commit: '0.1.0, aa708e2' or '0.1.0, aa708e2 with changes'."""
    if paths.is_installed():
        return kubedrill.__version__
    git = ["git", "-C", str(paths.repository())]
    try:
        commit = shell.run([*git, "rev-parse", "--short", "HEAD"], timeout=30).stdout.strip()
        changed = shell.run([*git, "status", "--porcelain", "--untracked-files=no"], timeout=30).stdout.strip()
    except (CommandFailed, MissingPrerequisite):
        return kubedrill.__version__
    return f"{kubedrill.__version__}, {commit}{' with changes' if changed else ''}"
