"""The old names of modules, classes and parameters lead to the current ones."""

from __future__ import annotations

import importlib
import re
import types
from dataclasses import dataclass, replace
from importlib.machinery import PathFinder
from pathlib import Path

import promises
import pytest

import kubedrill
from kubedrill import api, faults
from kubedrill._compat.modules import MOVED
from kubedrill._compat.names import RENAMED
from kubedrill.faults.model import OnNodes, list_plans
from kubedrill.probes.sampler import RunPace, Sampler
from kubedrill.results import run


def _lacking(module: str, names: list[str]) -> list[str]:
    """What of a released module is missing."""
    try:
        found = importlib.import_module(module)
    except ImportError as error:
        return [f"{module}: {error}"]
    return [f"{module}.{name}" for name in names if not hasattr(found, name)]


def test_no_module_has_an_old_name() -> None:
    """It would hide the table's entry from nobody but its reader: the table wins."""
    assert [old for old in MOVED if _has_a_file(old)] == []


def _has_a_file(module: str) -> bool:
    path = list(kubedrill.__path__)
    for part in module.split(".")[1:]:
        spec = PathFinder.find_spec(part, path)
        # A folder without modules, which an old checkout may still have.
        if spec is None or spec.loader is None:
            return False
        path = list(spec.submodule_search_locations or [])
    return True


def test_an_old_name_is_the_same_module() -> None:
    for old, new in MOVED.items():
        if len(new) == 1:
            assert importlib.import_module(old) is importlib.import_module(new[0])


def test_older_drills_get_the_faults_of_the_api() -> None:
    for promise in promises.read_promises("module")["kubedrill.faults"]:
        name = re.split(r"\W", promise)[0]
        assert getattr(faults, name) is getattr(api, name), name
    assert not hasattr(faults, "KillNothing")


def test_a_wrong_name_is_an_import_error() -> None:
    with pytest.raises(ModuleNotFoundError, match=r"kubedrill\.nothing"):
        importlib.import_module("kubedrill.nothing")


def test_a_renamed_field_keeps_its_released_name() -> None:
    fault = api.RenewCertificates("worker-1", "", entrance="lb")
    assert (fault.load_balancer, fault.entrance) == ("lb", "lb")
    assert replace(fault, entrance="other") == api.RenewCertificates("worker-1", "", "other")


def test_a_fault_may_override_plans_under_its_released_name() -> None:
    @dataclass(frozen=True)
    class Twice(api.KillNode):
        def ways(self, cluster: api.ClusterView, mark: str) -> tuple[api.Plan, ...]:
            return 2 * super().ways(cluster, mark)

    cluster = types.SimpleNamespace(node=lambda name: types.SimpleNamespace(name=name))
    once = list_plans(api.KillNode("worker-1"), cluster, "")
    assert len(once) == 1
    assert list_plans(api.NotUndone(Twice("worker-1")), cluster, "") == 2 * (
        replace(once[0], left_out=True),
    )


def test_renamed_classes_and_functions_keep_their_old_names() -> None:
    for module, names in RENAMED.items():
        assert _lacking(module, list(names)) == []
    assert (api.Engine, api.Map, api.cluster.lab) == (
        api.Docker,
        api.ClusterView,
        api.cluster.local_platform,
    )


def test_renamed_parameters_and_attributes_keep_their_old_names(tmp_path: Path) -> None:
    platform = api.cluster.Platform(engine="Docker", provider=None, missing=frozenset())
    assert (platform.engine, platform.docker) == ("Docker", "Docker")
    assert run.samples_file(tmp_path, lane="api-read") == run.samples_file(
        tmp_path, probe="api-read"
    )


def test_a_sampler_takes_the_probe_of_an_older_program() -> None:
    lane = run.Lane("mine", "my probe", 0.1, "read", "new")
    sampler = Sampler(types.SimpleNamespace(lane=lane), RunPace(lambda: 0.0))
    assert sampler.lane is sampler.probe_info is lane


def test_a_star_import_of_an_old_module_has_the_old_names() -> None:
    names: dict[str, object] = {}
    exec("from kubedrill.providers.docker.engine import *", names)
    assert names["Engine"] is api.Docker


def test_a_fault_with_its_own_plans_has_them_under_the_released_name() -> None:
    @dataclass(frozen=True)
    class Nothing(OnNodes):
        def plans(self, cluster: api.ClusterView, mark: str) -> tuple[api.Plan, ...]:
            return ()

    assert Nothing(("worker-1",)).ways(None, "") == ()
