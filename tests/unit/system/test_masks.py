"""A registered value is masked in each of its forms, and ordinary words stay."""

import base64
import html
import json
import random
import shlex
import time
import typing
from pathlib import Path
from types import ModuleType
from urllib.parse import quote, quote_plus

import markupsafe
import pytest

from kubedrill.drill.judge.load import HostLoad, LoadLog
from kubedrill.drill.judge.record import RunRecord
from kubedrill.drill.probes.own_service import parse_url_flag
from kubedrill.drill.results import doubts, nights, observed, run
from kubedrill.drill.results.doubts import Doubt, DoubtKind
from kubedrill.drill.run import record_files
from kubedrill.system.masking import masks
from kubedrill.system.masking.masks import PRIVATE, SECRETS

AWKWARD = "Zq7 \"ü'<&/\\+4821?"


@pytest.mark.parametrize(
    "form",
    [
        AWKWARD,
        quote(AWKWARD, safe=""),
        quote(AWKWARD),
        quote_plus(AWKWARD),
        json.dumps(AWKWARD)[1:-1],
        json.dumps(json.dumps(AWKWARD)[1:-1])[1:-1],
        r"Zq7 \"ü'\u003c\u0026/\\+4821?",
        html.escape(AWKWARD),
        str(markupsafe.escape(AWKWARD)),
        repr(AWKWARD)[1:-1],
        shlex.quote(AWKWARD)[1:-1],
        base64.b64encode(AWKWARD.encode()).decode(),
    ],
)
def test_each_form_is_masked(form: str) -> None:
    masks.register(AWKWARD)
    assert SECRETS.in_text(f"before {form} after") == "before <secret> after"


@pytest.mark.parametrize("before", ["", "a", "ab", "user:"])
@pytest.mark.parametrize("after", ["", "x", "xy"])
def test_base64_is_masked_at_any_alignment(before: str, after: str) -> None:
    masks.register("Zq7-made-up-4821")
    encoded = base64.b64encode(f"{before}Zq7-made-up-4821{after}".encode()).decode()
    head, tail = SECRETS.in_text(encoded).split("<secret>")
    assert len(head) <= len(before) * 4 // 3 + 1
    assert len(tail.rstrip("=")) <= len(after) * 4 // 3 + 2


@pytest.mark.parametrize("length", range(6, 16))
def test_a_value_of_any_length_is_found_at_any_position(length: int) -> None:
    value = "Zq7x9Kp2Lm4Nb8Vc"[:length]
    masks.register(value)
    for start in range(9):
        assert SECRETS.in_text("." * start + value) == "." * start + "<secret>"


@pytest.mark.parametrize(
    "value",
    [
        *("true", "8080", "3", "postgres", "present", "kube-system", "control-plane-1", "v1.34.3"),
        *("16.4-alpine3.20", "IfNotPresent", "ClusterIP", "1000Mi", "db.shop.svc.cluster.local"),
        *("/var/backups/etcd", "{worker-1}", "{{ inventory_hostname }}", "state=present", ""),
    ],
)
def test_an_ordinary_value_stays(value: str) -> None:
    masks.register(value, "ANY")
    assert SECRETS.in_text(f"a {value} b") == f"a {value} b"


@pytest.mark.parametrize(
    ("name", "value", "printed"),
    [
        ("ANY", "hunter2", "hunter2"),
        ("ANY", "48151623", "48151623"),
        ("ANY", "correct-horse-battery-staple", "correct-horse-battery-staple"),
        ("ANY", "Zq7x9Kp2\n", "Zq7x9Kp2"),
        ("ANY", "Zq7x9Kp2Lm==", "Zq7x9Kp2Lm"),
        ("DB_PASS", "opensesame", "opensesame"),
        ("X-Key", '"opensesame"', "opensesame"),
        ("url", "postgres://shop:open%20sesame@db/shop", "open sesame"),
        ("url", "https://chat.example/hook?token=opensesame&a=b", "opensesame"),
        ("app.ini", "user = shop\npassword = opensesame\n", "opensesame"),
        ("config", '{"auths": {"a": {"password": "open\\"sesame"}}}', 'open"sesame'),
        ("tls.key", "-----BEGIN-----\nMIIEvQIBADANBg9x\nkqhkiG9w0BAQ==\n", "kqhkiG9w0BAQ=="),
        ("Authorization", "Bearer opensesame", "opensesame"),
        ("Authorization", "Basic " + base64.b64encode(b"me:opensesame").decode(), "opensesame"),
    ],
)
def test_what_a_program_may_print_of_a_value(name: str, value: str, printed: str) -> None:
    masks.register(value, name)
    assert SECRETS.in_text(f"a {printed} b") == "a <secret> b"


def test_the_ordinary_lines_of_a_secret_file_stay() -> None:
    lines = "kind: ValidatingWebhookConfiguration\nenabled: true\n"
    masks.register(f"{lines}password: opensesame\n", "settings.yaml")
    assert SECRETS.in_text(lines) == lines


def test_a_common_word_or_a_path_stays_even_as_a_password(tmp_path: Path) -> None:
    for value in ("postgres", "true", str(tmp_path)):
        masks.register(value, "password")
        assert SECRETS.in_text(value) == value


def test_values_that_overlap_leave_no_rest() -> None:
    masks.register("Zq7x9Kp2Lm")
    masks.register("Kp2Lm4Nb8V")
    assert SECRETS.in_text("Zq7x9Kp2Lm4Nb8V \ud800") == "<secret> \ud800"


def test_json_keeps_its_numbers_and_its_fields() -> None:
    for value in ("481516", "duration", AWKWARD, 'a", "b'):
        masks.register(value, "password")
    document = {"duration": 0.481516, "list": ["a", "b"], AWKWARD: f"481516 {quote(AWKWARD)}"}
    assert json.loads(SECRETS.in_json(json.dumps(document))) == {
        "duration": 0.481516,
        "list": ["a", "b"],
        "<secret>": "<secret> <secret>",
    }


def test_a_probe_keeps_the_name_of_its_file() -> None:
    masks.register("example", "password")
    name = parse_url_flag("https://shop.example/health").probe_name
    assert SECRETS.in_data([name, "an example"]) == [name, "an <secret>"]


def list_fixed_values(kind: object) -> set[str]:
    if typing.get_origin(kind) is typing.Literal:
        return {value for value in typing.get_args(kind) if isinstance(value, str)}
    return set().union(*map(list_fixed_values, typing.get_args(kind)))


@pytest.mark.parametrize("module", [run, observed, nights, doubts])
def test_no_password_or_host_changes_a_fixed_value_of_a_stored_file(module: ModuleType) -> None:
    values = set()
    for kind in vars(module).values():
        if isinstance(kind, type) and kind.__module__ == module.__name__:
            values.update(*map(list_fixed_values, typing.get_type_hints(kind).values()))
    assert values
    for word in " ".join(values).split():
        masks.register(word, "password")
        masks.register_hosts([word])
    assert not [value for value in values if PRIVATE.in_text(SECRETS.in_text(value)) != value]


def test_no_password_changes_a_kind_in_a_record(tmp_path: Path) -> None:
    masks.register("incomplete", "password")
    record = RunRecord((), doubts=(Doubt(DoubtKind.INCOMPLETE, "it is incomplete"),))
    record_files.save(record, HostLoad(LoadLog()), tmp_path)
    assert record_files.read_record(tmp_path).doubts == (Doubt("incomplete", "it is <secret>"),)


def test_a_host_is_masked_only_as_a_whole_name() -> None:
    masks.register_hosts(["cp1.prod.example", "10.0.0.1", "db", "worker-1", "localhost"])
    text = "cp1.prod.example etcd-cp1 10.0.0.1:22 db; cp10 10.0.0.11 shop-db worker-1 localhost"
    masked = "<host> etcd-<host> <host>:22 <host>; cp10 10.0.0.11 shop-db worker-1 localhost"
    assert (PRIVATE.in_text(text), SECRETS.in_text(text)) == (masked, text)


def test_many_secrets_do_not_multiply_the_time_for_a_log() -> None:
    dice = random.Random(1)
    lines = [f"Jan 05 worker-1 kubelet[{n}]: pod {dice.getrandbits(64):x}\n" for n in range(50_000)]
    log = "".join(lines).encode()

    def measure_with(count: int) -> float:
        for _ in range(count):
            masks.register(base64.b64encode(dice.randbytes(18)).decode())
        began = time.process_time()
        assert SECRETS.in_bytes(log) == log
        return time.process_time() - began

    with_one = measure_with(1)
    assert measure_with(500) < 10 * with_one + 0.1
