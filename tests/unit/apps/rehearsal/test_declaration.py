"""A wrong declaration of an event fails at import."""

import pytest

from kubedrill.apps.rehearsal.play.events import event
from kubedrill.drill.judge.services.events import EventCategory
from kubedrill.drill.results.disruption import Disruption

VALID = {
    "name": "a",
    "nature": EventCategory.CRASH,
    "disruption": Disruption.OTHER,
}


def yields_nothing(*_: object) -> None:
    """Break nothing."""


@pytest.mark.parametrize(
    ("wrong", "words"),
    [
        ({"name": "Two words"}, "lowercase"),
        ({"nature": "typo"}, "EventCategory"),
        ({"disruption": "typo"}, "Disruption"),
        ({}, "yield an EventPart"),
    ],
)
def test_a_wrong_event_is_refused(wrong: dict, words: str) -> None:
    with pytest.raises(ValueError, match=words):
        event(**VALID | wrong)(yields_nothing)
