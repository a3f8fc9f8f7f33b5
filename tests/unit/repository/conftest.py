"""These tests check the repository and its tools, so a plain `invoke test` leaves them out."""

import pytest


def pytest_itemcollected(item: pytest.Item) -> None:
    item.add_marker(pytest.mark.thorough)
