"""Printed commands leave out --name where it changes nothing, unless they delete data."""

from __future__ import annotations

import pytest

from kubedrill.terminal import program_name


@pytest.mark.parametrize(
    ("variable", "hint", "printed"),
    [
        ("cka", "invoke course --check", "invoke course --check"),
        ("cka", "invoke course --undo --name cka", "invoke course --undo"),
        ("cka", "(run: invoke start --name cka)", "(run: invoke start)"),
        ("cka", "invoke start --name cka-2", "invoke start --name cka-2"),
        ("cka", "invoke start --name lab", "invoke start --name lab"),
        ("cka", "invoke down", "invoke down --name cka"),
        (
            "cka",
            "invoke start, or invoke restore a --name cka",
            "invoke start, or invoke restore a --name cka",
        ),
        ("cka", "invoke heal --name cka", "invoke heal --name cka"),
        ("cka", "invoke up --name cka --config a.yaml", "invoke up --name cka --config a.yaml"),
        ("", "invoke up --name lab", "invoke up"),
    ],
)
def test_a_hint(monkeypatch: pytest.MonkeyPatch, variable: str, hint: str, printed: str) -> None:
    monkeypatch.setenv(program_name.CLUSTER_VARIABLE, variable)
    monkeypatch.delenv(program_name.VARIABLE, raising=False)
    monkeypatch.setattr(program_name, "_cluster", variable)
    assert program_name.adapt_hints(hint) == printed
