"""Reports of runs: an HTML page, an index, JUnit XML and trends. Start with `page.py`.

The package `results` keeps the data (report.json, samples). All reports can be written again from
that data at any time.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

from kubedrill.judge import recoveries
from kubedrill.report import junit
from kubedrill.report.index import index
from kubedrill.report.page import render
from kubedrill.report.publish import share
from kubedrill.report.summary import stored
from kubedrill.results.run import Run, Sample

__all__ = ["index", "render", "share", "write"]


def write(run: Run, samples: Mapping[str, Sequence[Sample]], folder: Path) -> Path:
    """Write junit.xml and index.html of a finished run, and return the path of index.html.

    Args:
        samples: the samples of each probe, by the probe's name; a probe may be missing.
        folder: the run's own directory; created if it is missing.
    """
    folder.mkdir(parents=True, exist_ok=True)
    if not any(figures.recoveries for figures in run.figures):  # older versions measured none
        run = recoveries.add_to_run(run, samples)
    (folder / "junit.xml").write_bytes(junit.xml(run))
    page = folder / "index.html"
    # Write bytes, with lone surrogates replaced: a broken character in a pod's message must not
    # prevent the report.
    page.write_bytes(render(run, samples, stored.read(run, folder)).encode("utf-8", "replace"))
    return page
