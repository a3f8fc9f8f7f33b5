"""The program `kubedrill`: the tasks of tasks.py under its own name."""

import re
import sys
import tomllib
from collections.abc import Callable

import pytest
from command_lines import COMMANDS

from kubedrill.cli import main
from kubedrill.system import paths, shell, version
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal.console import Console, fail

Capture = pytest.CaptureFixture[str]
Output = Callable[..., str]


@pytest.fixture
def run(capsys: Capture) -> Output:
    """Run the program in this process, and return its output."""

    def read_output(*words: str) -> str:
        with pytest.raises(SystemExit) as ended:
            main.program().run(["kubedrill", *words])
        assert ended.value.code == 0
        return capsys.readouterr().out

    return read_output


def test_it_has_the_tasks_of_invoke(run: Output) -> None:
    listed = shell.run(
        [sys.executable, "-m", "invoke", "--list"], cwd=paths.repository(), timeout=60
    ).stdout
    names = [
        line.split()[0] for line in listed.splitlines() if line.startswith("  ") and line[2] != " "
    ]
    assert len(names) > 15
    mine = [
        line.split()[0]
        for line in run("--list").splitlines()
        if line.startswith("  ") and line[2] != " "
    ]
    assert mine == names
    assert sorted(COMMANDS) == sorted(names)


def test_its_version_is_written_once() -> None:
    printed = shell.run([sys.executable, "-m", "kubedrill", "--version"], timeout=60).stdout
    assert printed.strip() == f"kubedrill {version.describe()}"
    project = tomllib.loads((paths.repository() / "pyproject.toml").read_text())
    assert "version" not in project["project"]
    assert project["tool"]["setuptools"]["dynamic"]["version"] == {"attr": "kubedrill.__version__"}


@pytest.mark.parametrize(
    "words",
    [
        ["load"],
        ["exec", "worker-1"],
        ["exec", "worker-1", "crictl ps"],
        ["remove-node", "--name", "other"],
    ],
    ids=" ".join,
)
def test_whoever_asks_a_task_for_help_gets_help(
    words: list[str], monkeypatch: pytest.MonkeyPatch, capsys: Capture
) -> None:
    """Also one that cannot do without a word: `load --help` looked for an image of that name."""
    monkeypatch.setattr(sys, "argv", ["kubedrill", *words, "--help"])
    with pytest.raises(SystemExit) as ended:
        main.program().run(sys.argv)
    assert ended.value.code == 0
    assert capsys.readouterr().out.startswith(f"Usage: kubedrill {words[0]} ")


def test_a_word_that_must_be_there_is_asked_for(
    monkeypatch: pytest.MonkeyPatch, capsys: Capture
) -> None:
    monkeypatch.setattr(sys, "argv", ["kubedrill", "exec", "worker-1"])
    with pytest.raises(SystemExit) as ended:
        main.program().run(sys.argv)
    assert ended.value.code == 2
    assert "exec needs COMMAND" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("typed", "some"),
    [("kubedrill", {"scenario", "up"}), ("kubedrill up --", {"--control-planes", "--config"})],
)
def test_words_that_a_shell_completes(run: Output, typed: str, some: set[str]) -> None:
    assert some <= set(run("--complete", "--", typed).split())


@pytest.mark.parametrize("kind", ["bash", "zsh", "fish"])
def test_the_completion_script_is_of_this_program(run: Output, kind: str) -> None:
    script = run("--print-completion-script", kind)
    assert re.search(r"kubedrill (\S+ )?--complete", script)
    assert not re.search(r"\b(invoke|inv) (\S+ )?--complete", script)
    if kind == "bash":
        shell.run(["bash", "-n"], stdin=script)


def test_the_help_of_a_task_and_of_its_flags_names_this_program(run: Output) -> None:
    assert "kubedrill scenario ha-failover" in run("scenario", "--help")
    assert "kubedrill checkpoint --list" in " ".join(run("--help", "restore").split())


@pytest.mark.parametrize("text", ["invoke stop", "kubedrill stop --name lab", "kubedrill down"])
def test_the_console_prints_a_users_text_as_it_is(text: str, capsys: Capture) -> None:
    console = Console()
    console.say(f"<{text}>")
    console.line(f"<{text}>")
    console.table(("", ""), [("a", f"<{text}>")])
    fail(KubedrillError("no", evidence=[f"<{text}>"]))
    printed = capsys.readouterr()
    assert (printed.out + printed.err).count(f"<{text}>") == 4


def test_ctrl_c_during_the_imports_gives_no_traceback(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt() -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(main, "program", interrupt)
    monkeypatch.setattr(sys, "argv", ["kubedrill", "checkup"])
    with pytest.raises(SystemExit, match="130"):
        main.main()
