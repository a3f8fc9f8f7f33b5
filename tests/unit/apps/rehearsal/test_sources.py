"""Whole rehearsals with rows that the probe pod does not sample: a client, and ready pods."""

import contextlib
import gzip
import time
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from scripted_cluster import ScriptedCluster, application

from kubedrill.apps.rehearsal.plan.settings import UserClient
from kubedrill.apps.rehearsal.play import clients, sources
from kubedrill.apps.rehearsal.play.application import Application
from kubedrill.drill.judge.services.record import TableRow
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.probes import in_pod
from kubedrill.drill.results.run import ProbeInfo, Sample
from kubedrill.system import shell
from kubedrill.system.errors import InvalidSpec

WEB = application("web", 2)
WORKER, _ = application("worker", 1)
CLIENT = UserClient("shop/web", "curl", ("go",))
Fails = Callable[[float], bool]


@pytest.fixture
def failing(cluster: ScriptedCluster, monkeypatch: pytest.MonkeyPatch) -> dict[str, Fails]:
    """Return by row at which seconds its source fails. Each source has ten samples a second."""
    by_row: dict[str, Fails] = {}

    @contextlib.contextmanager
    def sample(lab: ScriptedCluster, row: TableRow, what: str) -> Iterator[Any]:
        fails = by_row.get(row.name, lambda _: False)

        def collect() -> list[Sample]:
            times = [tenth / 10 for tenth in range(round(10 * lab.now()))]
            return [Sample(at, at + 0.01, "failed" if fails(at) else "ok") for at in times]

        lab.did.append(f"start {what}")
        lane = ProbeInfo(row.lane, row.name, 0.1, "service", "new")
        yield SimpleNamespace(
            probe=lane, collect=collect, move=None, is_failing=lambda: fails(lab.now())
        )
        lab.did.append(f"stop {what}")

    def run(lab: Any, site: Any, client: UserClient, row: TableRow, number: int) -> Any:
        assert site.cluster is cluster.cluster
        return sample(lab, row, f"{client.image} {number}")

    def watch(lab: Any, row: TableRow, workload: Any) -> Any:
        return sample(lab, row, workload.name)

    monkeypatch.setattr(clients, "run", run)
    monkeypatch.setattr(sources, "watch_ready_pods", watch)
    return by_row


def test_both_kinds_of_rows_are_sampled_during_the_events(
    cluster: ScriptedCluster, failing: dict[str, Fails]
) -> None:
    failing["shop/web"] = lambda second: 7.5 <= second < 9.5
    result = cluster.rehearse(*WEB, WORKER, clients=(CLIENT,), event=("drain",))
    client, worker = result.run.table.cells
    assert (client.request, client.state, client.downtime) == ("your client", "failed", 2.01)
    assert (worker.request, worker.state) == ("its pods run, and end cleanly", "ok")
    assert cluster.did[:2] == ["start curl 1", "start worker"]
    assert cluster.did[-2:] == ["stop worker", "stop curl 1"]
    assert cluster.watched == [("own-shop-web-client", "web")]
    assert (
        "probes: shop/web (your client); shop/worker (its pods run, and end cleanly)"
        in cluster.messages
    )
    figures = {item.lane: item for item in result.run.figures}["own-shop-web-client"]
    stored = result.samples[figures.lane]
    assert (figures.samples, figures.failed) == (len(stored), 20)


def test_a_client_may_learn_of_a_loss_after_the_last_pod_is_gone(
    cluster: ScriptedCluster, failing: dict[str, Fails], monkeypatch: pytest.MonkeyPatch
) -> None:
    settled = []
    monkeypatch.setattr(Application, "await_healthy", lambda *_: settled.append(cluster.now()))
    failing["shop/web"] = lambda second: 4 < second - settled[-1] < 4.5
    assert cluster.rehearse(*WEB, clients=(CLIENT,), event=("rollout",)).run.verdict == "failed"


@pytest.mark.parametrize(
    ("status", "accept", "verdict"),
    [(0, (), "passed"), (137, (), "failed"), (137, ("killed:shop/worker",), "passed")],
)
@pytest.mark.usefixtures("failing")
def test_an_application_may_be_only_a_worker(
    cluster: ScriptedCluster, status: int, accept: tuple, verdict: str
) -> None:
    cluster.exit_codes["worker"] = status
    run = cluster.rehearse(WORKER, event=("drain",), accept=accept).run
    assert (run.verdict, len(run.table.cells[0].warnings)) == (verdict, len(accept))
    assert ("no container failed" in sentences.describe_verdict(run)) == (status == 0)


def test_a_worker_has_no_latency(cluster: ScriptedCluster) -> None:
    with pytest.raises(InvalidSpec, match="gets no requests"):
        cluster.rehearse(WORKER, within=("shop/worker p99 1s",))


@pytest.mark.parametrize(
    ("text", "words"),
    [("killed", "no workload"), ("killed:shop/wrker", "did you")],
)
def test_a_wrong_accept_is_refused(cluster: ScriptedCluster, text: str, words: str) -> None:
    with pytest.raises(InvalidSpec, match=words):
        cluster.rehearse(WORKER, accept=(text,))


@pytest.mark.parametrize("is_saved_in_time", [True, False])
def test_a_rotated_log_of_a_client_loses_no_result_unnoticed(
    tmp_path: Path, is_saved_in_time: bool
) -> None:
    """The script runs on real files, named as the kubelet names them."""
    directory = tmp_path / "kubedrill_client-1_7" / "client"
    directory.mkdir(parents=True)
    began = time.time() - 1

    def write(name: str, first: int, results: list[str]) -> None:
        lines = []
        for number, result in enumerate(results, first):
            when = datetime.fromtimestamp(began + number / 1000, UTC).isoformat()
            lines.append(f"{when} stdout F {result} with a password\n")
        content = "".join(lines).encode()
        (directory / name).write_bytes(gzip.compress(content) if ".gz" in name else content)

    pod = {"metadata": {"uid": "7"}, "spec": {"nodeName": "n"}, "status": {"phase": "Running"}}

    def run_here(command: list[str], show: bool) -> shell.Result:
        return shell.run(
            [word.replace(in_pod.POD_LOGS_DIRECTORY, str(tmp_path)) for word in command]
        )

    node = SimpleNamespace(run=run_here)
    lab: Any = SimpleNamespace(read=lambda _: [pod], now=lambda: 9, node={"n": node}.get)
    source = clients._RunningClient(lab, TableRow("a/b", "a/b", "lane"), "client-1")
    write("0.log", 0, ["ok", "fail"])
    source.save()
    write("0.log.20260101-000000", 0, ["ok", "fail"])
    write("0.log", 100, ["fail"])
    if is_saved_in_time:
        source.save()
    (directory / "0.log.20260101-000000").unlink()
    write("0.log.20260101-000010.gz", 100, ["fail"])
    write("0.log.20260101-000020", 200, ["fail"])
    write("0.log", 300, ["fail", *60 * ["ok"]])
    if not is_saved_in_time:
        with pytest.raises(sources.BrokenSource, match="results of the client of a/b are lost"):
            source.collect()
        return
    outcomes = [sample.outcome for sample in source.collect()]
    assert outcomes == ["ok", *4 * ["failed"], *60 * ["ok"]]


def test_no_event_begins_while_the_client_fails(
    cluster: ScriptedCluster, failing: dict[str, Fails]
) -> None:
    failing["shop/web"] = lambda _: True
    run = cluster.rehearse(*WEB, clients=(CLIENT,), event=("drain",), timeout="5s").run
    assert (run.verdict, run.reason) == ("inconclusive", "after 5 s, requests fail: shop/web")


def test_a_client_that_ends_before_the_first_event_blames_nobody(
    cluster: ScriptedCluster, failing: dict[str, Fails]
) -> None:
    def end(_: float) -> bool:
        raise sources.BrokenSource("the client has ended")

    failing["shop/web"] = end
    run = cluster.rehearse(*WEB, clients=(CLIENT,), event=("drain",)).run
    assert (run.verdict, run.reason) == ("inconclusive", "the client has ended")
