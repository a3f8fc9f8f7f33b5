"""The comparison with plain kubeadm notices a difference, and allows what the manual lists."""

import json

import documented
import pytest
from allowed_differences import ALLOWED, Allowance, list_violations
from cluster_settings import flatten

MANIFEST = "spec: {containers: [{name: etcd, command: [etcd, --a=1, '--peer=ADDRESS']}]}"
COMMAND = "control-plane-1 etcd.yaml spec containers etcd command"


def read_fake_cluster(
    manifest: str = MANIFEST, verbs: tuple[str, ...] = ("get",), address: str = "172.28.1.11"
) -> dict[str, str]:
    metadata = {"name": "reader", "namespace": "kube-system", "uid": address}
    role = {"kind": "Role", "metadata": metadata, "rules": [{"verbs": verbs}]}
    node = {
        "files": {"/etc/kubernetes/manifests/etcd.yaml": manifest.replace("ADDRESS", address)},
        "flags": ["kubelet"],
        "configz": json.dumps({"kubeletconfig": {}}),
    }
    return flatten({"objects": [role], "nodes": {"control-plane-1": node}, "address": address})


def test_the_manual_lists_the_allowed_differences() -> None:
    rows = documented.table(documented.CONTRIBUTING, "difference")
    cells = [[cell.strip() for cell in row.strip("|").split("|")] for row in rows]
    assert [difference for difference, reason in cells if reason] == list(ALLOWED)
    assert all(ALLOWED.values())


def test_another_subnet_is_no_difference() -> None:
    assert not list_violations(read_fake_cluster(), read_fake_cluster(address="172.28.2.11"), [])


@pytest.mark.parametrize(
    ("ours", "path"),
    [
        (read_fake_cluster(MANIFEST.replace("--a=1", "--a=2")), f"{COMMAND} --a"),
        (read_fake_cluster(MANIFEST.replace("--a=1,", "")), f"{COMMAND} --a"),
        (read_fake_cluster(MANIFEST.replace("--a=1", "--a=1, --a=1")), f"{COMMAND} --a'"),
        (read_fake_cluster(verbs=("get", "delete")), "Role/kube-system/reader rules 0 verbs 1"),
    ],
    ids=["changed", "removed", "repeated", "added"],
)
def test_a_planted_difference_is_named(ours: dict[str, str], path: str) -> None:
    (violation,) = list_violations(read_fake_cluster(), ours, [])
    assert violation.startswith(f"not listed: {path}: ")


def test_an_allowance_covers_only_its_value() -> None:
    ours = read_fake_cluster(MANIFEST.replace("--a=1", "--a=2"))
    assert not list_violations(read_fake_cluster(), ours, [Allowance("* --a", "2")])
    assert len(list_violations(read_fake_cluster(), ours, [Allowance("* --a", "3")])) == 2


def test_an_unused_allowance_fails_unless_it_depends_on_the_host() -> None:
    same = read_fake_cluster()
    assert list_violations(same, same, [Allowance("* --a")]) == ["no longer differs: * --a: '*'"]
    assert not list_violations(same, same, [Allowance("* --a", depends_on_host=True)])
