"""The extensions of a request change a drill in their order, for its run and its prediction."""

from dataclasses import replace

import pytest

from kubedrill.cli.drill_runs.request import DrillRequest
from kubedrill.drill.run import Scenario, extension
from kubedrill.drill.run.fitting import new_cluster
from kubedrill.drill.run.twins import shape
from kubedrill.drill.run.user_services.watching import Watching
from kubedrill.system.errors import KubedrillError

DRILL = Scenario("a", "", "", print, {"controlPlanes": 3, "workers": 1}, endpoint=True)


def test_a_prediction_refuses_what_an_extension_does_not_support() -> None:
    extensions = DrillRequest(endpoint="kubeadm").extensions
    assert new_cluster.predict(DRILL, extensions, None, []).control_planes == 3
    with pytest.raises(KubedrillError, match="hollow nodes need"):
        new_cluster.predict(DRILL, extensions, None, ["hollow=3"])


@pytest.mark.parametrize("endpoint", ["", "kubeadm"])
def test_only_an_endpoint_accepts_that_a_twin_has_another_load_balancer(endpoint: str) -> None:
    options = extension.RunOptions(Watching(accepted=("mine",)))
    options = extension.adapt_run(options, DrillRequest(endpoint=endpoint).extensions)
    requested = shape.list_requested([], has_endpoint=bool(endpoint))
    assert options.watching.accepted == ("mine", *requested)


def test_an_endpoint_takes_no_worker_from_a_drill_that_could_do_without() -> None:
    drill = replace(DRILL, pod_nodes=1, any_role=True)
    extensions = DrillRequest(endpoint="kubeadm").extensions
    assert new_cluster.predict(drill, extensions, None, []).workers == 1
    assert new_cluster.predict(drill, extensions, None, ["workers=0"]).workers == 0
