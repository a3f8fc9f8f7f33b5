"""Quantities as Kubernetes writes them."""

from __future__ import annotations

import pytest

from kubedrill.config.quantities import parse_quantity
from kubedrill.providers.kubernetes.objects import allocatable


@pytest.mark.parametrize(("power", "letter"), list(enumerate("kMGTPE", start=1)))
def test_large_suffixes_are_decimal_or_binary(power: int, letter: str) -> None:
    assert parse_quantity(f"3{letter}") == 3 * 1000**power
    assert parse_quantity(f"3{letter.upper()}i") == 3 * 1024**power


@pytest.mark.parametrize(
    ("quantity", "number"),
    [
        ("500m", 0.5),
        ("250u", 0.00025),
        ("7n", 7e-9),
        ("129e6", 129_000_000),
        ("1E3", 1000),
        ("5e-1", 0.5),
        ("+.5Ki", 512),
        ("-2.", -2),
        (" 500m", 0.5),
        ("2 ", 2),
        (2, 2),
        (0.1, 0.1),
    ],
)
def test_small_suffixes_exponents_and_plain_numbers(quantity: object, number: float) -> None:
    assert parse_quantity(quantity) == pytest.approx(number)


@pytest.mark.parametrize("text", ["", "Gi", "1GB", "1e3Mi", "1mi", "inf", "$MEMORY"])
def test_what_the_api_refuses_counts_as_nothing(text: str) -> None:
    assert parse_quantity(text) == 0


@pytest.mark.parametrize(("memory", "size"), [("1Pi", 2**50), ("1T", 1e12), ("1e9", 1e9)])
def test_a_host_node_may_have_any_allocatable_memory(memory: str, size: float) -> None:
    node = {"status": {"allocatable": {"cpu": "1500m", "memory": memory}}}
    assert allocatable(node) == (1.5, size / 2**30)
