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
    left: list[str] = []
    hints: dict[str, None] = {}
    for name in names:
        try:
            act(name)
        except KubedrillError as error:
            left.append(f"{name}: {'; '.join([error.what, *error.evidence])}")
            hints.update(dict.fromkeys(error.todo or [todo(name)]))
        except OSError as error:  # such as a file that belongs to another user
            left.append(f"{name}: {error}")
            hints[todo(name)] = None
    if left:
        raise KubedrillError(what, evidence=left, todo=[*hints])
