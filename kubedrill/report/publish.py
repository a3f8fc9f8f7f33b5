"""Make the pages of runs smaller for a web server: a shared script moves to one file."""

from __future__ import annotations

from pathlib import Path

from kubedrill.report.page import library

LIBRARY = "plotly.min.js"


def share(runs: Path) -> int:
    """Move the library that draws timelines from all pages below a directory into one file.

    The content security policy of these pages then also allows scripts from their own server. A
    second call does no harm.
    """
    text = library()
    held = f"<script>{text}</script>"
    (runs / LIBRARY).write_text(text, encoding="utf-8")
    smaller = 0
    for page in sorted(runs.rglob("*.html")):
        content = page.read_text(encoding="utf-8")
        if held not in content:
            continue
        up = "../" * len(page.parent.relative_to(runs).parts)
        content = content.replace(held, f'<script src="{up}{LIBRARY}"></script>', 1)
        page.write_text(content.replace("script-src ", "script-src 'self' ", 1), encoding="utf-8")
        smaller += 1
    return smaller
