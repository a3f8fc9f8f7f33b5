"""Write the public copies of all runs into a directory for a web server."""

import shutil
from collections.abc import Callable
from pathlib import Path

from kubedrill.drill.report import junit, publish
from kubedrill.drill.results import nights, private_hosts, run_directories, run_files
from kubedrill.system import formats, paths


def write(runs: Path, site: Path, say: Callable[[str], None]) -> int:
    """Replace `site`, and return the number of its runs. Nothing in `runs` changes."""
    count = 0
    with paths.replacing(site) as new_site:
        publish.write_library(new_site)
        for directory, names in run_directories.walk(runs):
            if run_files.FILE not in names:
                continue
            problem = _copy_run(directory, runs, new_site)
            if problem:
                say(f"not published: {directory}: {problem}")
            else:
                count += 1
        _copy_parts(runs, new_site)
        if site.exists():
            shutil.rmtree(site)
    return count


def _copy_run(source: Path, runs: Path, site: Path) -> str:
    """Return why a run cannot be published; '' once it is copied."""
    relative_path = source.relative_to(runs)
    try:
        # A night's copy of a run has lost its hosts already.
        is_of_night = relative_path.is_relative_to(nights.PARTS)
        if not is_of_night and private_hosts.are_unknown(run_files.load(source), source):
            return "an older kubedrill saved it, without the list of production's hosts to mask"
        publish.copy_run(source, site / relative_path, site)
    except (FileNotFoundError, *formats.DAMAGE) as error:
        shutil.rmtree(site / relative_path, ignore_errors=True)
        return f"it is damaged: {error}"
    return ""


def _copy_parts(runs: Path, site: Path) -> None:
    """Copy the records of a night that was joined in `runs`."""
    found = nights.find_parts(runs)
    for name in found.unreadable:  # the night's page must say that they are missing
        (site / nights.PARTS / name).mkdir(parents=True, exist_ok=True)
    for name, part in found.readable.items():
        source = runs / nights.PARTS / name
        target = site / nights.PARTS / name
        censor = publish.Censor(*(path for path in source.iterdir() if path.is_dir()))
        for file in (source / nights.RECORD, *source.glob(nights.HISTORY)):
            censor.copy_file(file, target / file.name)
        results = censor.in_data(part.results)
        paths.write_atomically(target / "junit.xml", junit.build_night_xml(results))
