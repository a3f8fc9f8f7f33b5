"""`rehearse` installs manifests as they are in production, and measures them as users call them."""

from pathlib import Path

import pytest
from rehearsing import SAMPLES, list_traces, rehearse, row, with_etcd_of
from verdicts import demand

from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.run import rejudge, runner

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
SPEC = {"controlPlanes": 1, "workers": 3, "zones": 3}
PRODUCTION = SAMPLES / "production"
CONFIG = f"--config={PRODUCTION / 'rehearse.yaml'}"


def test_a_sound_chart_passes_at_its_door_and_with_its_client(lab: Cluster, tmp_path: Path) -> None:
    before = list_traces(lab)
    run = rehearse(tmp_path, CONFIG, f"--name={lab.spec.name}")
    assert list_traces(lab) == before
    demand(run, "passed")
    door, client, worker = run.table.cells
    assert (door.service, door.request, door.failed) == (
        "shop.example/",
        "GET through kubedrill's Traefik",
        0,
    )
    assert (client.service, client.request, client.failed) == ("default/web", "your client", 0)
    assert min(door.requests, client.requests) > 10
    assert (worker.service, worker.kind) == ("default/worker", "pods")
    assert sum(note.startswith("adapted: ") for note in run.notes) == 7
    directory = max(runner.runs().glob("*-rehearse"))
    files = [file for file in directory.rglob("*") if file.is_file()]
    secrets = (b"open-sesame", b"b3Blbi1zZXNhbWU")
    assert not [file for file in files if any(secret in file.read_bytes() for secret in secrets)]
    assert rejudge.rejudge(directory)[1].table.cells == run.table.cells


def test_a_failed_migration_fails_with_its_log(lab: Cluster, tmp_path: Path) -> None:
    values = tmp_path / "values.yaml"
    values.write_text("migration: echo no such column; exit 1")
    run = rehearse(tmp_path / "out", CONFIG, f"--values={values}", f"--name={lab.spec.name}")
    demand(run, "failed")
    assert "the Job default/migrate failed" in run.reason
    assert "logged: no such column" in run.reason


def test_the_only_pod_of_an_operator_is_hit_and_measured(lab: Cluster, tmp_path: Path) -> None:
    files = (
        f"--filename={SAMPLES / 'operator' / 'site.yaml'}",
        f"--needs={SAMPLES / 'operator' / 'operator.yaml'}",
    )
    run = rehearse(tmp_path, *files, "--event=drain", f"--name={lab.spec.name}")
    demand(run, "failed")
    assert [cell.service for cell in run.table.cells] == ["default/blog"]
    assert row(run.table.cells, "default/blog")["drain"].state == "failed"


def test_a_slow_request_survives_only_a_patient_pod(lab: Cluster, tmp_path: Path) -> None:
    file = with_etcd_of(lab, SAMPLES / "slow-requests.yaml", tmp_path)
    slow = [
        f"--slow=default/{name}:2379/debug/pprof/allocs?seconds=6" for name in ("patient", "hasty")
    ]
    run = rehearse(
        tmp_path, f"--filename={file}", *slow, "--event=rollout", f"--name={lab.spec.name}"
    )
    patient = row(run.table.cells, "default/patient:slow")["rollout"]
    assert (patient.state, patient.requests > 0) == ("ok", True)
    assert row(run.table.cells, "default/hasty:slow")["rollout"].state == "failed"
