"""Shrink the HTML reports in a directory for publishing on a web server.

Each report of a run embeds Plotly's script, about 5 MB, so that it works as a single file. On a
server, all reports can share one copy.
"""

from __future__ import annotations

import re
import shutil
from pathlib import Path

from kubedrill.report.page import library
from kubedrill.system import paths

LIBRARY = "plotly.min.js"
_LINK_TO_OTHER_RUN = re.compile(rb'<a href="\.\./[^"]*">')


def share(runs: Path) -> int:
    """Move Plotly's script out of all pages below the directory `runs`, into one file there.

    The content security policy of those pages is extended to allow scripts from their own server.
    The function is idempotent.

    Returns:
        The number of pages that were changed.
    """
    (runs / LIBRARY).write_text(library(), encoding="utf-8")
    return sum(_share_page(page, runs) for page in sorted(runs.rglob("*.html")))


def write_library(root: Path) -> None:
    """Write the script that the pages below `root` share, unless it is there."""
    if not (root / LIBRARY).exists():
        paths.write_atomically(root / LIBRARY, library().encode())


def copy_run(source: Path, target: Path, root: Path) -> None:
    """Copy a run's directory to one below `root`, where its page uses `write_library`'s script."""
    shutil.copytree(source, target, dirs_exist_ok=True)
    page = target / "index.html"
    _share_page(page, root)
    # The previous run is not copied, so the link to it would lead nowhere.
    page.write_bytes(_LINK_TO_OTHER_RUN.sub(b"<a>", page.read_bytes()))


def _share_page(page: Path, root: Path) -> bool:
    """Let a page use the script in `root`, and return whether the page was changed."""
    inline_script = f"<script>{library()}</script>"
    content = page.read_text(encoding="utf-8")
    if inline_script not in content:
        return False
    path_to_root = "../" * len(page.parent.relative_to(root).parts)
    content = content.replace(inline_script, f'<script src="{path_to_root}{LIBRARY}"></script>', 1)
    page.write_text(content.replace("script-src ", "script-src 'self' ", 1), encoding="utf-8")
    return True
