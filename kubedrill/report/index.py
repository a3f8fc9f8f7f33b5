"""Write index.html, the page that lists all saved runs."""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import quote

from kubedrill.errors import KubedrillError
from kubedrill.judge.words import sentences
from kubedrill.report import combinations, formatting
from kubedrill.report.page import write_static
from kubedrill.results import run as runs
from kubedrill.results import run_files


@dataclass(frozen=True)
class IndexEntry:
    """One run in the index. If its report is broken, only the first four fields are set.

    Args:
        when: the start of the run; if the report is broken, the time when it was written.
        folder: relative to the index.
        link: to the run's page; if there is none, to its report.json.
        problem: why the report cannot be read; '' if it can.
        report_file: the run's report.json, if it can be read. `figure` is read from it.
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
    report_file: Path | None = field(default=None, kw_only=True, compare=False, repr=False)


def index(folder: Path) -> Path:
    """Write index.html, a list of all runs below a directory, and return its path.

    Raises:
        KubedrillError: the directory belongs to one run, whose page would be overwritten.
    """
    if (folder / "report.json").exists():
        raise KubedrillError(
            f"{folder} is the directory of one run; an index would overwrite its page",
            todo=["write an index of all runs: kubedrill report --list"],
        )
    folder.mkdir(parents=True, exist_ok=True)
    entries = [entry(file, folder) for file in folder.rglob("report.json")]
    # Sort the newest first, and runs with the same time by directory.
    entries.sort(key=lambda item: item.folder)
    entries.sort(key=lambda item: item.when, reverse=True)
    return write_static(
        "index.html",
        folder / "index.html",
        entries=entries,
        trends=(folder / "trends.html").exists(),
        combinations=(folder / combinations.PAGE).exists(),
    )


def entry(file: Path, folder: Path) -> IndexEntry:
    """Return the entry of a report.json. If the report is broken, the entry names the problem."""
    run_directory = file.parent.relative_to(folder).as_posix()
    page = file.parent / "index.html"
    target = page if page.exists() else file
    link = quote(Path(os.path.relpath(target, folder)).as_posix())
    try:
        return _describe_run(run_files.load(file.parent), run_directory, link, file)
    except (OSError, ValueError, TypeError, KeyError, AttributeError) as error:
        written_at = datetime.fromtimestamp(file.lstat().st_mtime, UTC)
        problem = f"{type(error).__name__}: {formatting.shortened(str(error), 200)}"
        return IndexEntry(written_at, run_directory, link, problem)


def _describe_run(run: runs.Run, run_directory: str, link: str, file: Path) -> IndexEntry:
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
        report_file=file,
    )
