"""Call Docker's engine about images."""

from __future__ import annotations

import contextlib
import io
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import IO, Any

import docker.errors
import docker.utils

from kubedrill.errors import BuildFailed, EngineUnavailable, KubedrillError, NotFound
from kubedrill.providers.docker import engine_logins
from kubedrill.providers.docker.engine_connection import Connection
from kubedrill.providers.docker.engine_errors import translated


class ImageCalls(Connection):
    """The part of `Engine` that is about images."""

    def has_image(self, tag: str) -> bool:
        """Return whether the engine has an image with this name."""
        with contextlib.suppress(NotFound), translated():
            self._api.inspect_image(tag)
            return True
        return False

    def image_names(self, tag: str) -> Sequence[str]:
        """Return all names of an image, as `docker images` shows them. `tag` may be an ID."""
        with translated():
            return list(self._api.inspect_image(tag).get("RepoTags") or ())

    def pull(self, tag: str) -> None:
        """Pull an image by its tag or digest. The user's login is looked up only if the pull fails without it.

        Raises:
            KubedrillError: the registry does not respond, refuses, or lacks the image.
        """
        try:
            self._transfer("pull", tag, engine_logins.Login())
        except EngineUnavailable:
            raise
        except KubedrillError as error:
            login = engine_logins.find(tag)
            if not login.credentials:
                raise login.added_to(error) from error
            self._transfer("pull", tag, login)

    def push(self, tag: str) -> str:
        """Push an image to the registry in its name, with the user's login if there is one. Return the image's digest.

        Raises:
            KubedrillError: the registry does not respond, or refuses.
        """
        login = engine_logins.find(tag)
        try:
            return self._transfer("push", tag, login)
        except KubedrillError as error:
            raise login.added_to(error) from error

    def _transfer(self, action: str, tag: str, login: engine_logins.Login) -> str:
        """Pull or push an image. Return the last digest that Docker reported; '' if it reported none."""
        repository, version = docker.utils.parse_repository_tag(tag)
        digest = ""
        with translated():
            call = getattr(self._api, action)
            messages = call(
                repository, tag=version or "latest", auth_config=dict(login.credentials), stream=True, decode=True
            )
            # Once the transfer has begun, the response has the status 200, and a failure is one of its messages.
            for message in messages:
                if error := _error(message):
                    raise KubedrillError(f"Docker could not {action} {tag}", evidence=[error])
                if found := re.search(r"[Dd]igest: (sha256:[0-9a-f]{64})", str(message.get("status", ""))):
                    digest = found[1]
        return digest

    def import_image(self, tar: Path, tag: str) -> None:
        """Create an image from a tar of files."""
        with translated():
            self._api.import_image(src=str(tar), repository=tag)

    def build_image(self, context: bytes | IO[bytes], tag: str, arguments: Mapping[str, str]) -> None:
        """Build an image from a context: a tar with a Dockerfile, or an open file with such a tar.

        Raises:
            BuildFailed: the build failed. The evidence is the end of its output.
        """
        lines: list[str] = []
        with translated():
            stream = self._api.build(
                fileobj=io.BytesIO(context) if isinstance(context, bytes) else context,
                custom_context=True,
                tag=tag,
                rm=True,
                forcerm=True,
                decode=True,
                buildargs=dict(arguments),
                network_mode="none",
            )
            for message in stream:
                lines += re.sub(r"\x1b\[[0-9;]*m", "", str(message.get("stream", ""))).splitlines()
                if error := _error(message):
                    raise BuildFailed(
                        f"building the image {tag} failed",
                        evidence=[*lines[-15:], error],
                        todo=["see images/Dockerfile and images/files/"],
                    )

    def tag_image(self, tag: str, another: str) -> None:
        """Give an image an additional name."""
        repository, _, version = another.rpartition(":")
        with translated():
            self._api.tag(tag, repository, version)

    def remove_image(self, tag: str) -> None:
        """Remove an image, or one of its names. A missing image is no error."""
        with translated(), contextlib.suppress(docker.errors.NotFound):
            self._api.remove_image(tag, force=True)

    def images(self, label: str = "") -> Sequence[Mapping[str, Any]]:
        """Return the images with a label ('key' or 'key=value'); all images without one."""
        with translated():
            return list(self._api.images(filters={"label": label} if label else None))

    def commit(self, name: str, tag: str, labels: Mapping[str, str]) -> None:
        """Create an image from a container, with all files that the container has changed, but without volumes."""
        repository, _, version = tag.rpartition(":")
        changes = [f"LABEL {key}={json.dumps(value)}" for key, value in labels.items()]
        with translated():
            self._api.commit(name, repository=repository, tag=version, changes=changes)

    def export_image(self, tag: str) -> Iterator[bytes]:
        """Yield the image in pieces, as an archive that containerd can import."""
        with translated():
            yield from self._client.images.get(tag).save(named=True)

    def image_labels(self, tag: str) -> Mapping[str, str]:
        """Return the labels of an image."""
        with translated():
            return dict(self._api.inspect_image(tag)["Config"].get("Labels") or {})


def _error(message: Mapping[str, Any]) -> str:
    """Return the error in one message of a build, pull or push; '' if it has none."""
    return str(message.get("errorDetail", {}).get("message") or message.get("error") or "")
