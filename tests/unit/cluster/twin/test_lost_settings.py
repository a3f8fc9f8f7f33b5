"""Edits reach a node's files, and the drill `upgrade` notices when one is gone."""

import json
from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest
import yaml
from source_cluster import SourceCluster

from kubedrill.cluster.config.edits import Edit
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.kube.components.static_manifest import Manifest
from kubedrill.cluster.twin.components import comparison, computed, static_pods
from kubedrill.cluster.twin.running import edited_files
from kubedrill.drill.judge import verdict as run_verdict
from kubedrill.drill.judge.verdict import Ending
from kubedrill.drill.report.summary import compose
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.results.run import Requirement, Run
from kubedrill.production.runbook.checks.settings_check import SettingsCheck

SCHEDULER = "kube-scheduler"
NODE = "lab-control-plane-1"


def edit(type: str, name: str, value: Any, **more: Any) -> Edit:
    component = "kubelet" if type == "field" else SCHEDULER
    return Edit.model_validate(
        {"component": component, "type": type, "name": name, "value": value, **more}
    )


@pytest.mark.parametrize(
    "change",
    [
        edit("flag", "bind-address", "0.0.0.0"),
        edit("flag", "vmodule", ["a=1", "b=2: #x"]),
        edit("flag", "leader-elect", None),
        edit("resource", "limits.memory", "1Gi"),
        edit("resource", "requests.cpu", None),
        edit("volume", "/mine", {"hostPath": "/srv/mine", "readOnly": True}),
    ],
)
def test_an_edited_manifest_is_read_as_that_edit(source: SourceCluster, change: Edit) -> None:
    manifest = Manifest(SCHEDULER, json.dumps(source.pod("a", SCHEDULER)))
    pod = yaml.safe_load(edited_files.edit_manifest(manifest, [change]))
    live = static_pods.read_pod(SCHEDULER, pod)
    own_values = computed.compute(SCHEDULER, {}, {SCHEDULER: pod})
    assert comparison.list_edits(SCHEDULER, live, {}, own_values) == [change]


def test_a_field_of_the_kubelet_leaves_its_neighbors_alone() -> None:
    changes = [edit("field", "logging.verbosity", 2), edit("field", "maxPods", None)]
    text = edited_files.edit_kubelet("maxPods: 5\nlogging: {format: json}", changes)
    assert yaml.safe_load(text) == {"logging": {"format": "json", "verbosity": 2}}


def test_only_declared_edits_become_patches() -> None:
    assert edited_files.as_patches([edit("flag", "v", "2"), edit("field", "maxPods", 5)]) == {}
    patches = edited_files.as_patches([edit("field", "maxPods", 5, survives=True)])
    assert patches == {edited_files.KUBELET_PATCH: "maxPods: 5\n"}


@pytest.fixture
def lab(source: SourceCluster) -> Mock:
    """A drill on the first control plane of the source, which has two hand edits."""
    for pod in source.pods[:4]:
        pod["spec"]["nodeName"] = NODE
    source.add_node(NODE, maxPods=50)
    source.add_flag([NODE], SCHEDULER, "--v=4")
    lab = Mock(api=source, record=Mock(omissions=[]))
    lab.cluster.spec = ClusterSpec(workers=0)
    lab.read.side_effect = lambda read, within: read()
    return lab


def judged(lab: Mock) -> Requirement:
    return lab.record.add_requirement.call_args.args[0]


def test_a_lost_setting_fails_by_name(source: SourceCluster, lab: Mock) -> None:
    check = SettingsCheck(lab)
    source.kubelets[NODE]["maxPods"] = 110
    source.container(NODE, SCHEDULER)["command"].pop()
    check.require_kept()
    verdict = run_verdict.judge(Ending(), [judged(lab)], [])
    run = Run(
        "upgrade", "", verdict.verdict, verdict.reason, "", 60, {}, "", "", ended=Ending().error
    )
    run = replace(run, requirements=(judged(lab),), by_requirements=bool(verdict.deciding))
    summary = compose.summarize(run, RunContext())
    assert summary.sentence == (
        "the upgrade lost 2 settings: kube-scheduler --v=4 on control-plane-1; "
        "kubelet maxPods=50 on control-plane-1"
    )
    assert "kubelet-config" in summary.next_steps[0].advice


def test_a_pod_that_is_gone_keeps_nothing(source: SourceCluster, lab: Mock) -> None:
    check = SettingsCheck(lab)
    source.pods.remove(source.pod(NODE, SCHEDULER))
    check.require_kept()
    assert not judged(lab).ok


def test_new_defaults_and_new_settings_are_no_loss(source: SourceCluster, lab: Mock) -> None:
    check = SettingsCheck(lab)
    source.kubelets[NODE]["kubeAPIQPS"] = 70
    source.container(NODE, "etcd")["command"].remove(
        "--experimental-watch-progress-notify-interval=5s"
    )
    source.container(NODE, SCHEDULER)["command"].insert(1, "--v=2")  # a patch appends its own value
    check.require_kept()
    assert judged(lab).ok
    lab.note.assert_not_called()
