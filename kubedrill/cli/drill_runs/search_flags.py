"""The flags of `scenario` for the drill `explore`: `--seed` and `--minutes`."""

import re
from dataclasses import dataclass

from kubedrill.system.errors import InvalidSpec

DEFAULT_MINUTES = 30
_MAX_MINUTES = 24 * 60


@dataclass(frozen=True)
class SearchFlags:
    """The values of the flags. Without a seed, each search draws one."""

    seed: int | None = None
    minutes: float = DEFAULT_MINUTES
    is_given: bool = False


def parse(seed: str | None, minutes: str | None) -> SearchFlags:
    if seed is not None and not re.fullmatch(r"[0-9]{1,18}", seed):
        raise InvalidSpec(f"--seed takes a whole number from 0 on, such as 7, and not '{seed}'")
    is_number = minutes is None or re.fullmatch(r"[0-9]+(\.[0-9]+)?", minutes)
    if not is_number or not 0 < float(minutes or DEFAULT_MINUTES) <= _MAX_MINUTES:
        raise InvalidSpec(
            f"--minutes takes a number without a unit, above 0 and up to {_MAX_MINUTES}, "
            f"and not '{minutes}'"
        )
    return SearchFlags(
        None if seed is None else int(seed),
        float(minutes or DEFAULT_MINUTES),
        is_given=(seed, minutes) != (None, None),
    )
