"""Load the file of `--prepare` as a runbook of its own.

It runs in the runbook's directory, so that it finds the same ansible.cfg and inventory, and can add
files where the runbook expects them.
"""

import os
import posixpath
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from kubedrill.production.runbook import ansible_call, files, loading
from kubedrill.production.runbook.files import RunbookFiles
from kubedrill.production.runbook.inventory import InventoryNode
from kubedrill.production.runbook.loading import LoadedRunbook
from kubedrill.production.runbook.runbook import Runbook
from kubedrill.production.runbook.work import Work
from kubedrill.system.errors import InvalidSpec

# Where a directory from elsewhere goes, inside the runbook's. No file of the user's is hidden.
_SUBDIRECTORY = ".prepare"
# The options of `ansible-playbook` that decide hosts and variables.
_SHARED_OPTIONS = ("--inventory", "--extra-vars", "--limit")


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
    arguments = runbook.arguments if runbook.is_playbook else ()
    step = replace(
        runbook,
        file=runbook.prepare,
        prepare=None,
        arguments=arguments,
        on_control_planes=False,
        interrupt=None,
    )
    try:
        collected = files.collect(replace(step, arguments=()), beside=(runbook, runbook_files))
        _require_no_password_in(runbook_files, files.collect(runbook, beside=(step, collected)))
        all_files, own_files = _place(collected, runbook_files)
        step = choose_inputs(step, nodes)
        loaded = loading.load(step, all_files, nodes, tuple(Work), say)
    except InvalidSpec as error:
        message = f"--prepare: {error.what}"
        raise InvalidSpec(message, evidence=error.evidence, todo=error.todo) from error
    if own_files:
        # Only this archive has the files' modes.
        archive = ("/", own_files.pack(runbook_files.locate(_SUBDIRECTORY)))
        loaded = replace(loaded, archives=[*loaded.archives, archive])
    return LoadedPreparation(step, loaded, own_files)


def choose_inputs(step: Runbook, nodes: Sequence[InventoryNode]) -> Runbook:
    """Give a playbook the runbook's hosts and variables, and a script the names of the nodes."""
    if step.is_playbook:
        options = ansible_call.select_options(step.arguments, *_SHARED_OPTIONS)
        return replace(step, arguments=tuple(options))
    planes = [node for node in nodes if node.role == "control-plane"]
    names = {
        "KUBEDRILL_NODES": " ".join(node.name for node in nodes),
        "KUBEDRILL_CONTROL_PLANES": " ".join(node.name for node in planes),
    }
    return replace(step, arguments=(), variables={**names, **step.variables})


def _place(own: RunbookFiles, base: RunbookFiles) -> tuple[RunbookFiles, RunbookFiles | None]:
    """Return the runbook's files with the preparation as `main`, and the files that it adds."""
    needed = [own.directory / path for path in (own.main, *own.sourced)]
    main, *sourced = [os.path.relpath(file, base.directory) for file in needed]
    if all(path in base.contents for path in (main, *sourced)):
        shared = replace(
            base, main=main, sourced=sourced, missing=own.missing, missing_paths=own.missing_paths
        )
        return _link_variables(shared, base.main), None
    start = own.locate(below=_SUBDIRECTORY)

    def move(path: str) -> str:
        return posixpath.normpath(f"{start}/{path}")

    joined = replace(
        base,
        main=move(own.main),
        contents=base.contents | {move(path): data for path, data in own.contents.items()},
        links=base.links | {move(path): target for path, target in own.links.items()},
        left_out=base.left_out | {move(path): reason for path, reason in own.left_out.items()},
        sourced=[move(path) for path in own.sourced],
        missing=own.missing,
        missing_paths=own.missing_paths,
    )
    return _link_variables(joined, base.main), own


def _require_no_password_in(runbook_files: RunbookFiles, safe_files: RunbookFiles) -> None:
    """Raise if only the preparation reveals that a file of the runbook is a password."""
    for path in runbook_files.contents.keys() - safe_files.contents.keys():
        todo = ["move that file out of the runbook's directory"]
        raise InvalidSpec(f"it names {path} as {safe_files.left_out[path]}", todo=todo)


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
