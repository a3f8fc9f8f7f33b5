"""Printed commands leave out --name where it changes nothing, unless they delete data."""

from __future__ import annotations

import pytest

from kubedrill.terminal import program_name


@pytest.mark.parametrize(
    ("variable", "hint", "printed"),
    [
        ("cka", "kubedrill course --check", "kubedrill course --check"),
        ("cka", "kubedrill course --undo --name cka", "kubedrill course --undo"),
        ("cka", "(run: kubedrill start --name cka)", "(run: kubedrill start)"),
        ("cka", "kubedrill start --name cka-2", "kubedrill start --name cka-2"),
        ("cka", "kubedrill start --name lab", "kubedrill start --name lab"),
        ("cka", "kubedrill down", "kubedrill down --name cka"),
        (
            "cka",
            "kubedrill start, or kubedrill restore a --name cka",
            "kubedrill start, or kubedrill restore a --name cka",
        ),
        ("cka", "kubedrill heal --name cka", "kubedrill heal --name cka"),
        (
            "cka",
            "kubedrill up --name cka --config a.yaml",
            "kubedrill up --name cka --config a.yaml",
        ),
        ("", "kubedrill up --name lab", "kubedrill up"),
    ],
)
def test_a_hint(monkeypatch: pytest.MonkeyPatch, variable: str, hint: str, printed: str) -> None:
    monkeypatch.setenv(program_name.CLUSTER_VARIABLE, variable)
    monkeypatch.delenv(program_name.VARIABLE, raising=False)
    monkeypatch.setattr(program_name, "_cluster", variable)
    assert program_name.adapt_hints(hint) == printed
