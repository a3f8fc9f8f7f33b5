"""Find and remove the fault journals of clusters.

This module is separate from faults/journal.py, because reading journals needs slow imports.
"""

from __future__ import annotations

import shutil
from pathlib import Path

from kubedrill.config.spec import valid_name
from kubedrill.errors import KubedrillError
from kubedrill.system import paths


def journal_folder(cluster: str) -> Path:
    """Return the folder of a cluster's fault journal.

    Raises:
        ValueError: no cluster can have that name.
    """
    return paths.state() / "journal" / valid_name(cluster)


def lab_file(cluster: str) -> Path:
    """Return the file that says which lab a learner repairs in a cluster. It is missing if there is none.

    The journal's own files end with .json.
    """
    return journal_folder(cluster) / "lab"


def has_lab(cluster: str) -> bool:
    """Return whether a learner repairs this cluster."""
    return lab_file(cluster).exists()


def require_no_lab(cluster: str) -> None:
    """Raise if a learner repairs this cluster: whoever else changes it would give the cause away."""
    if has_lab(cluster):
        raise KubedrillError(f"a lab is open in {cluster}", todo=[f"end it: invoke course --undo --name {cluster}"])


def clusters() -> list[str]:
    """Return the names of this user's clusters that have a fault journal, including removed clusters."""
    return sorted(folder.name for folder in (paths.state() / "journal").glob("*") if _may_have_files(folder))


def _may_have_files(folder: Path) -> bool:
    try:
        return any(folder.iterdir())
    except NotADirectoryError:
        return False
    except PermissionError:  # root's; whoever reads the journal says so
        return True


def forget(cluster: str) -> bool:
    """Remove the fault journal of a cluster, because no fault is left that could be undone.

    Returns:
        Whether the journal existed.
    """
    folder = journal_folder(cluster)
    if not folder.exists():
        return False
    shutil.rmtree(folder)
    return True
