"""`up`, `scenario` and `rehearse` describe a new cluster with the same flags."""

from collections.abc import Callable
from typing import Any

import pytest
from command_lines import record_commands, status_of

from kubedrill.apps.rehearsal.plan import cluster_needs, rehearsal_plan, settings
from kubedrill.cli import drill_outlines
from kubedrill.cli.commands import scenario, up
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.loading import cluster_flags
from kubedrill.cluster.loading.spec_loader import load
from kubedrill.drill.run.fitting import new_cluster
from kubedrill.system import paths
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.terminal.command_line import CommandLine

Flags = dict[str, Any]
Predict = Callable[[str], ClusterSpec]


def predict_up(flags: Flags) -> ClusterSpec:
    given = up.collect_settings(None, flags, host_context=None, host_image=None)
    return load(None, up.convert_flags(given))


def predict_scenario(flags: Flags) -> ClusterSpec:
    request = scenario.build_request(flags, CommandLine())
    (hello,) = [drill for drill in drill_outlines.read_built_in() if drill.name == "hello"]
    return new_cluster.predict(hello, request.extensions, request.config, request.settings)


def predict_rehearse(flags: Flags) -> ClusterSpec:
    given = {name: flags[name] for name in cluster_flags.FLAGS}
    manifests = [str(paths.repository() / "examples" / "weak.yaml")]
    loaded = settings.load("", {"filename": manifests, **given})
    return cluster_needs.predict(rehearsal_plan.read(loaded, drills=()))


PREDICTORS = {"up": predict_up, "scenario": predict_scenario, "rehearse": predict_rehearse}


@pytest.fixture(params=PREDICTORS)
def predict(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Predict:
    """Return a function that gives the cluster of a command with these flags."""
    calls = record_commands(monkeypatch)

    def predict_with(words: str) -> ClusterSpec:
        assert status_of(f"{request.param} {words}") == 0
        return PREDICTORS[request.param](calls[-1][1])

    return predict_with


def test_each_flag_reaches_the_cluster(predict: Predict) -> None:
    spec = predict(
        "--control-planes 3 --workers 4 --kubernetes 1.35.1 --etcd external --zones 2 --hollow 5 "
        "--load-balancer --setting proxyMode=nftables --setting extraArgs.scheduler.v=4"
    )
    assert (spec.control_planes, spec.workers, spec.zones, spec.hollow) == (3, 4, 2, 5)
    assert (spec.kubernetes, spec.etcd, spec.load_balancer) == ("1.35.1", "external", True)
    assert (spec.proxy_mode, spec.extra_args["scheduler"]["v"]) == ("nftables", "4")
    assert predict("--ip-family dual").ip_family == "dual"


def test_a_flag_and_a_setting_cannot_contradict_each_other(predict: Predict) -> None:
    with pytest.raises(InvalidSpec, match="controlPlanes is given twice"):
        predict("--control-planes 3 --setting control-planes=5")


def test_a_rehearsal_points_to_its_flag_for_a_twin() -> None:
    with pytest.raises(InvalidSpec, match="is a directory") as refused:
        settings.load(str(paths.repository() / "examples"), {})
    assert "--twin" in refused.value.todo[0]


@pytest.mark.parametrize("given", [{"workers": "31"}, {"setting": ["workers=31"]}])
def test_a_rehearsal_limits_its_workers_however_they_are_given(given: Flags) -> None:
    with pytest.raises(InvalidSpec, match="from 0 to 30"):
        settings.load("", {"filename": ["k8s"], **given})
