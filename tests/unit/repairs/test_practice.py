"""Questions to a cluster, and what is kept about a learner's lab, on nodes that live in memory."""

from __future__ import annotations

import re

import faulty_world
import pytest
from fake_node import Call, FakeNode
from faulty_world import NO, World

from kubedrill.clusters import fault_journals
from kubedrill.errors import KubedrillError
from kubedrill.faults import Cordon, inject
from kubedrill.repairs import catalogue, pages, practice
from kubedrill.repairs.catalogue import Question
from kubedrill.repairs.practice import Practice, Unnamed
from kubedrill.repairs.questions import ask
from kubedrill.results.run import Gap
from kubedrill.shell import Result

world = faulty_world.world  # fixture
SAYS = {"en": "it works", "zh": "它能工作"}
REPAIR = catalogue.find("no-room")


def told(world: World, question: Question) -> tuple[bool, str]:
    return ask(world.cluster, "lab", question, within=0.1)


class TestAsk:
    def test_a_command(self, world: World) -> None:
        question = Question(says=SAYS, run="kubectl get node {worker-1}")
        assert told(world, question)[0]
        assert "control-plane-1: sh -c kubectl get node lab-worker-1" in world.lines()
        world.before = lambda _node, _call: Result(1, "", "the scheduler is missing")
        assert told(world, question) == (False, "not within 0.1 s"), "the cause is not told"

    def test_a_command_on_a_node(self, world: World) -> None:
        assert told(world, Question(says=SAYS, run="true", at="worker-2"))[0]
        assert world.lines() == ["worker-2: sh -c true"]

    def test_a_success_that_does_not_last(self, world: World) -> None:
        world.before = lambda _node, _call: NO if len(world.lines()) > 2 else None
        good, seen = told(world, Question(says=SAYS, run="true", stays=30))
        assert (good, seen) == (False, "it did not last for 30 s")

    def test_new_pods(self, world: World) -> None:
        done = ["lab-worker-1=Succeeded\nlab-worker-2=Pending\n"]

        def answer(_node: FakeNode, call: Call) -> Result | None:
            return Result(0, done[0], "") if " get pods" in call.line else None

        world.before = answer
        question = Question(says=SAYS, pods=["worker-1", "worker-2"])
        assert told(world, question) == (False, "not on lab-worker-2 within 0.1 s")
        done[0] = "lab-worker-1=Succeeded\nlab-worker-2=Succeeded\n"
        assert told(world, question)[0]
        assert " delete pods " in world.lines()[-1]


def test_the_cause_stays_unnamed(world: World) -> None:
    with inject(Unnamed(Cordon("worker-1"), "no-room"), world.cluster, world.journal):
        pass
    ((entry,), _) = world.journal.read()
    assert entry.fault == "the lab no-room"
    assert not re.search("cordon", f"{entry.fault} {entry.means}")


def test_what_is_kept(tmp_path: object) -> None:
    assert practice.current("lab") is None
    practice.note("lab", Practice("no-room", 100.0, hints=1))
    assert practice.current("lab") == Practice("no-room", 100.0, hints=1)
    with pytest.raises(KubedrillError, match="a lab is open in lab"):
        fault_journals.require_no_lab("lab")
    practice.record(Practice("no-room", 100.0, solved=160.0))
    practice.record(Practice("no-room", 100.0, solved=190.0))
    assert practice.solved() == {"no-room": 60.0}
    practice.close("lab")
    assert practice.current("lab") is None
    fault_journals.require_no_lab("lab")


def test_what_the_repair_cost() -> None:
    gap = Gap(1.0, 1.2, 1.4, 5.4, 4.0, bad=20)
    assert list(pages.end(REPAIR, 460, 1, [gap], "en"))[:2] == [
        "solved after 7 min 40 s; hints used: 1",
        "the shop was down for 4.2 s meanwhile (at most 4.4 s)",
    ]
    assert "no customer of the shop noticed anything" in list(pages.end(REPAIR, 60, 0, [], "en"))
    assert list(pages.end(REPAIR, 60, 0, None, "en")) == [
        "solved after 1 min 0 s; hints used: 0",
        "to undo the lab: invoke course --undo",
    ]


def test_commands_name_another_cluster_than_the_usual_one() -> None:
    told = "Repair it: invoke shell NODE. Then: invoke course --check"
    assert pages.for_cluster(told, "lab") == told
    named = "Repair it: invoke shell NODE --name ha. Then: invoke course --check --name ha"
    assert pages.for_cluster(told, "ha") == named


def test_hints_come_one_after_another() -> None:
    shown = [pages.hint(REPAIR, number, "lab", "en") for number in (1, 2, 3)]
    assert shown[0].startswith("hint 1 of 2: ")
    assert "--solution" in shown[2]
