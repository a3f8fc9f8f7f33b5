"""Do the same to several clusters."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from kubedrill.errors import KubedrillError


def for_each(
    names: Sequence[str], act: Callable[[str], object], what: str, todo: Callable[[str], str]
) -> None:
    """Do something to each cluster, and continue if it fails for one.

    Args:
        what: the first line of the error.
        todo: returns what to try next for a cluster whose error does not say it.
    """
    failures: list[str] = []
    hints: list[str] = []
    for name in names:
        try:
            act(name)
        except KubedrillError as error:
            failures.append(f"{name}: {'; '.join([error.what, *error.evidence])}")
            hints += error.todo or [todo(name)]
        except OSError as error:  # such as a file that belongs to another user
            failures.append(f"{name}: {error}")
            hints.append(todo(name))
    if failures:
        unique_hints = list(dict.fromkeys(hints))
        raise KubedrillError(what, evidence=failures, todo=unique_hints)
