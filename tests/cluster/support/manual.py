"""The manual's commands, and how a test follows them on its cluster."""

import os
import re
import sys
from pathlib import Path

from documented import DOCS

from kubedrill.system import paths, shell

APPLICATION = (DOCS / "guides/local-clusters.md").read_text()


def commands(title: str) -> list[str]:
    """The commands of a chapter about your own application,
    in their order and without their output.
    """
    without_files = re.sub(r"```.*?```", "", APPLICATION, flags=re.DOTALL)
    chapters = re.split(r"^#+ ", without_files, flags=re.MULTILINE)
    (chapter,) = [one for one in chapters if one.startswith(f"{title}\n")]
    prompted = re.findall(r"^    \$ (.+)", chapter, flags=re.MULTILINE)
    return prompted or re.findall(r"^    (.+)", chapter, flags=re.MULTILINE)


def followed(cluster: str, command: str, folder: Path) -> str:
    """What a command prints, run on a cluster of this name in a folder."""
    line = re.sub(r"^invoke ", f"invoke --search-root {paths.repository()} ", command)
    programs = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    return shell.run(
        ["bash", "-ec", line],
        cwd=folder,
        env={"PATH": programs, "KUBEDRILL_NAME": cluster},
        timeout=400,
    ).output
