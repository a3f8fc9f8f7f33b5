"""Inspect a user's Ansible playbook and inventory without running them.

Loading a playbook executes the user's plugins, so `assets/load.py` does it in a throwaway container
without a network.
"""

import json
import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from kubedrill.cluster.nodes.docker import isolation
from kubedrill.cluster.nodes.docker.docker_client import TEMPORARY_LABEL, Docker
from kubedrill.cluster.nodes.files import tar_of
from kubedrill.production.runbook.ansible_call import ENVIRONMENT, FILES_DIR, REQUIREMENTS_DIR
from kubedrill.production.runbook.ansible_versions import releases
from kubedrill.production.runbook.ansible_versions.releases import RELEASES
from kubedrill.production.runbook.assets import read_asset
from kubedrill.production.runbook.files import RunbookFiles
from kubedrill.production.runbook.inventory import UserInventory
from kubedrill.production.runbook.preparation import HOME
from kubedrill.production.runbook.runbook import SEE_THE_GUIDE
from kubedrill.system import formats
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.masking import redaction
from kubedrill.system.masking.masks import SECRETS
from kubedrill.system.terminal.terminal_text import printable

_TIMEOUT = 120
_TIMEOUT_EXIT_STATUS = 124
_LOADER = f"{HOME}/load.py"
# The loader's own output goes to stderr, so that what the user's plugins print cannot mix with the
# JSON result.
_LOAD_SCRIPT = f"""\
cd "$1"; subject=$2; shift 2
timeout {_TIMEOUT} ansible-python -P {_LOADER} "$subject" /tmp/result "$@" </dev/null >&2 &&
    cat /tmp/result"""
_REQUIREMENTS_FILE_NAME = re.compile(r"((roles|collections)/)?requirements\.ya?ml")
_INSTALL_SCRIPT = f"""\
mkdir -p {REQUIREMENTS_DIR}
for file in /build/*.yml; do
    timeout {_TIMEOUT} ansible-galaxy install --timeout 10 --role-file "$file" </dev/null 2>&1 ||
        echo "ERROR! not all of it is installed"
done
rm -rf {REQUIREMENTS_DIR}/tmp {REQUIREMENTS_DIR}/galaxy_*"""
# The second wording is that of ansible-core 2.19 and later.
_PLACE = re.compile(r"(appears to be in '|Origin: )(?P<file>.*?)(': line |:)(?P<line>\d+)")
_VAULT_ADVICE = "use a copy without that file, and give harmless values with --variable"
_MISSING_ROLE_ADVICE = (
    "list it in requirements.yml, or put it into roles/ or collections/ beside the playbook"
)
_REMOVED = re.compile(r"has been removed|was removed (from|in)")
# Either too new or too old for this version, or misspelled.
_UNKNOWN = re.compile(
    r"couldn't resolve module|is not a valid attribute for|the callback \S+ was not found"
)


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
    handlers: tuple[str, ...] = ()


@dataclass(frozen=True)
class LoadedPlaybook:
    """The plays of a playbook, and the names of the variables that group_vars gives the nodes.

    Args:
        within_limit: the names of the nodes that `--limit` selects; None without that option.
    """

    plays: list[LoadedPlay]
    group_variables: list[str]
    within_limit: list[str] | None = None


@dataclass(frozen=True)
class _SearchPaths:
    """The directories in which Ansible looks, given the user's ansible.cfg."""

    roles: list[str]
    collections: list[str]


class OfflineAnsible:
    """Loads one runbook in containers that have no network.

    Attributes:
        archives: the runbook's files and its requirements, as pairs of a directory in the container
            and a tar archive to unpack there.
        environment: the variables with which Ansible must run, each as NAME=VALUE.
    """

    def __init__(self, docker: Docker, image: str, files: RunbookFiles, version: str) -> None:
        self._version = version
        self._docker = docker
        self._image = image
        self._files = files
        self.archives = [("/", files.pack(FILES_DIR))]
        self.environment: Sequence[str] = ENVIRONMENT

    def fetch_requirements(self) -> str:
        """Install the roles and collections of requirements.yml. Return the first error, or ''.

        This is the only container with network access, so it gets none of the user's other files.
        """
        # For each path in the container: the content and the file mode.
        texts: dict[str, tuple[bytes, int]] = {}
        playbook_directory = posixpath.dirname(self._files.main) or "."
        directories = (".", playbook_directory)
        for path, content in self._files.contents.items():
            relative_paths = [posixpath.relpath(path, base) for base in directories]
            if any(map(_REQUIREMENTS_FILE_NAME.fullmatch, relative_paths)):
                texts[f"/build/{len(texts)}.yml"] = (content, 0o644)
        if not texts:
            return ""
        self._extend_search_paths()
        result, archive = self._docker.run_once(
            self._image,
            ["env", "LANG=C.UTF-8", "GIT_TERMINAL_PROMPT=0", "sh", "-c", _INSTALL_SCRIPT],
            host=isolation.ONLINE,
            labels={TEMPORARY_LABEL: "ansible"},
            archives=[("/", tar_of(texts))],
            fetch=REQUIREMENTS_DIR,
        )
        self.archives.append((posixpath.dirname(REQUIREMENTS_DIR), archive))
        errors = re.findall(r"(?m)^(?:ERROR!|\[ERROR\]:) (.*)", result.stdout)
        first_error = SECRETS.in_text(errors[0]) if errors else ""
        return printable(redaction.without_logins(first_error)[:200])

    def _extend_search_paths(self) -> None:
        """Append REQUIREMENTS_DIR: it is only a default, which a path in ansible.cfg replaces."""
        paths = self._load("paths", _SearchPaths, [], {})
        roles = dict.fromkeys([*paths.roles, f"{REQUIREMENTS_DIR}/roles"])
        collections = dict.fromkeys([*paths.collections, f"{REQUIREMENTS_DIR}/collections"])
        self.environment = (
            *ENVIRONMENT,
            f"ANSIBLE_ROLES_PATH={':'.join(roles)}",
            f"ANSIBLE_COLLECTIONS_PATH={':'.join(collections)}",
        )

    def read_inventory(self, arguments: Sequence[str], texts: Mapping[str, str]) -> UserInventory:
        """Return the inventory that `ansible-playbook` would use with these arguments."""
        return self._load("inventory", UserInventory, arguments, texts)

    def read_playbook(self, arguments: Sequence[str], texts: Mapping[str, str]) -> LoadedPlaybook:
        """Return the plays. `texts` are further files for the container, as {path: content}."""
        return self._load("playbook", LoadedPlaybook, arguments, texts)

    def _load[Result](
        self,
        subject: str,
        result_type: type[Result],
        arguments: Sequence[str],
        texts: Mapping[str, str],
    ) -> Result:
        """Run the loader for `subject` ('paths', 'inventory' or 'playbook'); parse its result."""
        texts = {**texts, _LOADER: read_asset("load.py")}
        generated_files = tar_of({path: (text.encode(), 0o644) for path, text in texts.items()})
        script = ["sh", "-c", _LOAD_SCRIPT, "sh", self._files.locate(), subject, *arguments]
        result, _ = self._docker.run_once(
            self._image,
            ["env", *self.environment, *script],
            host={"cap_drop": ["ALL"]},
            labels={TEMPORARY_LABEL: "ansible"},
            archives=[*self.archives, ("/", generated_files)],
        )
        if result.status == _TIMEOUT_EXIT_STATUS:
            raise as_refusal(self._files.main, f"loading took more than {_TIMEOUT} s")
        if result.status != 0:
            _, _, last_line = result.stderr.strip().rpartition("\n")
            raise as_refusal(self._files.main, last_line or "?")
        summary = json.loads(result.stdout)
        if "error" in summary:
            raise as_refusal(self._files.main, summary["error"], self._version)
        return formats.find_adapter(result_type).validate_python(summary)


def as_refusal(main: str, message: str, version: str = releases.DEFAULT) -> InvalidSpec:
    """Turn an error message of Ansible into an InvalidSpec with advice.

    `main` is the playbook's file name, and `version` the minor version of Ansible.
    """
    message = message.replace(f"{FILES_DIR}/", "")
    encrypted = re.search(r"Decryption failed \(.*?\)(?:(?: on|\.\s+Origin:) ([^\s:]+))?", message)
    if encrypted:
        file = encrypted[1] or "a file"
        return InvalidSpec(f"{main} needs {file}, which is encrypted", todo=[_VAULT_ADVICE])

    # Keep only the first paragraph, as one line.
    reason = " ".join(message.strip().split("\n\n")[0].split())
    # Drop the search path: the container's directories mean nothing to the user.
    reason = re.sub(r"( was not found) in:? \S+", r"\1", reason)
    evidence = [SECRETS.in_text(reason).partition(" on the Ansible Controller")[0][:400]]
    place = _PLACE.search(message)
    if place:
        evidence.append(f"in {place['file']}, line {place['line']}")
    return InvalidSpec(
        f"Ansible cannot load {main}",
        evidence=[printable(line) for line in evidence],
        todo=[_choose_advice(reason, message), *_suggest_other_versions(reason, version)],
    )


def _choose_advice(reason: str, whole_message: str) -> str:
    if re.search(r"[Tt]he role '.*' was not found|couldn't resolve module", reason):
        return f"if a role or a collection is missing, {_MISSING_ROLE_ADVICE}"
    if re.search(r"(?i)vault (format|envelope)", whole_message):
        return f"an encrypted file is damaged; {_VAULT_ADVICE}"
    return SEE_THE_GUIDE


def _suggest_other_versions(error: str, chosen: str) -> list[str]:
    """Return advice for an error message of Ansible; none if no other version can help."""
    versions = list(RELEASES)
    position = versions.index(chosen)
    if _REMOVED.search(error):
        others = versions[:position]
    elif _UNKNOWN.search(error):
        others = [version for version in versions if version != chosen]
    else:
        return []
    if not others:
        return []
    flags = " or ".join(f"--ansible {version}" for version in others)
    return [f"if it is written for another ansible-core than {chosen}, add {flags}"]
