"""Paths that users write."""

from pathlib import Path

from kubedrill.system import paths


def test_only_the_home_of_a_known_user_is_expanded() -> None:
    assert paths.expand_home("~/twin") == Path.home() / "twin"
    assert paths.expand_home("~no-such-user/twin") == Path("~no-such-user/twin")
