"""Turn errors of the docker library into those of kubedrill."""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Iterator
from typing import Any

import docker.errors
import requests.exceptions

from kubedrill.errors import DaemonUnavailable, KubedrillError, NotFound
from kubedrill.host.docker import docker_check, docker_socket
from kubedrill.system import connection_errors


@contextlib.contextmanager
def stopped_is_not_found() -> Iterator[None]:
    """Raise Docker's error about a stopped or restarting container as NotFound."""
    try:
        yield
    except KubedrillError as error:
        if any("is not running" in line or "is restarting" in line for line in error.evidence):
            raise NotFound(error.what, evidence=error.evidence, todo=error.todo) from error
        raise


@contextlib.contextmanager
def translated() -> Iterator[None]:
    """Raise Docker's errors as those of kubedrill."""
    try:
        yield
    except docker.errors.NotFound as error:
        raise NotFound(_explanation(error)) from error
    except docker.errors.APIError as error:
        raise KubedrillError(
            "Docker refused the request", evidence=[_explanation(error)]
        ) from error
    except (requests.exceptions.RequestException, docker.errors.DockerException) as error:
        raise unavailable(error) from error


def _explanation(error: Any) -> str:
    text = str(error.explanation or error)
    with contextlib.suppress(ValueError):
        text = str(json.loads(text)["message"])
    return text.strip()


def unavailable(error: Exception) -> DaemonUnavailable:
    """Return the error for a failed connection to Docker, with advice."""
    reason = connection_errors.plain(error)
    if "Permission denied" in str(error) or "PermissionError" in str(error):
        return DaemonUnavailable(
            "Docker belongs to another user",
            evidence=[reason],
            todo=[
                "join its group (sudo usermod -aG docker $USER, then log in again), or become root"
            ],
        )
    evidence = list(docker_socket.failure() or [reason])
    if docker_host := os.environ.get("DOCKER_HOST"):
        evidence.append(f"DOCKER_HOST={docker_host}")
    return DaemonUnavailable(
        "Docker does not respond", evidence=evidence, todo=docker_check.remedies()
    )
