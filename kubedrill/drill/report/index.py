"""Write index.html, the page that lists all saved runs."""

import json
import os
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import quote

import kubedrill
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report import combinations, formatting
from kubedrill.drill.report.page import write_static
from kubedrill.drill.results import run as runs
from kubedrill.drill.results import run_directories, run_files
from kubedrill.system import formats, paths
from kubedrill.system.errors import KubedrillError

_CACHE_FILE = ".index-entries"


@dataclass(frozen=True)
class IndexEntry:
    """One run in the index. If its report is broken, only the first four fields are set.

    Args:
        when: the start of the run; if the report is broken, the time when it was written.
        folder: relative to the index.
        link: to the run's page; if there is none, to its report.json.
        problem: why the report cannot be read; '' if it can.
    """

    when: datetime
    folder: str
    link: str
    problem: str = ""
    drill: str = ""
    title: str = ""
    verdict: str = ""
    reason: str = ""
    started: str = ""
    duration: str = ""
    kubernetes: str = ""


def write_index(root: Path) -> Path:
    """Write index.html, a list of all runs below a directory, and return its path.

    Raises:
        KubedrillError: the directory belongs to one run, whose page would be overwritten.
    """
    if (root / "report.json").exists():
        raise KubedrillError(
            f"{root} is the directory of one run; an index would overwrite its page",
            todo=["write an index of all runs: kubedrill report --list"],
        )
    root.mkdir(parents=True, exist_ok=True)
    entries = _list_entries(root)
    # Sort the newest first, and runs with the same time by directory.
    entries.sort(key=lambda item: item.folder)
    entries.sort(key=lambda item: item.when, reverse=True)
    return write_static(
        "index.html",
        root / "index.html",
        entries=entries,
        trends=(root / "trends.html").exists(),
        combinations=(root / combinations.PAGE).exists(),
    )


def _list_entries(root: Path) -> list[IndexEntry]:
    """Return the entry of each run. Only the reports that the last index did not have are read."""
    adapter = formats.find_adapter(dict[str, IndexEntry])
    try:
        known = adapter.validate_python(formats.read_json(root / _CACHE_FILE))
    except OSError, ValueError:
        known = {}
    entries = {}
    for directory, names in run_directories.walk(root):
        if run_files.FILE not in names:
            continue
        file = directory / run_files.FILE
        status = file.lstat()
        # The key has all that an entry depends on, so no entry can be stale.
        facts = (status.st_ino, status.st_ctime_ns, status.st_size, "index.html" in names)
        key = f"{kubedrill.__version__} {str(directory).removeprefix(str(root))} {facts}"
        entries[key] = known.get(key) or entry(file, root)
    if entries != known:
        content = {key: vars(item) for key, item in entries.items()}
        paths.write_atomically(root / _CACHE_FILE, json.dumps(content, default=str))
    return list(entries.values())


def entry(file: Path, root: Path) -> IndexEntry:
    """Return the entry of a report.json. If the report is broken, the entry names the problem."""
    run_directory = file.parent.relative_to(root).as_posix()
    page = file.parent / "index.html"
    target = page if page.exists() else file
    link = quote(Path(os.path.relpath(target, root)).as_posix())
    try:
        return _describe_run(run_files.load(file.parent), run_directory, link)
    except (OSError, *formats.DAMAGE) as error:
        written_at = datetime.fromtimestamp(file.lstat().st_mtime, UTC)
        problem = f"{type(error).__name__}: {formatting.shortened(str(error), 200)}"
        return IndexEntry(written_at, run_directory, link, problem)


def _describe_run(run: runs.Run, run_directory: str, link: str) -> IndexEntry:
    if run.verdict not in formatting.VERDICTS:
        raise ValueError(f"unknown verdict {run.verdict!r}")
    reason_lines = [sentences.describe_verdict(run), *sentences.list_details(run)]
    return IndexEntry(
        when=formatting.parse_start_time(run.started) or datetime.min.replace(tzinfo=UTC),
        folder=run_directory,
        link=link,
        drill=run.drill,
        title=run.title,
        verdict=run.verdict,
        reason="\n".join(reason_lines),
        started=formatting.calendar(run.started),
        duration=formatting.seconds(run.duration),
        kubernetes=run.kubernetes,
    )
