"""Write the page and the JUnit XML of one run into its directory."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from kubedrill.drill.report import cells, junit
from kubedrill.drill.report.page import render
from kubedrill.drill.report.summary import stored
from kubedrill.drill.results.run import Run, Sample
from kubedrill.system import paths
from kubedrill.system.masking.masks import SECRETS


def write(run: Run, samples: Mapping[str, Sequence[Sample]], directory: Path) -> Path:
    """Write junit.xml and index.html of a finished run, and return the path of index.html.

    Args:
        samples: the samples by probe. A probe may be missing.
        directory: the run's own directory; created if it is missing.
    """
    run, samples, context = SECRETS.in_data((run, samples, stored.read(run, directory)))
    contents: dict[str, str | bytes] = {
        "index.html": render(run, samples, context),
        "junit.xml": junit.xml(run),
    }
    if run.has_cells or (directory / "summary.md").exists():
        contents["summary.md"] = cells.markdown(run)
    paths.write_directory(directory, contents)
    return directory / "index.html"
