"""The values of `--interrupt`, the cuts of a playbook, and what its second run forgets."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from kubedrill.production.runbook import files
from kubedrill.production.runbook.cuts import cut, pending, steps, validation
from kubedrill.production.runbook.cuts.cut import Cut, EachCut
from kubedrill.production.runbook.cuts.settings_files import SettingsFile
from kubedrill.production.runbook.cuts.steps import RunbookStep, StepState
from kubedrill.production.runbook.evidence import NodeHistory
from kubedrill.production.runbook.offline_ansible import LoadedPlay, LoadedTask
from kubedrill.production.runbook.runbook import Runbook
from kubedrill.system.errors import InvalidSpec

CUT_AT = 50
CONFIG = "/var/lib/kubelet/config.yaml"


def step(task: str, state: StepState, node: str = "worker-1", **fields: Any) -> RunbookStep:
    return RunbookStep(task, fields.pop("place", task), (node,), state, **fields)


@pytest.mark.parametrize(
    ("text", "meaning"),
    [
        ("Drain  it", Cut("Drain it")),
        ("Drain@worker-1", Cut("Drain", "worker-1")),
        ("Restart#2@control-plane-1", Cut("Restart", "control-plane-1", 2)),
        ("Step #2", Cut("Step #2")),
        ("Mail ops@example.org", Cut("Mail ops@example.org")),
        ("each", EachCut()),
        ("each:2/4", EachCut(2, 4)),
    ],
)
def test_values_are_read(text: str, meaning: Cut | EachCut) -> None:
    assert cut.parse(text) == meaning


@pytest.mark.parametrize("task", ["Drain", "each", "each/0", "a#2", "a #2", "a@worker-1", "#", "ü"])
@pytest.mark.parametrize("node", ["", "worker-2"])
@pytest.mark.parametrize("number", [1, 3])
def test_the_command_that_repeats_a_cut_means_that_cut(task: str, node: str, number: int) -> None:
    original = Cut(task, node, number)
    assert cut.parse(str(original)) == original


@pytest.mark.parametrize("text", [" ", "each/4", "each:2", "each:0/4", "each:5/4", "each:1/51"])
def test_wrong_values_are_refused(text: str) -> None:
    with pytest.raises(InvalidSpec, match="--interrupt"):
        cut.parse(text)


def test_each_cut_is_in_one_part_even_if_the_parts_have_learned_other_cuts() -> None:
    cuts = [f"task {number}" for number in range(20)]
    first, *others = cut.divide("each/3")
    played = first.select(["a task that seldom changes", *cuts])
    for part in others:
        played += part.select(cuts)
    assert sorted(name for name in played if name in cuts) == sorted(cuts)


def test_a_playbook_is_cut_after_each_change_on_the_first_node_of_each_role() -> None:
    log = []
    for node in ("control-plane-1", "worker-1", "worker-2"):
        log += [
            step("Look", "changed", node, command="kubectl get nodes | grep Ready"),
            step("Cordon", "ok", node, command=f"/opt/kubectl cordon {node}"),
            step("Copy", "ok", node, place="a:1"),
            step("Copy", "changed" if node == "worker-2" else "skipped", node, place="a:2"),
        ]
    assert [str(found) for found in steps.list_cuts(log, is_playbook=True)] == [
        "Cordon@control-plane-1",
        "Cordon@worker-1",
        "Copy#2@worker-2",
    ]


@pytest.mark.parametrize(
    "name", ["Drain", "nodes : Drain", "Wait for worker-1 [slow]", "Restart", "Two lines"]
)
def test_a_task_is_found_by_the_name_that_ansible_prints(name: str) -> None:
    names = ["nodes : Drain", "Wait for {{ inventory_hostname }} [slow]", "Two\nlines"]
    tasks = [LoadedTask(task, "command", {}) for task in names]
    plays = [LoadedPlay("Patch", "all", True, [], [], tasks, ("Restart",))]
    validation.require_task(Cut(name), "site.yml", plays)
    with pytest.raises(InvalidSpec, match=r"site.yml has no task 'Drian'.*Drain"):
        validation.require_task(Cut("Drian"), "site.yml", plays)


@pytest.mark.parametrize("name", ["meta", "Zzz"])
def test_an_unknown_task_gets_the_names_that_can_be_cut(name: str) -> None:
    tasks = [LoadedTask("meta", "meta", {}), LoadedTask("Look, and drain", "command", {})]
    plays = [LoadedPlay("Patch", "all", True, [], [], tasks)]
    with pytest.raises(InvalidSpec) as caught:
        validation.require_task(Cut(name), "site.yml", plays)
    assert caught.value.evidence == ("it has: Look, and drain",)


@pytest.mark.parametrize("text", ["s.sh:1", "s.sh:3", "s.sh:9", "t.sh:2", "Drain", "s.sh:2#2"])
def test_a_script_is_cut_only_at_a_command(tmp_path: Path, text: str) -> None:
    (tmp_path / "s.sh").write_text("# Patch.\nreboot\n\n")
    collected = files.collect(Runbook(tmp_path / "s.sh"))
    validation.require_line(Cut("s.sh:2"), collected)
    refused = cut.parse(text)
    assert isinstance(refused, Cut)
    with pytest.raises(InvalidSpec, match="--interrupt"):
        validation.require_line(refused, collected)


def list_forgotten(
    first: list[RunbookStep], second: list[RunbookStep], **history: Any
) -> list[str]:
    runs = pending.TwoRuns(
        first, second, CUT_AT, {"worker-1": NodeHistory(**history)}, ({}, {}, {})
    )
    return [flaw.problem for flaw in pending.list_forgotten(runs)]


CHANGE = step("Set", "changed", notifies=("Restart kubelet",), registers=("config",))
NO_CHANGE = step("Set", "ok", registers=("config",))
HANDLER = step("Restart kubelet", "changed", handles=("Restart kubelet",))


def test_a_handler_that_was_due_at_the_cut_is_missed() -> None:
    assert list_forgotten([CHANGE], [NO_CHANGE], started={"kubelet": 10}) == [
        '"Restart kubelet" never ran on worker-1: '
        '"Set" notified that handler before the cut, and did not in the second run'
    ]


def test_a_handler_is_not_missed_if_its_work_was_done() -> None:
    assert not list_forgotten([CHANGE, HANDLER], [NO_CHANGE])
    assert not list_forgotten([CHANGE], [NO_CHANGE, HANDLER])
    assert not list_forgotten([CHANGE], [NO_CHANGE], reboots=[(60, 70)])
    assert not list_forgotten([CHANGE], [NO_CHANGE], started={"kubelet": 60})


@pytest.mark.parametrize(
    ("conditions", "module", "is_missed"),
    [
        (["config.changed"], "service", True),
        (["other is changed or config is changed"], "reboot", True),
        (["config.changed"], "debug", False),
        (["other.changed"], "service", False),
        (["config.changed and is_master"], "service", False),
        (["config.changed", "is_master"], "service", False),
    ],
)
def test_a_restart_that_depends_on_an_earlier_change_is_missed(
    conditions: list[str], module: str, is_missed: bool
) -> None:
    restart = step("Restart chrony", "skipped", module=module, conditions=tuple(conditions))
    problems = list_forgotten([replace(CHANGE, notifies=())], [NO_CHANGE, restart])
    assert [problem.partition(":")[0] for problem in problems] == (
        ['"Restart chrony" never ran on worker-1'] if is_missed else []
    )


@pytest.mark.parametrize(
    ("first_start", "second_start", "is_missed"),
    [(0, 80, True), (60, 80, False), (0, 0, False)],  # the last restarts no kubelet at all
)
def test_a_program_that_is_older_than_its_settings_is_missed(
    first_start: float, second_start: float, is_missed: bool
) -> None:
    old = {CONFIG: SettingsFile("kubelet", "old", -100)}
    early = {CONFIG: SettingsFile("kubelet", "new", 40)}
    late = {CONFIG: SettingsFile("kubelet", "new", 70)}
    settings = (
        {"worker-1": old, "worker-2": old},
        {"worker-1": early, "worker-2": old},
        {"worker-1": early, "worker-2": late},
    )
    histories = {
        "worker-1": NodeHistory(started={"kubelet": first_start}, running={"kubelet"}),
        "worker-2": NodeHistory(started={"kubelet": second_start}, running={"kubelet"}),
    }
    flaws = pending.list_forgotten(pending.TwoRuns([], [], CUT_AT, histories, settings))
    expected = f"kubelet on worker-1 was never restarted, though {CONFIG} changed before the cut"
    assert [flaw.problem for flaw in flaws] == ([expected] if is_missed else [])


def test_only_skips_that_the_cut_has_caused_are_named() -> None:
    first = [step("Only on masters", "skipped", command="rm x"), step("Cordon", "changed")]
    second = [
        step("Only on masters", "skipped", command="rm x"),
        step("Cordon", "skipped"),
        step("Tell", "skipped"),
        step("Uncordon", "skipped", command="kubectl uncordon {{ node }}"),
    ]
    assert pending.list_skipped(first, second, "worker-1") == ["Cordon", "Uncordon"]
