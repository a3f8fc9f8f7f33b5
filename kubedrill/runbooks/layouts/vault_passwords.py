"""Find the files that hold the password of an Ansible vault: vaults hold production's secrets.

The search is generous. A name counts wherever it stands, and relative to each directory that it
could mean, since one file too many on the list costs less than one too few.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from kubedrill.runbooks import ansible_call
from kubedrill.runbooks.runbook import Runbook

_VARIABLES = ("ANSIBLE_VAULT_PASSWORD_FILE", "ANSIBLE_VAULT_IDENTITY_LIST")
# A setting of ansible.cfg, or its environment variable. A value may go on in indented lines.
_SETTING = re.compile(r"(?i)vault_(?:password_file|identity_list)[ \t]*[=:](?=(.*(?:\n[ \t].*)*))")
# A flag in a script or a Makefile.
_FLAG = re.compile(r"""--vault-[pi][a-z-]*[= \t]+("[^"\n]*"|'[^'\n]*'|\S+)""")
_MAX_BYTES = 65_536


def read(runbook: Runbook, directory: Path, contents: Mapping[str, bytes]) -> set[bytes]:
    """Return the content of each password file, without the white space around it.

    Args:
        contents: the runbook's files, by their paths relative to `directory`.
    """
    bases = [Path.cwd(), directory]
    values = ansible_call.list_vault_passwords(runbook.arguments)
    for name in _VARIABLES:
        values += [os.environ.get(name, ""), runbook.variables.get(name, "")]
    files = set(_list_paths(values, bases))

    texts = {directory / path: content for path, content in contents.items()}
    texts |= {file: _read_small_file(file) for file in _list_configurations(directory)}
    for file, content in texts.items():
        # The examples of a collection name no file of the user's.
        if "ansible_collections" not in file.parts:
            text = content.decode(errors="replace")
            values = [*_SETTING.findall(text), *_FLAG.findall(text)]
            files.update(_list_paths(values, [*bases, file.parent]))
    return {_read_small_file(file).strip() for file in files} - {b""}


def _list_configurations(directory: Path) -> list[Path]:
    """Return the places at which Ansible looks for its settings, and the hidden files of direnv."""
    chosen = Path(os.path.expanduser(os.environ.get("ANSIBLE_CONFIG", ".")))
    files = [chosen, chosen / "ansible.cfg"]
    files += [Path.home() / ".ansible.cfg", Path("/etc/ansible/ansible.cfg")]
    for base in (Path.cwd(), directory):
        files += [base / name for name in ("ansible.cfg", ".ansible.cfg", ".env", ".envrc")]
    return files


def _list_paths(values: Iterable[str], bases: Sequence[Path]) -> Iterator[Path]:
    """Yield each path that values such as `dev@a.txt, prod@~/b.txt ; a comment` could mean."""
    for value in values:
        for item in [value, *re.split(r"[,\n]|\s[;#]", value)]:
            first_word = item.strip().partition(" ")[0]
            for written in (item, first_word, item.partition("@")[2], first_word.partition("@")[2]):
                name = re.sub(r"""["']""", "", written).strip(" \t\r\n[];")
                name = os.path.expanduser(os.path.expandvars(name.replace("{{CWD}}", ".")))
                # An unknown variable at the start, as in $HERE/pass, mostly means one of `bases`.
                name = re.sub(r"^\$(\(.*\)|[^/]*)/", "", name)
                yield from (base / name for base in bases)


def _read_small_file(file: Path) -> bytes:
    """Return b'' for all but a readable regular file: reading a pipe would hang."""
    if not os.path.isfile(file) or not os.access(file, os.R_OK):
        return b""
    with file.open("rb") as stream:
        return stream.read(_MAX_BYTES)
