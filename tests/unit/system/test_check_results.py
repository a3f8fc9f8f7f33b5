"""A value that Python takes for true by a slip is an error, and any other keeps its meaning."""

from __future__ import annotations

import pytest

from kubedrill.system import check_results


@pytest.mark.parametrize(
    ("result", "measured"),
    [(("why", False), ""), ([False, False], ""), ({False}, ""), ("False", ""), ("0 of 3 pods", False), (len, "")],
)
def test_a_slip_is_an_error(result: object, measured: object) -> None:
    with pytest.raises(check_results.NoTruthValue):
        check_results.describe(result, measured)


@pytest.mark.parametrize(
    ("result", "holds"), [(["pod"], True), ([], False), ("ready", True), ((False, "why"), False), ((0, 1), True)]
)
def test_other_values_keep_their_meaning(result: object, *, holds: bool) -> None:
    assert check_results.describe(result, "seen")[0] is holds
