"""Try whether the engine starts a container with the rights of a node. An engine that answers may still refuse it."""

from __future__ import annotations

import tarfile
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.errors import EngineUnavailable, KubedrillError
from kubedrill.providers.docker import engine_host
from kubedrill.providers.docker.engine import BUILDER, Engine

_IMAGE = "kubedrill/trial:empty"
# The image has no files. The engine looks for the program when the container is ready otherwise.
_PROGRAM = "/kubedrill-trial"


def refusal(engine: Engine, missing: frozenset[str]) -> str:
    """Return why the engine does not start containers with the rights of a node. Empty if it does.

    Policies of a company, and programs that pass on only some requests to the engine's socket, can be the reason.
    """
    try:
        return _refusal(engine, engine_host.rights(engine, missing))
    except EngineUnavailable:
        raise
    except KubedrillError as error:  # Docker refuses the container that examines its host, too
        return " ".join(error.evidence) or error.what


def mount_refusal(engine: Engine, mounts: Sequence[Mapping[str, Any]]) -> str:
    """Return why Docker refuses the Mounts of a HostConfig. Empty if it accepts them, or refuses something else."""
    said = _refusal(engine, {"Mounts": list(mounts)})
    return said if any(mount["Source"] in said for mount in mounts) else ""


def _refusal(engine: Engine, host: Mapping[str, Any]) -> str:
    try:
        if not engine.has_image(_IMAGE):
            with tempfile.TemporaryDirectory(prefix="kubedrill-") as folder:
                with tarfile.open(Path(folder, "empty.tar"), "w") as tar:
                    tar.addfile(tarfile.TarInfo("empty"))
                engine.import_image(Path(folder, "empty.tar"), _IMAGE)
        engine.run_once(_IMAGE, [_PROGRAM], host=host, labels={BUILDER: "trial"})
    except EngineUnavailable:
        raise
    except KubedrillError as error:
        text = " ".join(error.evidence) or error.what
        return "" if _PROGRAM in text and "no such file" in text else text
    return ""
