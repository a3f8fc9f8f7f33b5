"""No event or drill uses a fault whose needs it has not declared."""

import inspect
from collections.abc import Callable, Iterator
from pathlib import Path
from types import CodeType, ModuleType

import pytest
from example_faults import FAULTS
from faulty_world import World

from kubedrill import api
from kubedrill.apps.rehearsal.play.events import EVENTS
from kubedrill.cluster.host.kernel import FEATURES
from kubedrill.drill.faults import needs
from kubedrill.drill.run import Scenario, discovery
from kubedrill.drill.search import steps
from kubedrill.system import paths

DRILLS = {drill.name: drill for drill in discovery.drills(discovery.built_in_directory())}
EXAMPLES = {type(fault): fault for fault in FAULTS}
# Users never run a negative control.
ONLY_IN_CONTROLS = {"scale": {"Partition"}}
# The code that it shares with zone-failure asks whether a fault is a Partition.
ONLY_COMPARED = {"node-failure": {"Partition"}}


def list_names(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from list_names(constant)


def is_ours(thing: object) -> bool:
    name = thing.__name__ if isinstance(thing, ModuleType) else getattr(thing, "__module__", "")
    return str(name).startswith(("kubedrill.", "drills of ", __name__))


def find_faults(function: Callable[..., object]) -> set[type]:
    """Return the faults that a function names, or any function, class or table that it names."""
    seen: dict[int, object] = {}
    waiting: list[object] = [function]
    while waiting:
        thing = waiting.pop()
        if id(thing) in seen:
            continue
        seen[id(thing)] = thing
        if isinstance(thing, list | tuple | dict):
            waiting += thing.values() if isinstance(thing, dict) else thing
        elif not is_ours(thing):
            continue
        elif inspect.isfunction(thing):
            inner = inspect.unwrap(thing)
            names = set(list_names(inner.__code__))
            named = [inner.__globals__[name] for name in names if name in inner.__globals__]
            for module in filter(is_ours, filter(inspect.ismodule, named[:])):
                named += [vars(module)[name] for name in names if name in vars(module)]
            waiting += named
        elif inspect.isclass(thing) and thing.__module__.startswith("drills of "):
            waiting += vars(thing).values()
        elif isinstance(thing, steps.FaultRecipe):
            waiting.append(thing.fault)
        elif type(thing) in EXAMPLES:
            waiting.append(type(thing))
    return {fault for fault in EXAMPLES if id(fault) in seen}


def list_undeclared(function: Callable[..., object], declared: set[str], world: World) -> set[str]:
    """Return the faults of a function that have no plan within the declared needs."""
    undeclared = set()
    for fault in find_faults(function):
        plans = EXAMPLES[fault].plans(world.cluster, "0badcafe")
        if not any({need for _, need in plan.needs} <= declared for plan in plans):
            undeclared.add(fault.__name__)
    return undeclared


def list_given(drill: Scenario) -> set[str]:
    """Return the needs that a drill declares, or that follow from its cluster."""
    spec = drill.spec("lab")
    given = set(drill.kernel)
    if spec.kind.is_vm:
        given.add(needs.OWN_MACHINE)
    if any(settings.memory for settings in spec.nodes.values()):
        given.add("memory_size")
    return given


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> World:
    return World(tmp_path_factory.mktemp("world"))


@pytest.mark.parametrize("name", EVENTS)
def test_an_event(name: str, world: World) -> None:
    event = EVENTS[name]
    assert list_undeclared(event.play, set(event.kernel), world) == ONLY_COMPARED.get(name, set())
    for need in event.kernel:
        assert list_undeclared(event.play, set(event.kernel) - {need}, world), (
            f"no fault needs {need}"
        )


@pytest.mark.parametrize("name", DRILLS)
def test_a_drill(name: str, world: World) -> None:
    drill = DRILLS[name]
    body = steps.order if drill.searches else drill.body  # a search gets its faults from there
    undeclared = list_undeclared(body, list_given(drill), world)
    assert undeclared == ONLY_IN_CONTROLS.get(name, set())
    for need in set(drill.kernel) - {"nfqueue"}:  # that one is for network policies
        assert list_undeclared(body, list_given(drill) - {need}, world), f"no fault needs {need}"


def test_a_fault_is_found_behind_a_helper_and_a_module(world: World) -> None:
    def play() -> object:
        return [helper() for _ in "ab"]

    assert list_undeclared(play, {"delay"}, world) == {"ServiceDown"}


def helper() -> object:
    return api.ServiceDown, api.SlowService


def test_each_need_is_of_the_kernel_or_of_the_cluster() -> None:
    assert needs.TRIALS.keys() == {*needs.KERNEL_FEATURES_BY_NEED, needs.OWN_MACHINE, "memory_size"}
    manual = Path(paths.repository(), "docs/reference/drill-api.md").read_text()
    for need, features in needs.KERNEL_FEATURES_BY_NEED.items():
        assert set(features) <= set(FEATURES)
        assert f"`{need}`" in manual


@pytest.mark.parametrize("kernel", [["dealy"], "delay", ["own_machine"]])
def test_a_wrong_declaration_fails_at_import(kernel: list[str]) -> None:
    with pytest.raises(ValueError, match="kernel takes a list of these: iptables, "):
        api.scenario(kernel=kernel)
