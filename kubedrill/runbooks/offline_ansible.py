"""Ask Ansible about a playbook. That runs the user's plugins, so it happens in a container."""

from __future__ import annotations

import json
import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TypeVar

from pydantic import TypeAdapter

from kubedrill.errors import InvalidSpec
from kubedrill.providers.docker import isolation
from kubedrill.providers.docker.docker_client import BUILDER, Docker
from kubedrill.providers.files import tar_of
from kubedrill.runbooks.ansible_call import ENVIRONMENT, FILES, REQUIRED
from kubedrill.runbooks.assets import read_asset
from kubedrill.runbooks.files import RunbookFiles
from kubedrill.runbooks.inventory import UserInventory
from kubedrill.runbooks.preparation import HOME
from kubedrill.runbooks.runbook import GUIDE
from kubedrill.system import redaction
from kubedrill.terminal.terminal_text import printable

_Found = TypeVar("_Found")
_SECONDS = 120
_TIMED_OUT = 124
_LOADER = f"{HOME}/load.py"
# What the user's plugins print must not mix with the result.
_LOAD = f"""\
cd {FILES}; subject=$1; shift
timeout {_SECONDS} python3 -P {_LOADER} "$subject" /tmp/result "$@" </dev/null >&2 &&
    cat /tmp/result"""
_REQUIREMENTS = re.compile(r"((roles|collections)/)?requirements\.ya?ml")
_INSTALL = f"""\
mkdir -p {REQUIRED}
for file in /build/*.yml; do
    timeout {_SECONDS} ansible-galaxy install --timeout 10 --role-file "$file" </dev/null 2>&1 ||
        echo "ERROR! not all of it is installed"
done
rm -rf {REQUIRED}/tmp {REQUIRED}/galaxy_*"""
_NO_VAULT = "use a copy without that file, and give harmless values with --variable"
_BESIDE = "list it in requirements.yml, or put it into roles/ or collections/ beside the playbook"


@dataclass(frozen=True)
class LoadedTask:
    """A task as its file has it. `is_certain`: nothing but a failure can keep it from running."""

    name: str
    module: str
    arguments: dict[str, str]
    loop: str = ""
    is_certain: bool = True


@dataclass(frozen=True)
class LoadedPlay:
    """A play. `prompts` are the variables of `vars_prompt` that have no value."""

    name: str
    hosts: str
    has_hosts: bool
    users: list[str]
    prompts: list[str]
    tasks: list[LoadedTask]


@dataclass(frozen=True)
class LoadedPlaybook:
    """The plays of a playbook, and the names of the variables that group_vars gives the nodes."""

    plays: list[LoadedPlay]
    group_variables: list[str]


class OfflineAnsible:
    """Loads one runbook in containers that have no network.

    Attributes:
        archives: the runbook's files and its requirements, each as a directory and a tar.
    """

    def __init__(self, docker: Docker, image: str, files: RunbookFiles) -> None:
        self._docker = docker
        self._image = image
        self._files = files
        self.archives = [("/", files.pack(FILES))]

    def fetch_requirements(self) -> str:
        """Install what requirements.yml lists and Ansible lacks. Return an error, or ''.

        Only this container has a network, and it gets no other file of the user's.
        """
        texts: dict[str, tuple[bytes, int]] = {}
        directories = (".", posixpath.dirname(self._files.main) or ".")
        for path, content in self._files.contents.items():
            if any(_REQUIREMENTS.fullmatch(posixpath.relpath(path, base)) for base in directories):
                texts[f"/build/{len(texts)}.yml"] = (content, 0o644)
        if not texts:
            return ""
        result, archive = self._docker.run_once(
            self._image,
            ["env", "LANG=C.UTF-8", "GIT_TERMINAL_PROMPT=0", "sh", "-c", _INSTALL],
            host=isolation.ONLINE,
            labels={BUILDER: "ansible"},
            archives=[("/", tar_of(texts))],
            fetch=REQUIRED,
        )
        self.archives.append((posixpath.dirname(REQUIRED), archive))
        errors = re.findall(r"(?m)^ERROR! (.*)", result.stdout)
        return printable(redaction.without_logins(errors[0])[:200]) if errors else ""

    def read_inventory(self, arguments: Sequence[str], texts: Mapping[str, str]) -> UserInventory:
        """Return the inventory that `ansible-playbook` would use with these arguments."""
        return self._load("inventory", UserInventory, arguments, texts)

    def read_playbook(self, arguments: Sequence[str], texts: Mapping[str, str]) -> LoadedPlaybook:
        """Return the playbook. `texts` are further files, by their paths."""
        return self._load("playbook", LoadedPlaybook, arguments, texts)

    def _load(
        self, subject: str, kind: type[_Found], arguments: Sequence[str], texts: Mapping[str, str]
    ) -> _Found:
        texts = {**texts, _LOADER: read_asset("load.py")}
        own_files = tar_of({path: (text.encode(), 0o644) for path, text in texts.items()})
        result, _ = self._docker.run_once(
            self._image,
            ["env", *ENVIRONMENT, "sh", "-c", _LOAD, "sh", subject, *arguments],
            host={"cap_drop": ["ALL"]},
            labels={BUILDER: "ansible"},
            archives=[*self.archives, ("/", own_files)],
        )
        if result.status == _TIMED_OUT:
            raise as_refusal(self._files.main, f"loading took more than {_SECONDS} s")
        if result.status:
            raise as_refusal(self._files.main, result.stderr.strip().rpartition("\n")[2] or "?")
        found = json.loads(result.stdout)
        if "error" in found:
            raise as_refusal(self._files.main, found["error"])
        return TypeAdapter(kind).validate_python(found)


def as_refusal(main: str, message: str) -> InvalidSpec:
    """Return an error of Ansible as a refusal of the playbook `main`, with a next step."""
    message = message.replace(f"{FILES}/", "")
    if encrypted := re.search(r"Decryption failed \(.*?\)(?: on (\S+))?", message):
        file = encrypted[1] or "a file"
        return InvalidSpec(f"{main} needs {file}, which is encrypted", todo=[_NO_VAULT])

    reason = " ".join(message.strip().split("\n\n")[0].split())
    reason = re.sub(r"( was not found) in \S+", r"\1", reason)  # directories of the container
    evidence = [reason.partition(" on the Ansible Controller")[0][:400]]
    if place := re.search(r"appears to be in '(.*?)': line (\d+)", message):
        evidence.append(f"in {place[1]}, line {place[2]}")
    is_missing = re.search(r"the role '.*' was not found|couldn't resolve module", reason)
    advice = GUIDE
    if is_missing:
        advice = f"if a role or a collection is missing, {_BESIDE}"
    elif re.search(r"(?i)vault (format|envelope)", message):
        advice = f"an encrypted file is damaged; {_NO_VAULT}"
    return InvalidSpec(
        f"Ansible cannot load {main}",
        evidence=[printable(line) for line in evidence],
        todo=[advice],
    )
