"""Read small files of a running node in one command, and replace a file in one step."""

from __future__ import annotations

import base64
import hashlib
import os
import shlex
from collections.abc import Sequence
from pathlib import PurePosixPath
from typing import Protocol

from kubedrill.system.shell import Result

# Prints the name and the content of each file. A directory stands for its files, without hidden
# ones and those of more than 1 MiB.
READ = r"""
show() { printf %s "$1" | base64 -w0 && printf ' ' && base64 -w0 "$1" && echo; }
for path; do
    if [ -f "$path" ]; then show "$path" || exit; fi
    for file in "$path"/*; do
        if [ -f "$file" ] && [ "$(wc -c <"$file")" -le 1048576 ]; then show "$file" || exit; fi
    done
done"""
_SECONDS = 120


class Runs(Protocol):
    """Anything that runs commands like a `Node`. This module needs no more of a node."""

    @property
    def name(self) -> str:
        """Host name."""
        ...

    def run(
        self,
        argv: Sequence[str],
        *,
        stdin: str | None = None,
        check: bool = True,
        timeout: float | None = None,
        show: bool = True,
    ) -> Result:
        """Run a command in the node, and wait until it ends."""
        ...


def read(node: Runs, *paths: str) -> dict[str, bytes]:
    """Return the content of files by their paths. Missing files are left out."""
    output = node.run(["sh", "-c", READ, "sh", *paths], show=False, timeout=_SECONDS).stdout
    files = {}
    for line in output.splitlines():
        name, _, content = line.partition(" ")
        files[os.fsdecode(base64.b64decode(name))] = base64.b64decode(content)
    return files


def has_text(path: str, text: str) -> str:
    """Return the shell command that succeeds if a file has exactly this text."""
    digest = hashlib.sha256(text.encode()).hexdigest()
    return f'[ "$(sha256sum <{shlex.quote(path)})" = "{digest}  -" ]'


def write_script(path: str, text: str) -> str:
    """Return the script that replaces a file by `text`, which it must get as its standard input.

    The input ends early if kubedrill is killed, so the script checks it. An existing file keeps its
    mode. The new file is hidden until it is complete, since the kubelet ignores hidden files.
    """
    file = PurePosixPath(path)
    hidden = str(file.with_name(f".{file.name}.new"))
    old = shlex.quote(path)
    new = shlex.quote(hidden)
    return (
        f"{{ {{ [ ! -e {old} ] || cp -p {old} {new}; }} && (umask 077; cat >{new}) && "
        f"{has_text(hidden, text)} && mv {new} {old} || {{ rm -f {new}; false; }}; }}"
    )


def write(node: Runs, path: str, text: str) -> None:
    """Replace a file of a node in one step."""
    node.run(["sh", "-c", write_script(path, text)], stdin=text, show=False, timeout=_SECONDS)
