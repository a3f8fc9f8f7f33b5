"""Decide whether and how a connection to Docker uses TLS, as the docker command does.

The source is docker/cli: cli/flags/options.go, and cli/context/docker/load.go.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

_AUTHORITY = "ca.pem"
_CERTIFICATE = "cert.pem"
_KEY = "key.pem"


@dataclass(frozen=True)
class DockerTls:
    """TLS settings for a connection to Docker.

    Args:
        authority: the only certificates to trust. None: those of the system.
        client_files: the client's certificate, and its key.
    """

    authority: Path | None = None
    client_files: tuple[Path, Path] | None = None
    verify: bool = True


def from_variables(
    environ: Mapping[str, str], find_config_directory: Callable[[], Path]
) -> DockerTls | None:
    """Return the settings of the default context, which needs a ca.pem even if it verifies nothing.

    Any value but '' switches a variable on, even '0'.
    """
    verify = bool(environ.get("DOCKER_TLS_VERIFY"))
    if not verify and not environ.get("DOCKER_TLS"):
        return None
    directory = Path(environ.get("DOCKER_CERT_PATH") or find_config_directory())
    return DockerTls(directory / _AUTHORITY, _find_client_files(directory), verify)


def from_context(directory: Path, *, verify: bool) -> DockerTls | None:
    """Return the settings of a named context. Each file in its directory is optional."""
    has_no_files = all(_is_missing(directory / name) for name in (_AUTHORITY, _CERTIFICATE, _KEY))
    if verify and has_no_files:
        return None
    authority = None if _is_missing(directory / _AUTHORITY) else directory / _AUTHORITY
    return DockerTls(authority, _find_client_files(directory), verify)


def _find_client_files(directory: Path) -> tuple[Path, Path] | None:
    files = (directory / _CERTIFICATE, directory / _KEY)
    return None if any(map(_is_missing, files)) else files


def _is_missing(file: Path) -> bool:
    """Return whether a file is known to be missing. One that is merely forbidden is not."""
    try:
        file.stat()
    except OSError as error:
        return isinstance(error, FileNotFoundError)
    return False
