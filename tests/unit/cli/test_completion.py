"""Tab completes names and values, also in real shells."""

import os
import re
import shlex
import sys
import threading
from pathlib import Path
from types import SimpleNamespace

import host_packages
import pytest
from command_lines import COMMANDS

from kubedrill.apps.rehearsal.play.events import EVENTS
from kubedrill.cli import default_cluster
from kubedrill.cli.completion import candidates, values
from kubedrill.cluster.nodes import base
from kubedrill.cluster.operate import cluster
from kubedrill.learn.course import catalogue
from kubedrill.system import paths, shell

USERS_DRILL = """
open("imported", "w").close()

@api.scenario(workers=3)
def warehouse_fire(lab): ...

def warehouse_helper(): ...
"""


@pytest.fixture(autouse=True)
def _users_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Work in a directory with a user's drills and a manifest, on a machine without Docker."""
    (tmp_path / "scenarios").mkdir()
    (tmp_path / "scenarios" / "warehouse.py").write_text(USERS_DRILL)
    (tmp_path / "scenarios" / "unfinished.py").write_text("def (")
    (tmp_path / "shop.yaml").touch()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none")


class FakeProvider:
    def clusters(self) -> list[str]:
        return ["lab", "shop", "$(date)", "two words"]

    def nodes(self, name: str) -> list[SimpleNamespace]:
        return [SimpleNamespace(name=f"{name}-worker-{len(name)}")]

    def saved(self, name: str) -> list[SimpleNamespace]:
        return [SimpleNamespace(name=f"before-{name}")]


@pytest.fixture
def with_clusters(monkeypatch: pytest.MonkeyPatch) -> None:
    platform = SimpleNamespace(provider=FakeProvider())
    monkeypatch.setattr(cluster, "local_platform", lambda _: platform)
    monkeypatch.setattr(base, "CheckpointStore", FakeProvider)


def complete(line: str) -> str:
    return " ".join(candidates.respond_to_script(f"kubedrill {line}", COMMANDS).split())


@pytest.mark.parametrize(
    ("line", "output"),
    [
        ("sc", "words scenario"),
        ("setup up", "words up upgrade"),
        ("scenario drain --keep ha", "words ha-failover"),
        ("scenario 'ware", "words warehouse-fire"),
        ("scenario upgrade --fr", "words --fresh --from-checkpoint"),
        ("scenario --endpoint kubes", "files kubespray"),
        ("scenario --fault api", "words api-hang api-stop"),
        ("course --break no-r", "words no-room"),
        ("rehearse --event zone", "words zone-failure"),
        ("rehearse -f ", "files"),
        ("up --provider ", "words docker kubernetes vagrant"),
        ("up --provider=v", "words --provider=vagrant"),
        ("up --workers ", "words"),
        ("up --source c", "words conda-forge"),
        ("upgrade 1.37", "words 1.37"),
        ("checkup -o ", "words json markdown sarif text"),
        ("checkup --fail-on n", "words never note"),
        ("components --component et", "words etcd"),
        ("down --name ", "words lab shop"),
        ("stop s", "words shop"),
        ("shell ", "words worker-3"),
        ("exec --name shop ", "words worker-4"),
        ("exec worker-1 ls --", "words"),
        ("restore --name=shop ", "words before-shop"),
        ("checkpoint --remove ", "words before-lab"),
        ("checkpoint ", "words"),
        ("dashboard --no", "words --no-open"),
    ],
)
@pytest.mark.usefixtures("with_clusters")
def test_candidates(line: str, output: str) -> None:
    assert complete(line) == output
    assert not Path("imported").exists()


def test_all_events_and_labs_are_offered() -> None:
    assert set(EVENTS) <= set(complete("rehearse --event ").split())
    assert {lab.name for lab in catalogue.load_labs()} <= set(complete("course ").split())


@pytest.mark.thorough
@pytest.mark.parametrize("line", ["down --name ", "shell ", "restore "])
def test_without_docker_it_is_silent(line: str) -> None:
    argv = [sys.executable, "-m", "kubedrill", "--complete-line", f"kubedrill {line}"]
    result = shell.run(argv, timeout=60)
    assert (result.stdout, result.stderr) == ("words\n", "")


def test_it_does_not_wait_for_a_docker_that_hangs(monkeypatch: pytest.MonkeyPatch) -> None:
    responds = threading.Event()
    monkeypatch.setattr(default_cluster, "list_existing", lambda: responds.wait(30) and ["late"])
    monkeypatch.setattr(values, "_SOURCE_TIMEOUT_SECONDS", 0.01)
    assert complete("down --name ") == "words"
    responds.set()


def press_tab(shell_name: str, program: str, lines: list[str]) -> list[str]:
    """Type each line and Tab in a shell, after the manual's line for it. Return the last words."""
    host_packages.require(*host_packages.FOR_COMPLETION)
    home = Path.cwd()
    (home / "bin").mkdir()
    launcher = home / "bin" / program
    launcher.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -m {program} "$@"\n')
    launcher.chmod(0o755)
    (home / "tasks.py").write_text("from kubedrill.cli.tasks import *\n")
    env = {"PATH": f"{home}/bin:{os.environ['PATH']}", "HOME": str(home), "TERM": "xterm"}
    manual = (paths.repository() / "docs/reference/commands.md").read_text()
    (setup,) = re.findall(rf"^    (.*--print-completion-script {shell_name}.*?) +#", manual, re.M)
    setup = setup.replace("kubedrill", program)
    if (shell_name, program) == ("zsh", "invoke"):
        setup = f"autoload -Uz compinit; compinit; {setup}"
    if shell_name == "fish":
        requests = [f"complete --do-complete '{program} {line}'" for line in lines]
        script = "\n".join([setup, *requests])
        result = shell.run(["fish", "--no-config", "-c", script], env=env, timeout=120)
        assert result.stderr == ""
        return [line.partition("\t")[0] for line in result.stdout.splitlines()]
    # Ctrl-A moves to the beginning of the line, which then records its words and runs nothing.
    keys = [f"{program} {line}\t\x01echo >>typed " for line in lines]
    interactive = {"bash": "bash --norc -o emacs -i", "zsh": "zsh -f -o emacs -i"}[shell_name]
    on_terminal = ["script", "--quiet", "--command", interactive, "/dev/null"]
    shell.run(on_terminal, stdin="\n".join([setup, *keys, "exit\n"]), env=env, timeout=120)
    return [line.split()[-1] for line in (home / "typed").read_text().splitlines()]


@pytest.mark.thorough
@pytest.mark.parametrize("program", ["kubedrill", "invoke"])
@pytest.mark.parametrize("shell_name", ["bash", "zsh", "fish"])
def test_in_a_real_shell(shell_name: str, program: str) -> None:
    expected = {
        "scen": "scenario",
        "scenario ware": "warehouse-fire",
        "course --break no-r": "no-room",
        "up --provider v": "vagrant",
        "bench --peer ": "kind",
    }
    if program == "kubedrill" or shell_name != "fish":
        expected["rehearse --filename sho"] = "shop.yaml"
    if program == "kubedrill":
        expected["up --provider=v"] = "--provider=vagrant"
        expected["up --config=sho"] = "--config=shop.yaml"
    assert press_tab(shell_name, program, list(expected)) == list(expected.values())
