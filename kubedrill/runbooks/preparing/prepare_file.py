"""Load the file of `--prepare` as a runbook of its own.

It runs in the runbook's directory, so that it finds the same ansible.cfg and inventory, and can add
files where the runbook expects them.
"""

from __future__ import annotations

import argparse
import posixpath
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from kubedrill.errors import InvalidSpec
from kubedrill.runbooks import files, loading
from kubedrill.runbooks.ansible_call import FILES_DIR
from kubedrill.runbooks.files import RunbookFiles
from kubedrill.runbooks.inventory import InventoryNode
from kubedrill.runbooks.loading import LoadedRunbook
from kubedrill.runbooks.runbook import Runbook
from kubedrill.runbooks.work import Work

# Where a directory from elsewhere goes, inside the runbook's. No file of the user's is hidden.
_SUBDIRECTORY = ".prepare"
# The options of `ansible-playbook` that decide hosts and variables.
_SHARED_OPTIONS = (
    ("--inventory", "--inventory-file", "-i"),
    ("--extra-vars", "-e"),
    ("--limit", "-l"),
)


@dataclass(frozen=True)
class LoadedPreparation:
    """A preparation that can start. `own_files` is None if the runbook's files include it."""

    runbook: Runbook
    loaded: LoadedRunbook
    own_files: RunbookFiles | None


def load(
    runbook: Runbook,
    runbook_files: RunbookFiles,
    nodes: Sequence[InventoryNode],
    say: Callable[[str], None],
) -> LoadedPreparation | None:
    """Return a runbook's preparation, if it has one. Raise InvalidSpec if that cannot run."""
    if runbook.prepare is None:
        return None
    if not runbook.prepare.is_file():
        todo = ["name a playbook or a script"]
        raise InvalidSpec(f"--prepare: {runbook.prepare} is no file", todo=todo)
    # With the runbook's arguments, since they may name the password of a vault.
    arguments = runbook.arguments if runbook.is_playbook else ()
    step = replace(
        runbook, file=runbook.prepare, prepare=None, arguments=arguments, on_control_planes=False
    )
    try:
        all_files, own_files = _place(files.collect(step), runbook_files)
        step = choose_inputs(step, nodes)
        loaded = loading.load(step, all_files, nodes, tuple(Work), say)
    except InvalidSpec as error:
        message = f"--prepare: {error.what}"
        raise InvalidSpec(message, evidence=error.evidence, todo=error.todo) from error
    if own_files:
        # Only this archive has the files' modes.
        archive = ("/", own_files.pack(f"{FILES_DIR}/{_SUBDIRECTORY}"))
        loaded = replace(loaded, archives=[*loaded.archives, archive])
    return LoadedPreparation(step, loaded, own_files)


def choose_inputs(step: Runbook, nodes: Sequence[InventoryNode]) -> Runbook:
    """Give a playbook the runbook's hosts and variables, and a script the names of the nodes."""
    if step.is_playbook:
        return replace(step, arguments=_select_shared_options(step.arguments))
    planes = [node for node in nodes if node.role == "control-plane"]
    names = {
        "KUBEDRILL_NODES": " ".join(node.name for node in nodes),
        "KUBEDRILL_CONTROL_PLANES": " ".join(node.name for node in planes),
    }
    return replace(step, arguments=(), variables={**names, **step.variables})


def _select_shared_options(arguments: Sequence[str]) -> tuple[str, ...]:
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False, exit_on_error=False)
    for names in _SHARED_OPTIONS:
        parser.add_argument(*names, dest=names[0], action="append", default=[])
    try:
        parsed, _ = parser.parse_known_args(arguments)
    except argparse.ArgumentError as error:
        raise InvalidSpec(f"in --arguments, {error}", todo=["correct --arguments"]) from error
    return tuple(f"{name}={value}" for name, values in vars(parsed).items() for value in values)


def _place(own: RunbookFiles, base: RunbookFiles) -> tuple[RunbookFiles, RunbookFiles | None]:
    """Return the runbook's files with the preparation as `main`, and the files that it adds."""
    if own.directory.is_relative_to(base.directory):
        main = (own.directory / own.main).relative_to(base.directory).as_posix()
        if main in base.contents:
            return _link_variables(replace(base, main=main), base.main), None
    own = _leave_out_as(own, base)
    joined = replace(
        base,
        main=f"{_SUBDIRECTORY}/{own.main}",
        contents=base.contents | {f"{_SUBDIRECTORY}/{k}": v for k, v in own.contents.items()},
        links=base.links | {f"{_SUBDIRECTORY}/{k}": v for k, v in own.links.items()},
        left_out=base.left_out | {f"{_SUBDIRECTORY}/{k}": v for k, v in own.left_out.items()},
    )
    return _link_variables(joined, base.main), own


def _leave_out_as(own: RunbookFiles, base: RunbookFiles) -> RunbookFiles:
    """Leave out what the runbook does: the preparation's directory may contain the runbook's."""
    reasons = {base.directory / path: reason for path, reason in base.left_out.items()}
    contents = dict(own.contents)
    left_out = dict(own.left_out)
    for path in own.contents:
        if own.directory / path in reasons and path != own.main:
            del contents[path]
            left_out[path] = reasons[own.directory / path]
    return replace(own, contents=contents, left_out=left_out)


def _link_variables(placed: RunbookFiles, runbook_main: str) -> RunbookFiles:
    """Link the group_vars and host_vars beside the runbook to a preparation that has none."""
    paths = [*placed.contents, *placed.links]

    def exists(directory: str) -> bool:
        return any(f"{path}/".startswith(f"{directory}/") for path in paths)

    links = dict(placed.links)
    own_directory = posixpath.dirname(placed.main)
    for name in ("group_vars", "host_vars"):
        source = posixpath.join(posixpath.dirname(runbook_main), name)
        link = posixpath.join(own_directory, name)
        if exists(source) and not exists(link):
            links[link] = posixpath.relpath(f"/{source}", f"/{own_directory}")
    return replace(placed, links=links)
