"""Make the copy of a run that others may read: for a night, a web server or `rehearse --out`.

Pages are written anew from masked data, since they shorten and escape names. Each embeds Plotly's
script, about 5 MB, so that it works as a single file. On a server, all pages share one copy.
"""

import re
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from kubedrill.drill.report import junit
from kubedrill.drill.report.page import library, render
from kubedrill.drill.report.summary import compose, stored
from kubedrill.drill.results import private_hosts, run_files
from kubedrill.drill.results.run import Run, Sample
from kubedrill.system import paths
from kubedrill.system.masking.masks import PRIVATE, SECRETS, PrivateMask

LIBRARY = "plotly.min.js"
# What a published page advises in place of `compose.READ_THE_LOGS`.
FIND_THE_LOGS = "read the timeline; the logs of nodes and pods stay in the directory of the run"
_PUBLIC_JSON_PATTERNS = ("*.json", "samples/*.jsonl")
# What `explore` has written.
_FOUND_DRILLS = "found_*.py"
_LINK_TO_OTHER_RUN = re.compile(r'<a href="\.\./[^"]*">')


class Censor:
    """Takes secrets, production's hosts and the output of probes out of what runs have stored."""

    def __init__(self, *run_directories: Path) -> None:
        self._private = PrivateMask(PRIVATE.list_hosts())
        for directory in run_directories:
            self._private.add(private_hosts.load(directory))
        self._private.readable = PRIVATE.readable

    def in_data[Data](self, data: Data) -> Data:
        return self._private.in_data(SECRETS.in_data(data))

    def copy_file(self, source: Path, target: Path) -> None:
        """Copy a file of JSON or of text."""
        is_json = source.suffix in (".json", ".jsonl")
        with (
            paths.replacing(target) as unfinished,
            source.open(encoding="utf-8") as lines,
            unfinished.open("w", encoding="utf-8") as sink,
        ):
            sink.writelines(map(self._in_json if is_json else self.in_data, lines))

    def _in_json(self, line: str) -> str:
        return self._private.in_json(SECRETS.in_json(line))


def render_page(run: Run, samples: Mapping[str, Sequence[Sample]], source: Path) -> str:
    """Return the public page of the run in the directory `source`."""
    context = replace(stored.read(run, source), log=())
    previous = [source.parent / run.invocation.previous] if context.previous else []
    page = render(*Censor(source, *previous).in_data((run, samples, context)))
    return _drop_link_to_previous(page).replace(compose.READ_THE_LOGS.advice, FIND_THE_LOGS)


def write_library(root: Path) -> None:
    """Write the script that the pages below `root` share, unless it is there."""
    if not (root / LIBRARY).exists():
        paths.write_atomically(root / LIBRARY, library().encode())


def copy_run(source: Path, target: Path, root: Path, *, publishes_all: bool = False) -> None:
    """Copy a run to a directory below `root`, where its page uses `write_library`'s script.

    Args:
        publishes_all: also copy logs and commands, and keep hosts and the output of probes.
    """
    if publishes_all:
        shutil.copytree(source, target, dirs_exist_ok=True, copy_function=paths.copy_atomically)
        page = _drop_link_to_previous((source / "index.html").read_text("utf-8"))
    else:
        page = _copy_public_files(source, target)
    path_to_root = "../" * len(target.relative_to(root).parts)
    paths.write_atomically(target / "index.html", _use_shared_library(page, path_to_root))


def _copy_public_files(source: Path, target: Path) -> str:
    """Copy all but the page, and return that."""
    run = run_files.load(source)
    censor = Censor(source)
    for pattern in (*_PUBLIC_JSON_PATTERNS, _FOUND_DRILLS):
        for file in source.glob(pattern):
            censor.copy_file(file, target / file.relative_to(source))
    paths.write_atomically(target / "junit.xml", junit.xml(censor.in_data(run)))
    samples = {
        probe.name: run_files.read_samples(source, probe.name)
        for probe in run.lanes
        if run_files.samples_file(source, probe.name).exists()
    }
    return render_page(run, samples, source)


def _drop_link_to_previous(page: str) -> str:
    """The previous run is not copied with this one."""
    return _LINK_TO_OTHER_RUN.sub("<a>", page)


def _use_shared_library(page: str, path_to_root: str) -> str:
    """Let a page load Plotly from its server, which its content security policy must allow."""
    shared_script = f'<script src="{path_to_root}{LIBRARY}"></script>'
    page = page.replace(f"<script>{library()}</script>", shared_script, 1)
    return page.replace("script-src ", "script-src 'self' ", 1)
