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
from kubedrill.system.paths import expand_home

_VARIABLES = ("ANSIBLE_VAULT_PASSWORD_FILE", "ANSIBLE_VAULT_IDENTITY_LIST")
# A setting of ansible.cfg, or its environment variable. A list may go on in indented lines.
_SETTING = re.compile(
    r"(?i)vault_(?:password_file|identity_list)[ \t]*[=:]((?:\s*\n[ \t])?(?:.*,\s*\n[ \t])*.*)"
)
# A flag in a script or a Makefile.
_FLAG = re.compile(r"""--vault-[pi][a-z-]*[= \t]+("[^"\n]*"|'[^'\n]*'|\S+)""")
_MAX_BYTES = 65_536


def read(
    arguments: Sequence[str],
    variables: Mapping[str, str],
    directory: Path,
    contents: Mapping[Path, bytes],
) -> set[bytes]:
    """Return the content of each password file, without the white space around it."""
    bases = [Path.cwd(), directory]
    values = ansible_call.list_vault_passwords(arguments)
    for name in _VARIABLES:
        values += [os.environ.get(name, ""), variables.get(name, "")]
    files = set(_list_paths(values, bases))

    configurations = {file: _read_small_file(file) for file in _list_configurations(directory)}
    for file, content in {**contents, **configurations}.items():
        # The examples of a collection name no file of the user's.
        if "ansible_collections" not in file.parts:
            text = content.replace(b"\0", b"").decode(errors="replace")
            values = [*_SETTING.findall(text), *_FLAG.findall(text)]
            files.update(_list_paths(values, [*bases, file.parent]))
    return {_read_small_file(file).strip() for file in files} - {b""}


def _list_configurations(directory: Path) -> list[Path]:
    """Return the places at which Ansible looks for its settings, and the hidden files of direnv."""
    chosen = expand_home(os.environ.get("ANSIBLE_CONFIG", "."))
    files = [chosen, chosen / "ansible.cfg"]
    files += [Path.home() / ".ansible.cfg", Path("/etc/ansible/ansible.cfg")]
    for base in (Path.cwd(), directory):
        files += [base / name for name in ("ansible.cfg", ".ansible.cfg", ".env", ".envrc")]
    return files


def _list_paths(values: Iterable[str], bases: Sequence[Path]) -> Iterator[Path]:
    """Yield each path that values such as `dev@a.txt, prod@~/b.txt ; a comment` could mean."""
    for value in values:
        for item in [value, *re.split(r"[,\n]|\s[;#]", value)]:
            whole = re.sub(r"""["']""", "", item).strip(" \t\r\n[];")
            unlabeled = re.sub(r"^[^\s@]*@", "", whole)
            for written in {whole, unlabeled, re.split(r"[\s;]", unlabeled)[0]}:
                name = os.path.expandvars(written.replace("{{CWD}}", "."))
                name = str(expand_home(name))
                # An unknown variable at the start, as in $HERE/pass, mostly means one of `bases`.
                name = re.sub(r"^\$(\(.*\)|[^/]*)/", "", name)
                yield from (base / name for base in bases)


def _read_small_file(file: Path) -> bytes:
    """Return b'' for all but a readable regular file: reading a pipe would hang."""
    if not os.access(file, os.R_OK) or not file.is_file():
        return b""
    with file.open("rb") as stream:
        return stream.read(_MAX_BYTES)
