"""Write the reports of drills: an HTML page and JUnit XML per run, an index, and trends.

Every report can be generated again from the data that the package `results` stores. Start reading
with `page.py`.

A "figure" is one measured quantity of a run, except in Plotly's sense of a chart. In charts, a
colour such as '$failed' is a name that assets/timeline.js looks up in the style sheet, so that
light and dark colours are defined in one place.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

from kubedrill.drill.report import junit
from kubedrill.drill.report.index import index
from kubedrill.drill.report.page import render
from kubedrill.drill.report.publish import share
from kubedrill.drill.report.summary import stored
from kubedrill.drill.results.run import Run, Sample
from kubedrill.system import paths
from kubedrill.system.masking.masks import SECRETS

__all__ = ["index", "render", "share", "write"]


def write(run: Run, samples: Mapping[str, Sequence[Sample]], folder: Path) -> Path:
    """Write junit.xml and index.html of a finished run, and return the path of index.html.

    Args:
        samples: the samples by probe. A probe may be missing.
        folder: the run's own directory; created if it is missing.
    """
    run, samples, context = SECRETS.in_data((run, samples, stored.read(run, folder)))
    contents: dict[str, str | bytes] = {
        "index.html": render(run, samples, context),
        "junit.xml": junit.xml(run),
    }
    paths.write_directory(folder, contents)
    return folder / "index.html"
