"""Which rows a table has, what each says of its request, and how the user's own client is read."""

import base64
import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml
from rehearsed import manifests
from scripted_cluster import Item, ScriptedCluster, application

from kubedrill.apps.rehearsal import steps
from kubedrill.apps.rehearsal.plan import preview, rehearsal_plan, rows, settings
from kubedrill.apps.rehearsal.plan.rows import Rows
from kubedrill.apps.rehearsal.plan.settings import Settings, UserClient
from kubedrill.apps.rehearsal.play import clients
from kubedrill.cli.main import program
from kubedrill.drill.judge.services.record import RowKind
from kubedrill.drill.results.run import Sample
from kubedrill.system import dry_run
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.masking.masks import SECRETS
from kubedrill.system.terminal.console import Console

WEB = application("web", 2)
CLIENT = UserClient("shop/web", "curl", ("sh", "-c", "echo $(date) $$"))


def rows_of(*items: Item, **wanted: Any) -> Rows:
    inventory = manifests(*items).inventory
    return rows.plan_rows(inventory, Settings(("-",), **wanted), allow_unknown=False)


def described(found: Rows) -> list[tuple[str, str, RowKind]]:
    return [(row.name, row.request, row.kind) for row in found.all]


def headless(name: str) -> Item:
    spec = {**WEB[1]["spec"], "clusterIP": "None"}
    return {**WEB[1], "metadata": {"name": name, "namespace": "shop"}, "spec": spec}


@pytest.mark.parametrize(
    ("probe", "text", "kind"),
    [
        ({"tcpSocket": {"port": 80}}, "only connects", RowKind.CONNECTION),
        ({"grpc": {"port": 80}}, "gRPC health check", RowKind.HEALTH),
        ({"httpGet": {"port": 80, "path": "/up?full"}}, "health check /up", RowKind.HEALTH),
        ({"httpGet": {"port": 80}}, "GET /", RowKind.REQUEST),
    ],
)
def test_a_row_names_its_request(probe: Item, text: str, kind: RowKind) -> None:
    workload, service = application("web", 1)
    workload["spec"]["template"]["spec"]["containers"][0]["livenessProbe"] = probe
    assert described(rows_of(workload, service)) == [("shop/web", text, kind)]


def test_a_named_request_is_a_real_one_and_keeps_its_token_to_itself() -> None:
    found = rows_of(*WEB, service=("shop/web:80/api/opensesame?key=1",))
    assert described(found) == [("shop/web", "GET /api/...", RowKind.REQUEST)]
    assert found.map_limit_names()["shop/web:80"] == ["shop/web"]
    assert "shop" not in found.map_limit_names()


def test_a_service_for_peers_has_no_row() -> None:
    found = rows_of(*WEB, headless("peers"))
    assert tuple(omission.text for omission in found.omissions) == (
        "shop/peers is not probed: it is headless, and its pods have another Service",
    )
    assert (found.map_limit_names()["shop/peers"], found.map_limit_names()["all"]) == (
        [],
        ["shop/web"],
    )
    assert len(rows_of(WEB[0], headless("a"), headless("b")).all) == 2
    assert len(rows_of(*WEB, headless("peers"), service=("shop/peers:80",)).all) == 2


def test_a_workload_without_a_service_has_a_row_that_only_its_name_means() -> None:
    others = [application("worker", 1), application("off", 0), application("agent", 1, "DaemonSet")]
    found = rows_of(*WEB, *(workload for workload, _ in others))
    assert described(found)[1:] == [("shop/worker", "its pods run, and end cleanly", RowKind.PODS)]
    assert (found.map_limit_names()["all"], found.map_limit_names()["shop/worker"]) == (
        ["shop/web"],
        ["shop/worker"],
    )
    assert list(found.probe_pod_requests) == ["shop/web"]


def test_a_client_replaces_the_default_probe_but_no_named_one() -> None:
    alone = rows_of(*WEB, clients=(CLIENT,))
    assert (described(alone), alone.probe_pod_requests) == (
        [("shop/web", "your client", RowKind.CLIENT)],
        {},
    )
    both = rows_of(*WEB, clients=(CLIENT,), service=("shop/web:80/",))
    assert both.map_limit_names()["shop/web"] == ["shop/web", "shop/web (client)"]
    assert len({row.lane for row in both.all}) == 2
    with pytest.raises(InvalidSpec, match="did you mean 'shop/web'"):
        rows_of(*WEB, clients=(replace(CLIENT, service="shop/wep"),))


def test_a_client_may_name_a_workload_or_a_service_that_is_needed() -> None:
    worker, _ = application("worker", 1)
    of_worker = replace(CLIENT, service="shop/worker")
    found = rows_of(worker, clients=(of_worker,))
    assert described(found) == [("shop/worker", "your client", RowKind.CLIENT)]
    assert found.workloads_by_client == {"shop/worker": ["shop/worker"]}

    both = rows_of(*WEB, clients=(replace(CLIENT, is_for_workload=True),))
    assert [row.name for row in both.all] == ["shop/web", "shop/web (client)"]

    wanted = Settings(("-",), clients=(replace(CLIENT, service="shop/broker"),))
    inventory = manifests(worker).inventory
    found = rows.plan_rows(
        inventory, wanted, allow_unknown=False, prerequisite_services=["shop/broker"]
    )
    assert [row.kind for row in found.all] == [RowKind.CLIENT, RowKind.PODS]
    assert found.workloads_by_client == {"shop/broker": ["shop/worker"]}


def test_files_without_pods_are_refused() -> None:
    with pytest.raises(InvalidSpec, match="no Deployment, no StatefulSet, and no Service"):
        rows_of(WEB[1])


def test_a_limit_for_a_service_without_a_row_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "a.yaml"
    file.write_text(yaml.safe_dump_all([*WEB, headless("peers")]))
    with pytest.raises(InvalidSpec, match="no row measures shop/peers") as raised:
        rehearsal_plan.read(Settings((str(file),), within=("shop/peers 5s",)), [])
    assert "it is headless" in raised.value.evidence[0]
    unplayed = Settings((str(file),), within=("drain shop/peers 5s",), event=("rollout",))
    assert rehearsal_plan.read(unplayed, []).events


def test_a_readiness_path_is_a_health_check_even_if_the_user_names_it() -> None:
    workload, service = application("web", 1)
    probe = {"httpGet": {"port": 80, "path": "/readyz"}}
    workload["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] = probe
    found = rows_of(workload, service, service=("shop/web:80/readyz", "shop/web:80/api"))
    assert [row.kind for row in found.all] == [RowKind.HEALTH, RowKind.REQUEST]


@pytest.mark.parametrize(
    ("text", "headers", "wanted"),
    [
        ('POST shop/web:80/api {"a": "b c"}', (), ("POST", '{"a": "b c"}', "application/json")),
        ("PUT shop/web:80/api a=b", (), ("PUT", "a=b", "application/x-www-form-urlencoded")),
        ("POST shop/web:80/api <a/>", ("Content-Type: text/xml",), ("POST", "<a/>", "text/xml")),
        ("DELETE shop/web:80/api", (), ("DELETE", None, None)),
    ],
)
def test_a_request_has_a_method_and_a_body(text: str, headers: tuple, wanted: tuple) -> None:
    found = rows_of(*WEB, service=(text,), header=headers)
    asked = json.loads(found.probes["shop/web"].question())
    assert (asked["method"], asked.get("body"), asked["headers"].get("Content-Type")) == wanted
    assert found.all[0].request == f"{wanted[0]} /api"
    assert found.probes["shop/web"].confidential == bool(wanted[1])


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("post shop/web:80/api", "needs one of the methods"),
        ("shop/web:80/api a=b", "needs one of the methods"),
        ("POST shop/web:80", "needs an HTTP path"),
        ("POST shop/web:80:grpc", "needs an HTTP path"),
        ("POST /api", "names no Service"),
        ("POST shop/web:80/api " + "x" * 10_001, "over 10,000 characters"),
    ],
    ids=range(6),
)
def test_a_wrong_request_is_refused(text: str, words: str) -> None:
    with pytest.raises(InvalidSpec, match=words):
        rows_of(*WEB, service=(text,))


def test_the_values_of_a_body_are_secrets() -> None:
    body = '{"password": "opensesame", "pin": 48151623}'
    rows_of(*WEB, service=(f"POST shop/web:80/api {body}",))
    assert SECRETS.values == {"opensesame", "48151623", body}


@pytest.mark.parametrize(("status", "request_text"), [("200", "GET /"), ("400", "only connects")])
def test_a_request_that_works_only_for_the_kubelet_gives_way_to_a_connection(
    cluster: ScriptedCluster, status: str, request_text: str
) -> None:
    cluster.status_for_nodes = status
    items = application("web", 2)
    items[1]["spec"]["clusterIP"] = "10.0.0.7"
    run = cluster.rehearse(*items, event=("rollout",)).run
    assert (run.table.cells[0].request, len(run.notes)) == (request_text, int(status == "400"))


def test_a_clients_command_comes_unchanged_from_a_secret() -> None:
    (container,) = clients.build_pod(CLIENT, "client-1", "plane")["spec"]["containers"]
    secret = clients.build_secret(CLIENT, "client-1", {})
    assert container["envFrom"] == [{"secretRef": {"name": secret["metadata"]["name"]}}]
    words = {f"$({key})": base64.b64decode(text).decode() for key, text in secret["data"].items()}
    assert [words[word] for word in container["command"]] == ["sh", "-c", "echo $(date) $$"]


def results(*lines: tuple[float, str], now: float = 0) -> list[Sample]:
    log = [f"1970-01-01T00:01:{second:012.9f}Z {text}" for second, text in lines]
    return clients.parse(log, 60, now)


def test_each_line_with_a_result_is_an_operation_from_the_first_good_one_on() -> None:
    texts = [
        "stdout F fail",
        "stdout F OK",
        "stdout F okay",
        "stdout F ok 3 ms",
        "stdout F note: fail",
    ]
    texts += [
        "stdout F FAILURE: password=x",
        "stderr F fail",
        "stdout P failing at len",
        "stderr F ok",
    ]
    samples = results(*reversed([(number / 4, text) for number, text in enumerate(texts)]))
    assert [(sample.start, sample.end, sample.failure) for sample in samples] == [
        (0.25, 0.25, ""),
        (0.25, 0.75, ""),
        (0.75, 1.25, "operation"),
        (1.25, 1.5, "operation"),
        (1.5, 1.75, "operation"),
        (1.75, 2, ""),
    ]
    assert "password" not in repr(samples)


@pytest.mark.parametrize(("end", "failure"), [(5.5, "operation"), (6.5, "timeout")])
def test_a_failure_after_an_unusual_wait_is_a_timeout(end: float, failure: str) -> None:
    lines = [(1, "stdout F ok"), (3, "stdout F ok"), (end, "stdout F fail")]
    assert results(*lines)[-1].failure == failure


@pytest.mark.parametrize(
    ("lines", "now", "outcomes"),
    [
        ([(6, "stdout F ok")], 11, ["ok"]),
        ([(7, "stdout F ok")], 7, 6 * ["failed"]),
        ([(4.5, "stdout F fail")], 5, 3 * ["failed"]),
        ([], 9, 8 * ["failed"]),
    ],
)
def test_a_long_wait_is_a_failure_for_each_second(
    lines: list, now: float, outcomes: list[str]
) -> None:
    _, *samples = results((1, "stdout F ok"), *lines, now=now)
    assert [sample.outcome for sample in samples] == outcomes
    assert (samples[0].start, samples[-1].end) == (1, pytest.approx(lines[0][0] if lines else now))


def load(directory: Path, text: str) -> Settings:
    file = directory / "rehearse.yaml"
    file.write_text(text)
    return settings.load(str(file), {})


def test_a_file_has_a_chart_needs_and_clients(tmp_path: Path) -> None:
    second = "{service: a/c, image: c, command: [go]}"
    client = "{service: a/b, image: c, command: run it, secret: d}, " + second
    found = load(tmp_path, f"chart: c\nvalues: v.yaml\nneeds: [n]\nclients: [{client}]")
    paths = [found.chart, *found.values, *found.needs]
    assert paths == [str(tmp_path / name) for name in ("c", "v.yaml", "n")]
    assert found.clients == (
        UserClient("a/b", "c", ("sh", "-c", "run it"), "d"),
        UserClient("a/c", "c", ("go",)),
    )


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("redis", "takes a list"),
        ("[redis]", "takes keys and values"),
        ("[{service: a/b, image: c}]", "needs the key command"),
        ("[{service: a/b, imgae: c, command: d}]", "did you mean 'image'"),
        ("[{service: b, image: c, command: d}]", "NAMESPACE/NAME"),
        ("[{service: a/b, image: [c], command: d}]", "image takes text"),
        ("[{service: a/b, image: c, command: {d: e}}]", "text, or a list of words"),
        ("[&a {service: a/b, image: c, command: d}, *a]", "the same Service"),
        ("[{service: a/b, workload: a/b, image: c, command: d}]", "but not both"),
    ],
)
def test_a_wrong_client_is_refused_with_its_line(tmp_path: Path, text: str, words: str) -> None:
    with pytest.raises(InvalidSpec, match=f"line 2: .*{words}"):
        load(tmp_path, f"filename: a\nclients: {text}")


def test_dry_prints_the_plan_before_it_needs_a_cluster(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    monitor = {"apiVersion": "a.example/v1", "kind": "Monitor", "metadata": {"name": "a"}}
    file = tmp_path / "a.yaml"
    file.write_text(
        yaml.safe_dump_all([*application("web", 2, nodeSelector={"pool": "a"}), monitor])
    )
    settings = Settings((str(file),), event=("drain",))
    with pytest.raises(dry_run.Stopped), dry_run.enabled():
        steps.rehearse(
            settings,
            [],
            Console(),
            name="",
            keep=False,
            out=None,
            prepare=lambda *_, **__: dry_run.stop_before_change(),
        )
    assert capsys.readouterr().out.splitlines() == [
        *("images:", "  web"),
        *("installation:", "  1 Deployment, 1 Service, by kubectl apply"),
        *("adaptations:", "  all workers get the label pool=a"),
        *("what it reaches:", "  only the cluster"),
        *("what is tested:", "  shop/web: GET /"),
        *("events:", "  drain"),
        *("left out:", "  since the cluster lacks their CRDs: Monitor"),
    ]


def test_dry_says_that_a_row_sends_no_request(tmp_path: Path) -> None:
    items = application("web", 2)
    del items[0]["spec"]["template"]["spec"]["containers"][0]["livenessProbe"]
    file = tmp_path / "a.yaml"
    file.write_text(yaml.safe_dump_all(items))
    plan = preview.describe(rehearsal_plan.read(Settings((str(file),)), []))
    assert plan["what is tested"] == [
        "shop/web: only a TCP connection, since no HTTP path is known"
    ]


def test_a_wrong_event_tells_which_events_need_an_old_version(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "a.yaml"
    file.write_text(yaml.safe_dump_all(WEB))
    with pytest.raises(SystemExit):
        program().run(["kubedrill", "rehearse", "--filename", str(file), "--event=drian", "--dry"])
    assert "webhook-failure; with --from, also release and rollback" in capsys.readouterr().err


def test_dry_tells_what_would_stop_the_rehearsal(tmp_path: Path) -> None:
    rollout = {**application("cart", 1, "Rollout")[0], "apiVersion": "argoproj.io/v1alpha1"}
    file = tmp_path / "a.yaml"
    file.write_text(yaml.safe_dump_all([*WEB, {**WEB[0], "kind": "Deploymnet"}, rollout]))
    refused, left_out = preview.describe(rehearsal_plan.read(Settings((str(file),)), []))[
        "would stop it"
    ]
    assert refused.startswith("the API would refuse the Deploymnet web: ")
    assert left_out.startswith("these objects have pods, but no CRD: Rollout cart")


def test_dry_names_a_secret_that_the_files_lack(tmp_path: Path) -> None:
    objects = application("web", 2)
    sources = [{"secretRef": {"name": "db"}}, {"secretRef": {"name": "extra", "optional": True}}]
    objects[0]["spec"]["template"]["spec"]["containers"][0]["envFrom"] = sources
    file, needs = tmp_path / "a.yaml", tmp_path / "needs.yaml"
    file.write_text(yaml.safe_dump_all(objects))
    (line,) = preview.describe(rehearsal_plan.read(Settings((str(file),)), []))["would stop it"]
    assert line.startswith("your files have no Secret db, which the Deployment shop/web needs")

    metadata = {"name": "db", "namespace": "shop"}
    needs.write_text(yaml.safe_dump({"apiVersion": "v1", "kind": "Secret", "metadata": metadata}))
    plan = rehearsal_plan.read(Settings((str(file),), needs=(str(needs),)), [])
    assert "would stop it" not in preview.describe(plan)


def test_dry_names_a_secret_that_a_client_lacks(tmp_path: Path) -> None:
    file = tmp_path / "a.yaml"
    file.write_text(yaml.safe_dump_all(WEB))
    client = UserClient("shop/web", "curl", ("true",), secret="login")
    plan = rehearsal_plan.read(Settings((str(file),), clients=(client,)), [])
    (line,) = preview.describe(plan)["would stop it"]
    assert line.startswith("your files have no Secret login, which the client of shop/web needs")


def test_an_object_is_either_needed_or_judged(tmp_path: Path) -> None:
    file = tmp_path / "a.yaml"
    file.write_text(yaml.safe_dump_all(WEB))
    with pytest.raises(InvalidSpec, match="the Deployment web is in --needs, too"):
        rehearsal_plan.read(Settings((str(file),), needs=(str(file),)), [])
