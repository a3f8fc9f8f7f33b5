"""A write that fails changes nothing, and says why."""

import contextlib
import errno
import resource
import shlex
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from kubedrill.apps.checkup.fixes import component, patch_file
from kubedrill.cluster.operate.health import logs
from kubedrill.cluster.twin.saved import twin_directory
from kubedrill.system import paths, python, shell, system_errors
from kubedrill.system.errors import KubedrillError
from kubedrill.system.masking.masks import SECRETS

TEXTS = {"small.yaml": "a", "large.yaml": "b" * 2**21}


@contextlib.contextmanager
def limiting_file_size() -> Iterator[None]:
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (2**20, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)


@pytest.mark.parametrize("write", [component.write, twin_directory.write])
@pytest.mark.parametrize("exists", [False, True])
def test_a_directory_gets_all_files_or_none(
    write: Callable[[Path, dict[str, str]], None], exists: bool, tmp_path: Path
) -> None:
    directory = tmp_path / "parent" / "out"
    (directory if exists else directory.parent).mkdir(parents=True)
    with pytest.raises(KubedrillError), limiting_file_size():
        write(directory, TEXTS)
    assert list(directory.parent.rglob("*")) == ([directory] if exists else [])
    write(directory, TEXTS)
    assert {file.name: file.read_text() for file in directory.iterdir()} == TEXTS


def test_a_patch_keeps_the_old_file_and_its_link(tmp_path: Path) -> None:
    link = tmp_path / "link.yaml"
    link.symlink_to("fixes.yaml")
    link.write_text("old")
    with pytest.raises(KubedrillError), limiting_file_size():
        patch_file.write(link, TEXTS["large.yaml"])
    assert link.read_text() == "old"
    patch_file.write(link, "new")
    assert link.is_symlink()
    assert (link.read_text(), link.stat().st_mode & 0o777) == ("new", 0o600)


def test_a_replaced_file_keeps_its_mode(tmp_path: Path) -> None:
    file = tmp_path / "file"
    file.touch()
    file.chmod(0o640)
    paths.write_atomically(file, "new")
    assert file.stat().st_mode & 0o777 == 0o640


def test_a_full_disk_is_named_with_the_way_to_remove_runs() -> None:
    error = system_errors.explain_error(OSError(errno.ENOSPC, "No space", "/proc/a/b"))
    assert "mounted at /proc" in str(error)
    assert "prune --runs-older-than" in str(error)


@pytest.mark.thorough
def test_output_to_a_full_disk_is_an_error() -> None:
    command = shlex.join(python.build_command("kubedrill", "prune", "--dry", "--runs-older-than=9"))
    result = shell.run(["sh", "-c", f"{command} >/dev/full"], check=False)
    assert result.status == 1
    assert "No space left on device: '/dev/full'" in result.stderr


def test_a_log_is_masked_across_its_pieces(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(logs, "_PIECE_BYTES", 7)
    monkeypatch.setattr(logs, "_OVERLAP_BYTES", 60)
    SECRETS.add(["Zq7rT2\nxK9mW4\nvB3nP8"])
    text = "a line\nZq7rT2\nxK9mW4\nvB3nP8\n" * 20
    file = tmp_path / "logs" / "pod.log"
    paths.write_atomically(file, text)
    logs.mask_files(file.parent)
    assert file.read_text() == SECRETS.in_text(text) != text
