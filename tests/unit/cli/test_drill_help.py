"""A drill's help has its own flags, and the general help has those of all drills."""

import re

import pytest
from command_lines import COMMANDS, status_of

Capture = pytest.CaptureFixture[str]


def list_flags(words: str, capsys: Capture) -> set[str]:
    assert status_of(f"scenario {words} --help") == 0
    return set(re.findall(r"^  (?:-\w,|   ) --([\w-]+)", capsys.readouterr().out, re.MULTILINE))


def test_each_flag_is_in_the_help_of_the_drills_that_take_it(capsys: Capture) -> None:
    general = list_flags("", capsys)
    assert list_flags("explore", capsys) == {"minutes", "seed"}
    assert list_flags("endpoint-failover", capsys) == {"endpoint", "fault"}
    assert list_flags("upgrade", capsys) == set()
    own = list_flags("explore endpoint-failover etcd-disaster drain", capsys)
    assert {"runbook", "context"} <= own
    assert general.isdisjoint(own)
    declared = {name.replace("_", "-") for name in COMMANDS["scenario"].help}
    assert general | own == declared - {"drill"} | {"dry"}


def test_an_unknown_drill_gets_a_guess(capsys: Capture) -> None:
    assert status_of("scenario drian --help") == 2
    assert "did you mean 'drain'" in capsys.readouterr().err
