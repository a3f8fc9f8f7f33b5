"""The commands of the README and of the first drill print what these pages show."""

import os
import re
import sys
from pathlib import Path

import pytest
import transcripts
from verdicts import demand

from kubedrill.cluster.operate import down
from kubedrill.cluster.operate.cluster import Platform
from kubedrill.drill.results import run_files
from kubedrill.drill.results.outcomes import EXIT_STATUS
from kubedrill.drill.run import runner
from kubedrill.system import paths, shell
from kubedrill.system.terminal.console import Console

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
ROOT = paths.repository()
# Seconds for one command. The longest takes about two minutes on an idle machine.
PATIENCE = 900
EXPORT = "export KUBEDRILL_NAME="
DRILLS = ("kubedrill scenario", "invoke scenario")


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A new user's directory, in which `invoke` works as in a clone."""
    (tmp_path / "tasks.py").symlink_to(ROOT / "tasks.py")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / ".local" / "state"))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / ".kube" / "config"))
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    monkeypatch.setenv("LC_ALL", "C.UTF-8")
    monkeypatch.setenv("BROWSER", "true")
    monkeypatch.delenv("FORCE_COLOR", raising=False)
    return tmp_path


@pytest.mark.parametrize(
    "page", ["README.md", "docs/start/first-drill.md"], ids=["readme", "quick-start"]
)
def test_a_page(page: str, home: Path, place: Platform, console: Console) -> None:
    steps = transcripts.steps((ROOT / page).read_text())
    # The user may have clusters with the page's names, and the test ends by deleting them.
    names = {shown: f"{shown}{os.getpid()}" for shown in ("demo", "ha", "lab")}
    default = names["lab"]
    try:
        for step in steps:
            command = re.sub(
                r"\b(demo|ha|lab)(?![\w-])", lambda found: names[found[0]], step.command
            )
            if command.startswith(EXPORT):
                default = command.removeprefix(EXPORT)
            output = _follow(command, default, home, _status(step))
            for shown, name in names.items():
                output = output.replace(name, shown)
            real = f"$ {step.command}\n{output}"
            console.line(real)
            if not transcripts.agrees(step.shown, output):
                difference = [f"{page} shows:", *step.shown, "", "but the output is:", real]
                pytest.fail("\n".join(difference), pytrace=False)
        assert names["demo"] not in place.provider.clusters()
    finally:
        for name in names.values():
            down.down(place.provider, name, console)


def _status(step: transcripts.Step) -> int:
    """Return 1 for a failed drill and for a checkup, which has findings; else 0."""
    fails = any(line.startswith("FAILED") for line in step.shown)
    return int(fails or step.command.startswith("kubedrill checkup"))


def _follow(command: str, cluster: str, home: Path, status: int) -> str:
    """Run a command, and return both its streams in the order in which a terminal shows them."""
    result = shell.run(
        ["bash", "-o", "pipefail", "-c", command],
        env={"KUBEDRILL_NAME": cluster},
        cwd=home,
        check=False,
        timeout=PATIENCE,
        log=home / "output.txt",
    )
    if command.startswith(DRILLS) and result.status == EXIT_STATUS["inconclusive"]:
        newest = max(runner.runs().glob("*/report.json"))
        # This skips the test if the machine was too busy.
        demand(run_files.load(newest.parent), "passed")
    assert result.status == status, f"$ {command}\n{result.output}"
    return result.output.replace(str(home), "~")
