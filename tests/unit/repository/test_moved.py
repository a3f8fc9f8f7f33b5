"""The old names of modules, classes and parameters lead to the current ones."""

from __future__ import annotations

import importlib
import re
import sys
import types
from dataclasses import dataclass, replace
from importlib.machinery import PathFinder, SourceFileLoader
from pathlib import Path
from unittest.mock import patch

import promises
import pytest

import kubedrill
from kubedrill import api, faults
from kubedrill._compat.modules import MOVED
from kubedrill.faults.model import OnNodes, list_plans
from kubedrill.probes.sampler import RunPace, Sampler
from kubedrill.results import run
from kubedrill.system import paths

# Later drills get classes and functions from `kubedrill.api`, and no more whole modules.
MODULES_OF_THE_API = """
    addon_manager addon_manifests build bystanders certificate_faults checkpoints checks cluster
    config_faults dns_placement dockerd etcd etcd_faults inspect kubeadm_config lifecycle load
    loadbalancer logs metallb metrics_server network oci perform pod_faults push recovery registry
    retry scaling selfhosting_manifests static_manifest status targets upgrades usage user_data
    versions whole_cluster workload
"""


def test_python_itself_loads_every_current_module() -> None:
    for file in (paths.repository() / "kubedrill").rglob("*.py"):
        source = file.parent if file.name == "__init__.py" else file.with_suffix("")
        name = ".".join(source.relative_to(paths.repository()).parts)
        claims = [finder.find_spec(name, [str(source.parent)]) for finder in _list_our_finders()]
        assert not any(claims), name
    for name, module in list(sys.modules.items()):
        if name.startswith("kubedrill.") and name not in MOVED:
            # pytest loads its plugins, so that it can explain their failed assertions.
            loader_class = type(module.__spec__.loader)
            assert loader_class is SourceFileLoader or "pytest" in loader_class.__module__, name


def _list_our_finders() -> list[object]:
    return [finder for finder in sys.meta_path if promises.is_ours(finder)]


def test_an_old_module_leaves_its_successors_as_they_are() -> None:
    for old_name, new_names in MOVED.items():
        successors = [importlib.import_module(name) for name in new_names]
        before = [dict(vars(successor)) for successor in successors]
        spec = _list_our_finders()[0].find_spec(old_name)
        with patch.dict(sys.modules):
            spec.loader.exec_module(types.ModuleType(old_name))
        assert [vars(successor) for successor in successors] == before, old_name


def test_only_released_modules_have_an_old_name() -> None:
    assert MOVED.keys() - promises.read_promises("module").keys() == set()


def test_the_api_gets_no_further_internal_module() -> None:
    modules = [name for name in api.__all__ if isinstance(getattr(api, name), types.ModuleType)]
    assert sorted(modules) == MODULES_OF_THE_API.split()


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
