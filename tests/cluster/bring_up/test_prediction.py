"""`drain --like` predicts a drain that a PodDisruptionBudget blocks, and only reads the source."""

import json
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml
from verdicts import demand

from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.results.run_files import load
from kubedrill.drill.run import workload
from kubedrill.system import paths, shell
from kubedrill.system.shell import Result

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
FILE = paths.repository() / "tests" / "data" / "twin" / "audited" / "cluster.yaml"
SPEC = spec_loader.load(FILE, {}).as_settings()
# The permissions that docs/reference/your-files.md names, but for the optional ones.
ROLES = (
    "clusterrole reader --verb=list --resource=nodes,daemonsets,"
    "deployments,statefulsets,services,pods,poddisruptionbudgets",
    "clusterrolebinding reader --clusterrole=reader --serviceaccount=default:reader",
    "role reader --namespace=kube-system --verb=get --resource=configmaps",
    "rolebinding reader --namespace=kube-system --role=reader --serviceaccount=default:reader",
)


def kubectl(lab: Cluster, words: str, *, stdin: str | None = None, check: bool = True) -> Result:
    return lab.node("control-plane-1").run(["kubectl", *words.split()], stdin=stdin, check=check)


def run_shop(lab: Cluster) -> None:
    """Run a checkout whose PodDisruptionBudget allows no eviction, and a cart with one pod."""
    objects = [
        workload.deployment("checkout", 2, spread=False),
        workload.service("checkout"),
        workload.budget("checkout", at_least=2),
        workload.deployment("cart", 1),
        workload.service("cart"),
    ]
    for item in objects:
        item["metadata"]["namespace"] = "shop"
    kubectl(lab, "create namespace shop")
    kubectl(lab, "apply --filename=-", stdin=yaml.safe_dump_all(objects))
    kubectl(lab, "wait -n shop pdb/checkout --for=jsonpath={.status.currentHealthy}=2 --timeout=2m")


def write_readers_kubeconfig(lab: Cluster, file: Path) -> None:
    """Write the context `production`, whose user is the only one in the audit log."""
    for words in ("serviceaccount reader", *ROLES):
        kubectl(lab, f"create {words}")
    config = yaml.safe_load(lab.admin_conf())
    config["users"][0]["user"] = {"token": kubectl(lab, "create token reader").stdout.strip()}
    config["contexts"][0]["name"] = config["current-context"] = "production"
    file.write_text(yaml.safe_dump(config))


def read_audit_log(lab: Cluster) -> list[dict[str, Any]]:
    text = lab.node("control-plane-1").run(["cat", "/var/log/audit/api.log"]).stdout
    return [json.loads(line) for line in text.splitlines()]


def test_the_twin_passes_and_names_the_budget_that_blocks_the_source(
    lab: Cluster, tmp_path: Path
) -> None:
    run_shop(lab)
    write_readers_kubeconfig(lab, tmp_path / "kubeconfig")

    result = shell.run(
        [sys.executable, "-m", "kubedrill", "scenario", "drain", "--like=production", "--json"],
        env={"KUBECONFIG": str(tmp_path / "kubeconfig")},
        check=False,
        timeout=900,
    )
    sys.stdout.write(result.stderr)
    _, _, prediction = result.stderr.partition("PREDICTION for production")
    cause = "its PodDisruptionBudget shop/checkout allows no eviction"
    assert f"shop/checkout would block the drain: {cause}" in prediction
    assert "shop/cart would be down: it has one pod" in prediction

    requests = read_audit_log(lab)
    resources = {request.get("objectRef", {}).get("resource") for request in requests}
    assert {request["verb"] for request in requests} == {"get", "list"}
    assert "poddisruptionbudgets" in resources
    assert "secrets" not in resources

    worker = lab.node("worker-1").name
    drain = kubectl(lab, f"drain {worker} --ignore-daemonsets --timeout=15s", check=False)
    assert drain.status != 0
    assert "would violate the pod's disruption budget" in drain.output
    assert kubectl(lab, "get pods -n shop -l app=checkout").stdout.count("Running") == 2

    (drill,) = json.loads(result.stdout)["drills"]
    for file in Path(drill["page"]).parent.rglob("*"):
        assert not file.is_file() or b"shop/checkout" not in file.read_bytes(), file
    demand(load(Path(drill["page"]).parent), "passed")
    assert result.status == 0
