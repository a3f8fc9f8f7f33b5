"""Collect the logs of all nodes, running or not: `kubedrill logs`."""

import base64
import contextlib
import gzip
import io
import itertools
import secrets
import tarfile
import zlib
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from kubedrill.cluster.nodes import files
from kubedrill.cluster.nodes.base import Node
from kubedrill.system import dry_run, parallel, paths, writable
from kubedrill.system.errors import KubedrillError, NotFound
from kubedrill.system.masking.masks import SECRETS

_PIECE_BYTES = 16 * 2**20
# Twice the largest Secret, which leaves room for its encodings.
_OVERLAP_BYTES = 2 * 2**20
_JOURNAL_FILE = "journal.txt"
_CONSOLE_FILE = "console.txt"
_POD_LOGS = "/var/log/pods"
# The trees to copy. /etc/kubernetes/pki and the kubeconfigs are left out, because they hold keys.
_TREES = (
    _POD_LOGS,
    "/var/log/kubedrill",
    "/etc/kubernetes/manifests",
    "/etc/cni/net.d",
    "/var/lib/kubelet/config.yaml",
)
# Prints one line for each tree: its tar in base64, or nothing if the tree is missing.
_PACK = r"""
for tree; do
    [ ! -e "$tree" ] || tar --create --directory "${tree%/*}" "${tree##*/}" | base64 --wrap=0
    echo
done
"""
_HELD_LOGS = "/var/log/kubedrill-held"
# A hard link gets all further lines, and outlasts the pod. Its arguments are the directory of all
# links, the logs of pods, and the new tree.
_HOLD = """
set -e
rm -rf "$1"
mkdir -p "${3%/*}"
cp --archive --link "$2" "$3"
"""
# (output file, command) for the commands that record the state of a running node.
_STATE_COMMANDS = (
    ("crictl-ps.txt", ["crictl", "ps", "--all"]),
    ("addresses.txt", ["ip", "address"]),
    ("routes.txt", ["ip", "route"]),
    ("processes.txt", ["ps", "axfww"]),
)


def hold_pod_logs(nodes: Sequence[Node], warn: Callable[[str], None]) -> str:
    """Keep the logs of the present pods on their nodes: a kubelet deletes them with the pod.

    Return the tree that has them, for `collect`. Its name is new each time, since an earlier tree
    may have secrets that this process does not know, and so cannot mask.
    """
    tree = f"{_HELD_LOGS}/{secrets.token_hex(4)}/pods"

    def hold(node: Node) -> None:
        try:
            node.run(["sh", "-c", _HOLD, "sh", _HELD_LOGS, _POD_LOGS, tree], show=False, timeout=20)
        except KubedrillError as error:
            cause = error.evidence[-1] if error.evidence else error.what
            warn(f"logs of deleted pods may be missing for {node.name}: {cause}")

    parallel.each(hold, nodes)
    return tree


def collect(nodes: Sequence[Node], folder: Path, held: str = "") -> list[str]:
    """Write the logs of nodes to a directory, with one subdirectory for each node.

    Args:
        held: a result of `hold_pod_logs`.

    Returns:
        One line for each log that could not be read.
    """
    try:
        writable.require_directory(folder)
        for node in nodes:
            _require_only_logs(folder / node.name)
        dry_run.stop_before_change(details=[f"the directory would be {folder}"])
        folder.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise KubedrillError(
            f"cannot write logs to {folder}",
            evidence=[str(error)],
            todo=["choose another directory: --out DIRECTORY"],
        ) from error
    # Both trees of pods unpack into one directory, where the newer files must win.
    trees = (held, *_TREES) if held else _TREES
    problems = parallel.each(lambda node: _collect(node, trees, folder / node.name), nodes, limit=4)
    return list(itertools.chain.from_iterable(problems))


def _require_only_logs(directory: Path) -> None:
    """Raise OSError if a node's directory has files, and no earlier `collect` has written it."""
    names = {entry.name for entry in directory.iterdir()} if directory.exists() else set()
    if names and not names & {_JOURNAL_FILE, _CONSOLE_FILE}:
        raise FileExistsError(f"{directory} has other content")


def _collect(node: Node, trees: Sequence[str], directory: Path) -> list[str]:
    """Write one node's logs to a directory, and return a line for each log that was unreadable."""
    # Logs of pods and command lines of processes may contain secrets.
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    try:
        return [
            *_save_system_logs(node, directory),
            *_save_trees(node, trees, directory),
            *_save_state(node, directory),
        ]
    finally:
        mask_files(directory)


def mask_files(directory: Path) -> None:
    for file in [path for path in directory.rglob("*") if path.is_file()]:
        mask_file(file)


def mask_file(file: Path) -> None:
    """Take the secrets out of a log, or delete it if that fails."""
    try:
        _rewrite_masked(file)
    except OSError, EOFError, zlib.error:
        file.unlink(missing_ok=True)


def _rewrite_masked(file: Path) -> None:
    open_log: Callable[..., Any] = open
    if file.suffix == ".gz":  # a rotated log
        open_log = partial(gzip.open, compresslevel=1)
    with (
        paths.replacing(file) as unfinished,
        open_log(file, "rb") as source,
        open_log(unfinished, "wb") as sink,
    ):
        # A secret may have several lines. So the end of each piece is searched again with the next.
        masked = b""
        while piece := source.read(_PIECE_BYTES) + source.readline(_OVERLAP_BYTES):
            sink.write(masked[:-_OVERLAP_BYTES])
            masked = SECRETS.in_bytes(masked[-_OVERLAP_BYTES:] + piece)
        sink.write(masked)


def _save_system_logs(node: Node, directory: Path) -> list[str]:
    """Save a node's systemd journal and console output, and return the problems."""
    problems = []
    for name, read in ((_JOURNAL_FILE, node.journal), (_CONSOLE_FILE, node.console)):
        try:
            (directory / name).write_text(read())
        except KubedrillError as error:
            problems.append(f"{node.name}: {name}: {error.what}")
        except OSError as error:
            problems.append(f"{node.name}: {name}: {error}")
    return problems


def _save_trees(node: Node, trees: Sequence[str], directory: Path) -> list[str]:
    """Copy files and directories from a node, and return the problems."""
    problems = []
    # Read all trees with one command if possible. Otherwise read them one by one.
    tars_by_tree = _pack_trees(node, trees)
    for tree in trees:
        try:
            tar = tars_by_tree[tree] if tars_by_tree else node.read_tree(tree)
            if tar:
                unpack(tar, directory)
        except NotFound:
            # A worker has no manifests, and a load balancer has no pods.
            continue
        except KubedrillError as error:
            problems.append(f"{node.name}: {tree}: {error.what}")
    return problems


def _save_state(node: Node, directory: Path) -> list[str]:
    """If a node is running, save the output of _STATE_COMMANDS. Return the problem, if any."""
    try:
        if node.state() == "running":
            for name, command in _STATE_COMMANDS:
                result = node.run(command, check=False, show=False, timeout=20)
                (directory / name).write_text(result.output)
    except KubedrillError as error:
        return [f"{node.name}: {error.what}"]
    return []


def _pack_trees(node: Node, trees: Sequence[str]) -> dict[str, bytes]:
    """Return {tree: its tar}, read with a single command. A missing tree has an empty tar.

    This is faster than a single `read_tree`, but needs a running node. Return {} on any failure.
    """
    # Ignore errors here: the caller falls back to `read_tree`, which reports them.
    with contextlib.suppress(KubedrillError, ValueError):
        if node.state() == "running":
            result = node.run(["sh", "-c", _PACK, "sh", *trees], show=False, timeout=60)
            tars = [base64.b64decode(line, validate=True) for line in result.stdout.splitlines()]
            return dict(zip(trees, tars, strict=True))
    return {}


def unpack(tree: bytes, folder: Path) -> None:
    """Unpack a tar into a directory, without links and devices.

    No file can end up outside the directory.
    """
    with tarfile.open(fileobj=io.BytesIO(tree)) as tar:
        files.extract(tar, folder)


def texts_of(tree: bytes) -> dict[str, str]:
    """Return the text of each file in a tar, by the file's name in the tar."""
    texts = {}
    with tarfile.TarFile(fileobj=io.BytesIO(tree)) as tar:
        for member in tar:
            file = tar.extractfile(member)
            if file is not None:
                texts[member.name] = file.read().decode(errors="replace")
    return texts


def text_of(tree: bytes) -> str:
    """Return the text of a tar's only file."""
    texts = list(texts_of(tree).values())
    if not texts:
        raise NotFound("the archive contains no file")
    return texts[0]
