"""`--dry-run` means `--dry`, wherever it stands."""

import pytest
from command_lines import Ran, record_commands, status_of
from invoke.program import Program

from kubedrill.cli import default_cluster
from kubedrill.system import paths


@pytest.fixture
def ran(monkeypatch: pytest.MonkeyPatch) -> Ran:
    monkeypatch.setattr(default_cluster, "list_existing", lambda: ["lab"])
    return record_commands(monkeypatch)


@pytest.fixture
def is_dry(ran: Ran, monkeypatch: pytest.MonkeyPatch) -> list[bool]:
    """For each line that parses, whether it is a dry run. No command is called."""
    settings: list[bool] = []
    monkeypatch.setattr(Program, "execute", lambda self: settings.append(self.config.run.dry))
    return settings


@pytest.mark.parametrize(
    "line",
    [
        "--dry-run down",
        "--write-pyc --dry-run --echo down",
        "--dry-run --dry-run down --dry-run",
        "down --name shop --dry-run",
        "stop down --dry-run",
        "down prune --dry-run",
        "create cluster --dry-run",
        "test --host --dry-run",
        "exec worker-1 --dry-run ls",
        "exec worker-1 'ls -l' --dry-run",
    ],
)
def test_it_may_stand_anywhere(line: str, is_dry: list[bool]) -> None:
    assert (status_of(line), is_dry) == (0, [True])


def test_invoke_takes_it_before_the_command(is_dry: list[bool]) -> None:
    Program().run(["invoke", "--search-root", str(paths.repository()), "--dry-run", "down"])
    assert is_dry == [True]


@pytest.mark.parametrize(
    "line",
    [
        "down --name --dry-run",
        "--hide --dry-run down",
        "down -- --dry-run",
        "restore --dry-run",
        "down --dry-run=client",
    ],
)
def test_it_is_never_taken_for_a_value(line: str, is_dry: list[bool]) -> None:
    assert (status_of(line), is_dry) == (2, [])


@pytest.mark.parametrize(
    ("line", "flag", "value"),
    [
        ("exec worker-1 kubeadm init --dry-run", "command", "kubeadm init --dry-run"),
        ("exec worker-1 -- --dry-run", "command", "--dry-run"),
        ("scenario maintenance --arguments=--dry-run", "arguments", "--dry-run"),
        ("scenario maintenance --arguments --dry-run", "arguments", "--dry-run"),
    ],
)
def test_words_for_another_program_stay_text(line: str, flag: str, value: str, ran: Ran) -> None:
    assert status_of(line) == 0
    ((_, flags),) = ran
    assert flags[flag] == value


def test_prune_still_gets_its_flag(ran: Ran) -> None:
    assert status_of("prune --dry-run") == 0
    assert ran[0][1]["dry_run"]
