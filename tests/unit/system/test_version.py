"""The version names a commit only if it is kubedrill's own."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from command_lines import record_commands, status_of

import kubedrill
from kubedrill.system import paths, shell, version


@pytest.fixture(autouse=True)
def _as_in_a_new_process() -> Iterator[None]:
    version.describe.cache_clear()
    yield
    version.describe.cache_clear()


@pytest.fixture
def commit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """Make a repository with one commit stand for the checkout, and return that commit."""
    monkeypatch.setattr(paths, "repository", lambda: tmp_path)
    git = ["git", "-C", str(tmp_path), "-c", "user.name=x", "-c", "user.email=x@example.org"]
    (tmp_path / "file").write_text("1")
    for words in (["init", "-q"], ["add", "file"], ["commit", "-q", "-m", "one"]):
        shell.run([*git, *words])
    return shell.run([*git, "rev-parse", "--short", "HEAD"]).stdout.strip()


@pytest.mark.parametrize("line", ["--version", "version", "status --version"])
def test_the_program_prints_it(line: str, commit: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert status_of(line) == 0
    assert capsys.readouterr().out == f"kubedrill {kubedrill.__version__} ({commit})\n"


def test_changes_are_named(commit: str, tmp_path: Path) -> None:
    (tmp_path / "file").write_text("2")
    assert version.describe() == f"{kubedrill.__version__} ({commit} with changes)"


@pytest.mark.usefixtures("commit")
def test_a_copy_in_another_repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "vendor").mkdir()
    monkeypatch.setattr(paths, "repository", lambda: tmp_path / "vendor")
    assert version.describe() == kubedrill.__version__


@pytest.mark.usefixtures("commit")
def test_without_git(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    assert version.describe() == kubedrill.__version__


def test_other_commands_do_not_look_for_the_commit(monkeypatch: pytest.MonkeyPatch) -> None:
    record_commands(monkeypatch)
    monkeypatch.setattr(version, "find_commit", lambda: pytest.fail("git slows each start"))
    assert status_of("status") == status_of("--help") == 0
