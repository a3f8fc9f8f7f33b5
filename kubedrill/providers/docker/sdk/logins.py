"""Read the user's logins to registries, from Docker's config.json and the credential helpers
that it names.

Helpers often fail: gcloud's login has expired, or Docker Desktop is gone and its `credsStore` is
not. So only the helper of the one registry in question runs, and its failure counts as no login.
"""

from __future__ import annotations

import json
import os
import shutil
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import docker.auth
import docker.errors
import docker.utils.config

from kubedrill.errors import KubedrillError


@dataclass(frozen=True)
class RegistryLogin:
    """The login to one registry."""

    # As Docker's API takes them. Empty without a login.
    credentials: Mapping[str, Any] = field(default_factory=dict, repr=False)
    # Why the login could not be read, if that is so.
    problem: str = ""

    def added_to(self, error: KubedrillError) -> KubedrillError:
        """Return the error of a pull or push, with the reason why it had no login."""
        evidence = [*error.evidence, *([self.problem] if self.problem else [])]
        return type(error)(error.what, evidence=evidence, todo=error.todo)


def find(image: str) -> RegistryLogin:
    """Return the login to the registry in an image's name."""
    try:
        registry, _ = docker.auth.resolve_repository_name(image)
        logins = docker.auth.load_config()
        helper = logins.get_credential_store(registry)
        if helper and not shutil.which(f"docker-credential-{helper}"):
            return RegistryLogin(
                problem=(
                    f"no login was used: {_file()} names docker-credential-{helper}, "
                    "which is missing"
                )
            )
        return RegistryLogin(logins.resolve_authconfig(registry) or {})
    except (docker.errors.DockerException, ValueError, KeyError) as error:
        # The last two: a helper printed nonsense.
        return RegistryLogin(
            problem=f"no login was used: a credential helper in {_file()} failed: {error}"
        )


def advice(image: str) -> list[str]:
    """Return the ways to log in to an image's registry. A CI job may lack the `docker` command."""
    registry, _ = docker.auth.split_repo_name(image)
    file = f"{os.environ.get('DOCKER_CONFIG') or '~/.docker'}/config.json"
    entry = json.dumps({"auths": {registry: {"auth": "BASE64"}}})
    return [
        f"if the registry needs a login: docker login {registry}",
        f"without the docker command, encode USER:PASSWORD as base64 and add to {file}: {entry}",
    ]


def withhold(api: Any) -> None:
    """Keep the library from reading logins by itself.

    For each build it would run all helpers, and fail with any.
    """
    # The library reads config.json again if it has no login at all, hence the empty one.
    api._auth_configs = docker.auth.AuthConfig({"auths": {"registry.invalid": {}}})


def unreadable(error: Exception) -> KubedrillError:
    """Return the error for a config.json whose logins the library refuses when it connects."""
    return KubedrillError(
        f"a login in {_file()} is malformed",
        evidence=[str(error)],
        todo=['remove that entry of "auths" from the file, then run `docker login` if you need it'],
    )


def _file() -> str:
    return str(docker.utils.config.find_config_file() or "Docker's config.json")
