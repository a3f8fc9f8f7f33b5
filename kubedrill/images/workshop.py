"""Run Debian's own tools and the nodes' programs: on this computer, or in a container if it cannot run them."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from kubedrill import shell
from kubedrill.errors import BuildFailed, CommandFailed, EngineUnavailable, KubedrillError
from kubedrill.host import capabilities, facts, processor
from kubedrill.images import digest
from kubedrill.providers.docker import engine_host, isolation
from kubedrill.providers.docker.engine import BUILDER, Engine
from kubedrill.providers.files import tar_of

IMAGE = "kubedrill/workshop"
# The engine pulls it from wherever it pulls images.
BASE = "debian:bookworm"
_INSTALL = """
apt-get update && apt-get install --yes --no-install-recommends ca-certificates mmdebstrap mount && apt-get clean
"""


def has(*programs: str) -> bool:
    """Return whether this computer has Debian's tools, and packages of its architecture suit the nodes."""
    return processor.is_the_same() and all(map(shutil.which, programs))


def has_mmdebstrap() -> bool:
    """Return whether this user can run mmdebstrap on this computer."""
    return has("mmdebstrap") and (facts.is_root() or has("newuidmap"))


def name() -> str:
    """Return the name of the image of the containers."""
    return f"{IMAGE}:{digest.content_address(BASE, _INSTALL, *processor.mark())}"


def image(engine: Engine, say: Callable[[str], None]) -> str:
    """Return the name of the image of the containers. Make the image if it is missing.

    Raises:
        BuildFailed: the engine cannot pull Debian's image, or Debian's archive does not answer.
    """
    tag = name()
    if engine.has_image(tag):
        return tag
    say(f"installing mmdebstrap in an image of {BASE}")
    try:
        if not engine.has_image(BASE):
            engine.pull(BASE)
        result, _ = engine.run_once(
            BASE,
            ["sh", "-c", _INSTALL],
            host=isolation.ONLINE,
            labels={BUILDER: "workshop"},
            archives=[("/", _tar(_settings()))],
            keep=tag,
        )
    except EngineUnavailable:
        raise
    except KubedrillError as error:
        raise _unmade(error.evidence or [error.what]) from error
    if result.status != 0:
        raise _unmade(result.output.splitlines()[-5:])
    return tag


def _unmade(evidence: Sequence[str]) -> BuildFailed:
    instead = ["or install mmdebstrap and uidmap on this computer"] if has("apt-get") and not has_mmdebstrap() else []
    return BuildFailed(
        "the image with Debian's tools could not be made",
        evidence=evidence,
        todo=[f"see whether the engine can pull it: docker pull {BASE}", *instead],
    )


def run(
    argv: Sequence[str],
    files: Mapping[str, bytes],
    say: Callable[[str], None],
    *,
    fetch: str,
    into: Path | None = None,
) -> bytes:
    """Run a command in a container that reaches the network and may do what root may do.

    Args:
        files: {path in the container: content}.
        fetch: the path of what the command makes.
        into: a file of this computer that receives the file at `fetch`.

    Returns:
        A tar of what was made; nothing with `into`.

    Raises:
        CommandFailed: the command failed.
    """
    engine = Engine()
    missing = frozenset(capabilities.engine_missing_capabilities() or ())
    result, made = engine.run_once(
        image(engine, say),
        argv,
        host={**engine_host.rights(engine, missing), **isolation.ONLINE},
        labels={BUILDER: "workshop"},
        archives=[("/", _tar({**_settings(), **files}))],
        fetch=fetch,
        into=into,
    )
    if result.status != 0:
        raise CommandFailed(shell.pasteable(argv), result.status, result.output, "a container")
    return made


def _tar(files: Mapping[str, bytes]) -> bytes:
    return tar_of({path: (content, 0o644) for path, content in files.items()})


def _settings() -> dict[str, bytes]:
    """Return how this computer's apt fetches packages, such as its proxy, for apt in a container."""
    if not shutil.which("apt-config"):
        return {}
    return {"/etc/apt/apt.conf": shell.run(["apt-config", "dump", "Acquire"]).stdout.encode()}


def output(program: Path, *arguments: str) -> str:
    """Run a program for nodes, and return what it prints.

    Raises:
        CommandFailed: the program failed.
    """
    if processor.is_the_same():
        return shell.run([str(program), *arguments]).stdout
    engine = Engine()
    result, _ = engine.run_once(
        image(engine, lambda _: None),
        [f"/{program.name}", *arguments],
        host={},
        labels={BUILDER: "workshop"},
        archives=[("/", tar_of({program.name: (program.read_bytes(), 0o755)}))],
    )
    if result.status != 0:
        raise CommandFailed(shell.pasteable([program.name, *arguments]), result.status, result.output, "a container")
    return result.stdout
