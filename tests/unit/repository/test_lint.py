"""The code's own rules: types, lint, format, order of imports, shell scripts."""

import re
import sys
from collections import Counter
from pathlib import Path

import pytest

from kubedrill.system import paths, shell

ROOT = paths.repository()
PYTHON = ["kubedrill", "tests", "tasks.py", "setup.py"]


@pytest.mark.parametrize(
    "command",
    [
        pytest.param(["mypy"], id="types"),
        pytest.param(["ruff", "check", *PYTHON], id="lint"),
        pytest.param(["ruff", "format", "--check", *PYTHON], id="format"),
    ],
)
def test_python_keeps_the_rules(command: list[str]) -> None:
    result = shell.run([sys.executable, "-m", *command], cwd=ROOT, check=False)
    assert result.status == 0, result.output


def test_imports_point_downwards() -> None:
    result = shell.run([str(Path(sys.executable).with_name("lint-imports"))], cwd=ROOT, check=False)
    assert result.status == 0, result.output


@pytest.mark.parametrize(
    "only",
    [
        "subprocess",
        "time.sleep",
        "tenacity",
        "docker",
        "kubernetes",
        "vagrant",
        "concurrent.futures",
    ],
)
def test_the_lint_rule_catches_the_wrong_place(only: str) -> None:
    """A rule that never fires would keep nothing."""
    module, _, name = only.rpartition(".")
    code = (
        f"from {module} import {name}\n\n{name}(1)\n"
        if module
        else f"import {name}\n\nprint({name})\n"
    )
    arguments = [
        "--config",
        str(ROOT / "pyproject.toml"),
        "--stdin-filename",
        str(ROOT / "kubedrill" / "spec.py"),
        "-",
    ]
    result = shell.run(
        [sys.executable, "-m", "ruff", "check", *arguments], stdin=code, check=False, cwd=ROOT
    )
    assert "TID251" in result.output


def test_the_lint_rule_catches_a_flag_that_a_task_ignores() -> None:
    code = "def stop(_: object, force: bool = False) -> None:\n    raise SystemExit\n"
    file = "kubedrill/cli/tasks/new.py"
    command = [sys.executable, "-m", "ruff", "check", "--stdin-filename", file]
    assert "ARG001" in shell.run(command, stdin=code, check=False, cwd=ROOT).output


def test_shell_scripts_parse() -> None:
    images = ROOT / "images"
    programs = [
        *(images / "files/usr/local/sbin").iterdir(),
        *(images / "box/usr/local/sbin").iterdir(),
    ]
    kind = [
        images / "kind" / script for script in ("import.sh", "kubedrill-help", "balancer/envoy")
    ]
    scripts = [*images.glob("*.sh"), *programs, *kind]
    assert len(scripts) >= 11
    for script in scripts:
        shell.run(["sh", "-n", str(script)])


def test_no_two_classes_share_a_name() -> None:
    files = [*(ROOT / "kubedrill").rglob("*.py"), *(ROOT / "scenarios").glob("*.py")]
    names = [
        name
        for file in files
        for name in re.findall(r"^class ([A-Z]\w*)", file.read_text(), re.MULTILINE)
    ]
    assert [name for name, count in Counter(names).items() if count > 1] == []


def test_shipped_drills_import_from_the_api_alone() -> None:
    """Users copy them."""
    past = [
        f"{path.name}: {line.strip()}"
        for path in (ROOT / "scenarios").glob("*.py")
        for line in path.read_text().splitlines()
        if re.match(r"\s*(from|import) kubedrill(?!\.api import)", line)
    ]
    assert past == []


def test_no_package_has_more_than_twenty_modules() -> None:
    """Divide a larger package by subject. Only a list of like things may be longer."""
    lists_of_like_things = {ROOT / "kubedrill/cli/commands"}
    modules = [file for file in (ROOT / "kubedrill").rglob("*.py") if file.name != "__init__.py"]
    sizes = Counter(module.parent for module in modules)
    large_packages = {package for package, size in sizes.items() if size > 20}
    assert large_packages - lists_of_like_things == set()


def test_only_the_drill_package_uses_the_inside_of_a_lab() -> None:
    sources = [*(ROOT / "kubedrill").rglob("*.py"), *(ROOT / "scenarios").rglob("*.py")]
    outside = [source for source in sources if not source.is_relative_to(ROOT / "kubedrill/drill")]
    assert [source for source in outside if "lab.internal" in source.read_text()] == []


def test_no_source_expands_a_home_directory_with_pathlib() -> None:
    """`Path.expanduser` raises RuntimeError for '~unknown'. Use `paths.expand_home`."""
    sources = (ROOT / "kubedrill").rglob("*.py")
    assert [source for source in sources if ".expanduser()" in source.read_text()] == []
