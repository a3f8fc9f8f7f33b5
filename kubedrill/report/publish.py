"""Make the pages of runs smaller for a web server: a shared script moves to one file."""

from __future__ import annotations

from pathlib import Path

from kubedrill.report.page import library

LIBRARY = "plotly.min.js"


def share(runs: Path) -> int:
    """Move the library that draws timelines from all pages below a directory into one file.

    The content security policy of these pages then also allows scripts from their own server. A
    second call does no harm.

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
