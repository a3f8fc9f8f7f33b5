"""Open the connection to Docker."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

import docker
import docker.errors
import requests.exceptions

from kubedrill.host.docker import docker_socket
from kubedrill.providers.docker.sdk import logins
from kubedrill.providers.docker.sdk.docker_errors import translated, unavailable
from kubedrill.system import dry_run

# Seconds. Long enough for the slowest call (importing an image of 300 MB), short enough to notice a
# dead Docker daemon.
CALL_TIMEOUT = 300
_EXEC_URL = re.compile(r"/containers/[^/]+/exec$|/exec/[^/]+/start$")


class Connection:
    """The part of `Docker` that connects, at the first call."""

    def __init__(self) -> None:
        self._connected: docker.DockerClient | None = None

    @property
    def _client(self) -> docker.DockerClient:
        if self._connected is None:
            # The library always gets a local socket. By itself it needs a further package for
            # ssh:// addresses, and does not know the contexts of the docker command.
            environment = {"DOCKER_HOST": f"unix://{docker_socket.local_socket()}"}
            try:
                client = docker.from_env(
                    timeout=CALL_TIMEOUT, max_pool_size=64, environment=environment
                )
                # No proxy applies to a socket, and the search for one takes a third of each call's
                # processor time.
                client.api.trust_env = False
                client.ping()
            except (docker.errors.InvalidConfigFile, ValueError) as error:
                raise logins.unreadable(error) from error
            except (docker.errors.DockerException, requests.exceptions.RequestException) as error:
                raise unavailable(error) from error
            logins.disable_library_logins(client.api)
            _forbid_changes_in_dry_runs(client.api)
            self._connected = client
        return self._connected

    @property
    def _api(self) -> Any:
        return self._client.api

    def ping(self) -> None:
        """Raise if Docker does not answer. Costs less than `info`."""
        with translated():
            self._api.ping()

    def info(self) -> Mapping[str, Any]:
        """Return what `docker info` shows."""
        with translated():
            return dict(self._api.info())


def _forbid_changes_in_dry_runs(api: Any) -> None:
    """Let a dry run send only requests that read, or that run a command in a container."""
    send = api.request

    def request(method: str, url: str, **options: Any) -> Any:
        if method not in ("GET", "HEAD") and not _EXEC_URL.search(url):
            dry_run.require_real_run(f"Docker's {method} {url}")
        return send(method, url, **options)

    api.request = request
