"""Processes of Python that kubedrill starts, and where they import from."""

from pathlib import Path

import pytest

from kubedrill.system import paths, python, shell

pytestmark = pytest.mark.thorough


@pytest.mark.parametrize("module", ["kubedrill", "pytest"])
def test_nothing_is_imported_from_the_working_directory(tmp_path: Path, module: str) -> None:
    for name in (module, "dataclasses"):
        (tmp_path / f"{name}.py").write_text("raise SystemExit('a script of the user')\n")
    result = shell.run(python.build_command(module, "--version"), cwd=tmp_path)
    assert result.output.startswith(module)


def test_another_kubedrill_on_the_path_is_not_taken(tmp_path: Path) -> None:
    (tmp_path / "kubedrill.py").write_text("raise SystemExit('another release')\n")
    command = python.build_command("kubedrill", "--version")
    result = shell.run(command, env={"PYTHONPATH": str(tmp_path)}, cwd=tmp_path.parent)
    assert result.output.startswith("kubedrill")


def test_only_one_module_starts_python() -> None:
    files = (paths.repository() / "kubedrill").rglob("*.py")
    starters = [file for file in files if "sys.executable" in file.read_text()]
    assert starters == [Path(python.__file__)]
