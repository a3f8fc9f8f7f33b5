"""Each way in registers its secrets, and each way out masks them."""

import base64
import gzip
import json
import sys
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import report_demo
from lab_world import World

from kubedrill.apps.rehearsal.install import refusals
from kubedrill.apps.rehearsal.plan import settings
from kubedrill.apps.rehearsal.play import quotes
from kubedrill.cluster.manifests import objects
from kubedrill.cluster.manifests.sources.files import ManifestFile
from kubedrill.cluster.manifests.sources.rendering import HelmChart, list_arguments
from kubedrill.cluster.operate.health import logs
from kubedrill.drill.probes.base import shorten_body
from kubedrill.drill.probes.own_service import parse_service_flag, parse_url_flag
from kubedrill.drill.report import writer
from kubedrill.drill.results import run_files
from kubedrill.drill.run import rejudge
from kubedrill.production.runbook import runbook
from kubedrill.production.runbook.inventory import InventoryMap, UserGroup, UserHost, UserInventory
from kubedrill.system import paths, python, shell
from kubedrill.system.errors import KubedrillError
from kubedrill.system.masking import masks
from kubedrill.system.masking.masks import SECRETS
from kubedrill.system.terminal import console

MARK = "Zq7-made-up-4821"
ENCODED = base64.b64encode(MARK.encode()).decode()
SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: login}\n"
CONFIG_MAP = SECRET.replace("Secret", "ConfigMap")
URL = f"postgres://shop:{MARK}@db/shop"
POD = "apiVersion: v1\nkind: Pod\nmetadata: {name: shop}\nspec: {containers: [%s]}\n"


def read_manifest(text: str) -> None:
    objects.objects([ManifestFile("app.yaml", text)])


def read_values(text: str) -> None:
    chart = paths.state() / "chart"
    paths.write_directory(chart, {"Chart.yaml": "", "mine.yaml": text})
    list_arguments(HelmChart(str(chart), values=[str(chart / "mine.yaml")]))


def read_inventory(**parts: Any) -> None:
    InventoryMap(UserInventory(**parts), [], {})


def read_runbook(file: str, arguments: str = "", variable: str = "a=b", answer: str = "y") -> None:
    runbook.from_flags(file, arguments, [variable], [], False, False, answer=answer)


WAYS_IN: dict[str, Callable[[], object]] = {
    "stringData": partial(read_manifest, f"{SECRET}stringData: {{any: {MARK}}}"),
    "data": partial(read_manifest, f"{SECRET}data: {{any: {ENCODED}}}"),
    "data, not encoded": partial(read_manifest, f"{SECRET}data: {{any: {MARK}}}"),
    "env": partial(read_manifest, POD % f"{{env: [{{name: DB_PASS, value: {MARK}}}]}}"),
    "a ConfigMap": partial(read_manifest, f"{CONFIG_MAP}data: {{DB_PASSWORD: {MARK}}}"),
    "a URL in a ConfigMap": partial(read_manifest, f"{CONFIG_MAP}data: {{any: '{URL}'}}"),
    "a URL in env": partial(read_manifest, POD % f"{{env: [{{name: ANY, value: '{URL}'}}]}}"),
    "a container's argument": partial(read_manifest, POD % f"{{args: [--password, {MARK}]}}"),
    "a file in a Secret": partial(read_manifest, f"{SECRET}stringData: {{a: requirepass {MARK}}}"),
    "--values": partial(read_values, f"db: {{password: {MARK}}}"),
    "--values, not YAML": partial(read_values, f"db:\n  password: {MARK}\n a: ["),
    "a host's variable": partial(read_inventory, hosts={"a": UserHost([], {"any": URL})}),
    "a group's variable": partial(read_inventory, groups={"a": UserGroup({"db_pass": MARK})}),
    "--verify": partial(settings.load, "", {"filename": ["a"], "verify": f"psql {URL}"}),
    "--set": partial(HelmChart, "chart", settings=[f"replicas=2,db.login={MARK}"]),
    "--set, a list": partial(HelmChart, "chart", settings=[f"logins={{first,{MARK}}}"]),
    "--variable": partial(read_runbook, "a.sh", variable=f"any={MARK}"),
    "--answer": partial(read_runbook, "a.sh", answer=MARK),
    "a script's word": partial(read_runbook, "a.sh", f"--login {MARK}"),
    "a script's option": partial(read_runbook, "a.sh", f"-p{MARK}"),
    "extra vars": partial(read_runbook, "a.yml", f"-e 'a=b any={MARK}'"),
    "extra vars in JSON": partial(read_runbook, "a.yml", f"""--extra-vars='{{"a": "{MARK}"}}'"""),
    "header": partial(parse_service_flag, "shop/cart", headers=[f"X-Any: Bearer {MARK}"]),
    "path": partial(parse_service_flag, f"shop/cart:80/hooks/{MARK}/ping"),
    "query": partial(parse_url_flag, f"https://shop.example/?a=b&any={MARK}"),
    "body": lambda: replace(parse_service_flag("shop/cart"), body=f"a=b&any={MARK}"),
}


@pytest.mark.parametrize("way", WAYS_IN)
def test_a_way_in(way: str) -> None:
    WAYS_IN[way]()
    assert SECRETS.in_text(f"cannot log in with {MARK}.") == "cannot log in with <secret>."


def test_names_and_tags_of_the_manifests_stay_readable() -> None:
    name = "eu1-orders-database-primary"
    HelmChart("chart", settings=["image.tag=3f2a1b9c"])
    read_manifest(f"{SECRET}stringData: {{host: {name}}}")
    text = f"{name} runs 3f2a1b9c"
    assert SECRETS.in_text(text) == "<secret> runs <secret>"
    read_manifest(f"{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}}}")
    read_manifest(POD % "{image: 'registry.example:5000/shop:3f2a1b9c'}")
    assert SECRETS.in_text(text) == text


def test_the_hosts_and_tags_of_a_playbook_are_no_secrets() -> None:
    read_runbook("a.yml", "-i inventory01/hosts --limit=cp01eu --tags k8s_step1")
    assert not SECRETS.values


def test_the_terminal_and_its_logs(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    masks.register(MARK)
    shown = console.Console(show_commands=True)
    with shown.keeping_log(tmp_path / "log"):
        shown.say(MARK)
        shown.command("worker-1", ["login", MARK], ENCODED)
    shown.line(MARK)
    shown.table(["why"], [[f"{'x' * 170}{MARK}\nmore"]])
    console.raw(json.dumps({"reason": MARK}))
    console.fail(KubedrillError("refused", evidence=[MARK]))
    texts = [*capsys.readouterr(), *(file.read_text() for file in sorted(tmp_path.iterdir()))]
    assert [text.count("<secret>") for text in texts] == [6, 1, 1]
    assert "Zq7" not in "".join(texts)


def test_a_run_is_stored_without_it_and_can_be_judged_again(tmp_path: Path) -> None:
    run, samples = report_demo.drained()
    samples = {name: [replace(item, detail=MARK) for item in samples[name]] for name in samples}
    run = replace(run, facts={MARK: ENCODED}, remarks=(MARK,))
    run = replace(run, steps=tuple(replace(step, text=MARK) for step in run.steps))
    masks.register(MARK)
    run_files.save(run, tmp_path)
    for probe in samples:
        run_files.write_samples(samples[probe], tmp_path, probe)
    writer.write(run, samples, tmp_path)
    for file in tmp_path.rglob("*.*"):
        assert (MARK in file.read_text(), ENCODED in file.read_text()) == (False, False), file
    stored, judged = rejudge.rejudge(tmp_path)
    assert (stored.facts, judged.verdict) == ({"<secret>": "<secret>"}, run.verdict)


def test_logs_are_masked_even_if_rotated_or_binary(tmp_path: Path) -> None:
    masks.register(MARK)
    (tmp_path / "0.log").write_bytes(b"\xff " + MARK.encode())
    (tmp_path / "1.log.gz").write_bytes(gzip.compress(MARK.encode()))
    (tmp_path / "2.log.gz").write_bytes(gzip.compress(MARK.encode())[:-5])
    logs.mask_files(tmp_path)
    assert (tmp_path / "0.log").read_bytes() == b"\xff <secret>"
    assert gzip.decompress((tmp_path / "1.log.gz").read_bytes()) == b"<secret>"
    assert not (tmp_path / "2.log.gz").exists()


def test_no_half_is_left_where_a_text_is_cut() -> None:
    masks.register(MARK)
    assert shorten_body(f"{'x' * 110}{MARK}".encode()).endswith("x<secret>")
    assert refusals.describe([f"{'x' * 390}{MARK}"]).endswith("x<secret>")


def test_a_long_quote_begins_with_a_whole_word(tmp_path: Path) -> None:
    lab = World(tmp_path).lab
    quote = quotes.shorten_to_one_line(lab, ["db1.prod.example", "", "x" * 290])
    assert quote == f"... | {'x' * 290}"


def test_a_traceback_has_none() -> None:
    program = (
        "import os; from kubedrill.cli.exit_status import handle_errors;"
        "from kubedrill.system.masking import masks; masks.register(os.environ['MARK']);"
        "handle_errors(lambda: int(os.environ['MARK']))()"
    )
    result = shell.run([sys.executable, "-c", program], env={"MARK": MARK}, check=False)
    assert (result.status, result.stderr.splitlines()[0][:9]) == (1, "Traceback")
    assert result.stderr.endswith("base 10: '<secret>'\n")


@pytest.mark.thorough
def test_the_process_of_the_drills_knows_the_variables_of_a_night(tmp_path: Path) -> None:
    (tmp_path / "scenarios").mkdir()
    (tmp_path / "scenarios" / "conftest.py").write_text(
        "import os\n"
        "def pytest_collection_modifyitems():\n"
        "    raise ValueError(os.environ['MARK'])\n"
    )
    (tmp_path / "scenarios" / "mine.py").write_text(
        "from kubedrill.api import scenario\n@scenario()\ndef mine(lab):\n    'Do nothing.'\n"
    )
    (tmp_path / "drills.yaml").write_text('drills: {mine: {accept: "${MARK}"}}')
    command = python.build_command("kubedrill", "matrix", "--config=drills.yaml", "--run")
    environment = {"MARK": MARK, "XDG_STATE_HOME": str(tmp_path / "state")}
    result = shell.run(command, cwd=tmp_path, env=environment, check=False)
    assert "ValueError: <secret>" in result.output
    assert MARK not in result.output
