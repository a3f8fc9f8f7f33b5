"""The drill that a search writes plays what the search has played."""

import contextlib
import random
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from search_world import draw_roles

from kubedrill import api
from kubedrill.cluster.loading.spec_loader import load
from kubedrill.drill.run import discovery
from kubedrill.drill.search import found_drill, steps
from kubedrill.drill.search.roles import Victim
from kubedrill.drill.search.rounds import SearchRound

SPEC = load(None, {"controlPlanes": 3, "workers": 0})


class NotingLab:
    """Stands for both `Lab` and `ComebackCheck`, and notes what it is told to do."""

    briefly, until_takeover, until_eviction = 5, 22, 35
    monitor = SimpleNamespace(recorder=SimpleNamespace(shorten_node_name=str))
    quietly = contextlib.nullcontext

    def __init__(self) -> None:
        self.acts: list[object] = []
        self.hold = self.set_limit = self.acts.append

    def say(self, text: str) -> None: ...

    def require(self) -> None: ...

    @contextlib.contextmanager
    def step(self, *names: str, **_: object) -> Iterator[list[Victim]]:
        self.acts.append(names)
        yield [
            Victim(f"node-{n}", ("other",), "shop", f"pod-{n}", "main") for n in range(len(names))
        ]
        self.acts.append("wait for everything")

    @contextlib.contextmanager
    def fault(self, fault: object, **_: object) -> Iterator[None]:
        self.acts.append(fault)
        yield
        self.acts.append(("undo", fault))


def test_it_does_the_same_for_every_step(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    order = steps.order(draw_roles(random.Random(0)), 0)
    searching: Any = NotingLab()
    SearchRound(order).play(searching, searching)

    hostile = 'x"""\nraise SystemExit\r\\'
    file = found_drill.save(
        tmp_path, 7, lambda name: found_drill.render(name, order, SPEC, hostile, hostile)
    )
    monkeypatch.setattr(api, "ComebackCheck", lambda lab: lab)
    (drill,) = discovery.import_drills(file)
    replaying: Any = NotingLab()
    drill.body(replaying)
    assert replaying.acts == searching.acts
    assert (drill.name, drill.needs["controlPlanes"], drill.needs["workers"]) == ("found-7", 3, 0)
    imports = [line for line in file.read_text().splitlines() if " import " in line]
    assert [line.split()[1] for line in imports] == ["kubedrill.api"]
    code = [line for line in file.read_text().splitlines() if line not in imports]
    assert [line for line in code if len(line) > 100] == []


def test_a_later_round_keeps_the_limit_of_the_first() -> None:
    check: Any = NotingLab()
    SearchRound([], limit=76).play(check, check)
    assert check.acts == [76]


def test_no_file_is_overwritten(tmp_path: Path) -> None:
    (tmp_path / "found_7.py").write_text("mine")
    (tmp_path / "found_7_2.py").symlink_to(tmp_path / "missing")
    assert found_drill.save(tmp_path, 7, str).read_text() == "found_7_3"
    assert (tmp_path / "found_7.py").read_text() == "mine"
