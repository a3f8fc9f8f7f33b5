"""A secret, planted in each way in, is in no file of a crashed rehearsal or a failed night."""

import base64
import json
import sys
from pathlib import Path

import pytest

from kubedrill.drill.results import run_files
from kubedrill.system import paths, shell

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
# Each secret has this mark. It is alphanumeric, so escaping for URLs, JSON or HTML keeps it.
MARK = "Zq7Planted4821"
HOST = "eu1.production.example"


def plant(way: str) -> str:
    return f"{way}+{MARK}/{way}"


# The server prints its secrets in clear, in base64 and as in a URL, and ends.
SERVER = """\
apiVersion: v1
kind: Service
metadata: {name: orders}
spec: {selector: {app: orders}, ports: [{port: 8080}]}
---
apiVersion: v1
kind: Secret
metadata: {name: chart}
stringData:
  S_SET: {{ .Values.login | quote }}
  S_RANDOM: {{ printf "%s{MARK}" (randAlpha 9) }}
  PUBLIC: postgres
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data:
  DB_PASSWORD: map{MARK}
  CACHE: redis://orders:url{MARK}@{HOST}:6379/0
  app.ini: |
    [mail]
    password = ini{MARK}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: orders}
spec:
  selector: {matchLabels: {app: orders}}
  template:
    metadata: {labels: {app: orders}}
    spec:
      containers:
      - name: orders
        image: kubedrill.local/hello:1
        envFrom:
        - secretRef: {name: chart}
        - secretRef: {name: file}
        - secretRef: {name: needs}
        - configMapRef: {name: settings}
        env:
        - {name: ANY, value: {{ .Values.database.password }}}
        - {name: DATABASE, value: "host=db user=orders password=dsn{MARK}"}
        - {name: INI, valueFrom: {configMapKeyRef: {name: settings, key: app.ini}}}
        args: [sh, --token, arg{MARK}]
        command:
        - sh
        - -c
        - |
          cache=${CACHE%@*} unseen={FIRST_HALF}
          echo "amqp://orders:${unseen}{SECOND_HALF}@queue"
          echo {{ .Values.login | b64enc }} {{ .Values.login | urlquery }}
          for value in $S_SET $S_FILE $S_NEEDS $S_RANDOM {REQUEST} \\
            $DB_PASSWORD ${cache##*:} $ANY ${DATABASE##*=} ${INI##*= } $2; do
            echo " $value"
          done
          echo "no cache at $CACHE"
          echo "cannot reach $PUBLIC with $S_SET $S_FILE $S_NEEDS $S_RANDOM {REQUEST}"; exit 1
"""
RUNBOOK = """\
- hosts: workers
  gather_facts: false
  tasks:
  - shell: systemd-cat echo {{ login }} {{ extra }} {{ literal }} $(echo -n {{ login }} | base64)
  - shell: systemd-cat echo of the inventory {{ db_pass }} {{ api_token }} {{ mail_password }}
  - shell: bash -xc 'true "$0"' {{ quoted_password | quote }} 2>&1 | systemd-cat
  - name: Patch {HOST}
    shell: echo {{ login }} {{ extra }} {{ literal }}; exit 1
"""
DRILL = '''
import os

from kubedrill.api import scenario


@scenario(workers=1)
def crash(lab):
    """Apply a Secret, and end with an exception that has its value."""
    value = os.environ["FOR_LAB"]
    lab.apply({
        "apiVersion": "v1", "kind": "Secret", "stringData": {"any": value},
        "metadata": {"name": "login", "namespace": "drill"},
    })
    lab.kubectl("get", "pods", value, check=False)
    raise ValueError(value)
'''


def write_files(directory: Path, texts: dict[str, str]) -> None:
    for name, text in texts.items():
        paths.write_atomically(
            directory / name, text.replace("{MARK}", MARK).replace("{HOST}", HOST)
        )


def build_secret(name: str) -> str:
    data = {f"S_{name.upper()}": base64.b64encode(plant(name).encode()).decode()}
    return json.dumps(
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data}
    )


def run(directory: Path, *words: str) -> shell.Result:
    """Run kubedrill in `project`. All that it stores and prints goes to `results`."""
    results = directory / "results"
    environment = {
        "XDG_STATE_HOME": str(results / "state"),
        "ANY": plant("environment"),
        "FOR_LAB": plant("lab"),
    }
    command = [sys.executable, "-m", "kubedrill", *words, "--json", f"--out={results / 'out'}"]
    result = shell.run(
        command, cwd=directory / "project", env=environment, check=False, timeout=900
    )
    paths.write_atomically(results / "terminal.txt", result.output)
    return result


def find_files_with(text: str, directory: Path) -> list[str]:
    """Return the files that have a text, in clear or in base64 at any alignment."""
    forms = [text.encode()]
    forms += [base64.b64encode(text[start:][:9].encode()) for start in range(3)]
    files = [file for file in directory.rglob("*") if file.is_file()]
    return [str(file) for file in files if any(form in file.read_bytes() for form in forms)]


def test_a_rehearsal_that_crashes(tmp_path: Path) -> None:
    header, body, query = plant("header"), plant("body"), f"query{MARK}"
    server = SERVER.replace("{REQUEST}", f"{header} {body} {query}")
    server = server.replace("{FIRST_HALF}", MARK[:5]).replace("{SECOND_HALF}", MARK[5:])
    files = {
        "chart/Chart.yaml": "{apiVersion: v2, name: orders, version: 1.0.0}",
        "chart/templates/all.yaml": server,
        "values.yaml": "database: {password: values{MARK}}",
        "file.json": build_secret("file"),
        "needs.json": build_secret("needs"),
    }
    write_files(tmp_path / "project", files)
    result = run(
        tmp_path,
        "rehearse",
        *("--chart=chart", f"--set=login={plant('set')}", "--filename=file.json"),
        *("--needs=needs.json", f"--header=X-Any: {header}", "--event=rollout", "--workers=2"),
        f'--service=POST default/orders:8080/?any={query} {{"any": "{body}"}}',
        "--values=values.yaml",
        "--verbose",
    )
    reason = run_files.load(tmp_path / "results" / "out").reason
    assert f"cannot reach postgres with{' <secret>' * 7}" in reason, result.output[-3000:]
    assert "default/orders" in reason
    (log, *_) = (tmp_path / "results").rglob("default_orders-*/orders/*.log")
    assert "amqp://orders:<secret>@queue" in log.read_text()
    assert log.read_text().count("  <secret>\n") == 13
    assert "redis://orders:<secret>@<host>:6379/0" in reason
    assert find_files_with(HOST, tmp_path / "results" / "out") == []
    assert find_files_with(MARK, tmp_path / "results") == []


def test_a_night_that_fails(tmp_path: Path) -> None:
    patch = {
        "drill": "maintenance",
        "runbook": "ops/patch.yml",
        "variable": ["login=${ANY}", f"literal={plant('variable')}"],
        "arguments": f"-i ops/hosts -e extra={plant('arguments')}",
        "report-output": "true",
    }
    files = {
        "ops/patch.yml": RUNBOOK,
        "ops/hosts": "[workers]\n{HOST} db_pass=host{MARK}\n[all:vars]\napi_token=group{MARK}\n",
        "ops/group_vars/all.yml": "mail_password: file{MARK}\nquoted_password: it's{MARK}\n",
        "scenarios/crash.py": DRILL,
        "drills.yaml": json.dumps(
            {"setting": ["controlPlanes=1"], "drills": {"patch": patch, "crash": None}}
        ),
    }
    write_files(tmp_path / "project", files)
    result = run(tmp_path, "matrix", "--config=drills.yaml", "--run")
    assert result.status == 2, result.output[-3000:]
    night, runs = tmp_path / "results" / "out", tmp_path / "results" / "state"
    assert "ValueError: <secret>" in (night / "parts" / "all" / "part.json").read_text()
    journals = [file.read_text() for file in runs.rglob("journal.txt")]
    assert any("<secret> <secret> <secret> <secret>" in journal for journal in journals)
    assert any("of the inventory <secret> <secret> <secret>" in journal for journal in journals)
    assert any("+ true '<secret>'" in journal for journal in journals)
    published = shell.run(
        [sys.executable, "-m", "kubedrill", "report", "--publish"],
        env={"XDG_STATE_HOME": str(runs)},
    )
    site = Path(published.stdout.splitlines()[-1]).parent
    assert find_files_with("Patch <host>", site)
    assert find_files_with(HOST, site) == []
    assert find_files_with(MARK, tmp_path / "results") == []

    (report,) = night.rglob("*-maintenance/report.json")
    assert "Patch <host>" in report.read_text()
    assert find_files_with(HOST, runs)
    assert find_files_with(HOST, night) == []
    assert not [*night.rglob("*.txt"), *night.rglob("*.log")]
