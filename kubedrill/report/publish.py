"""Shrink the HTML reports in a directory for publishing on a web server.

Each report of a run embeds Plotly's script, about 5 MB, so that it works as a single file. On a
server, all reports can share one copy.
"""

from __future__ import annotations

from pathlib import Path

from kubedrill.report.page import library

LIBRARY = "plotly.min.js"


def share(runs: Path) -> int:
    """Move Plotly's script out of all pages below the directory `runs`, into one file there.

    The content security policy of those pages is extended to allow scripts from their own server.
    The function is idempotent.

    Returns:
        The number of pages that were changed.
    """
    source = library()
    inline_script = f"<script>{source}</script>"
    (runs / LIBRARY).write_text(source, encoding="utf-8")
    changed_pages = 0
    for page in sorted(runs.rglob("*.html")):
        content = page.read_text(encoding="utf-8")
        if inline_script not in content:
            continue
        path_to_root = "../" * len(page.parent.relative_to(runs).parts)
        content = content.replace(
            inline_script, f'<script src="{path_to_root}{LIBRARY}"></script>', 1
        )
        page.write_text(content.replace("script-src ", "script-src 'self' ", 1), encoding="utf-8")
        changed_pages += 1
    return changed_pages
