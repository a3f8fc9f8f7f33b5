"""The whole output of `checkup`, in each format, for objects that trigger every rule."""

import json
import shutil
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml
from documented import DOCS

import kubedrill
from kubedrill.apps.checkup import rules
from kubedrill.cli.main import program
from kubedrill.cluster.kube.access.login import Login

SAMPLES = Path(__file__).parents[3] / "data" / "checkup"
SOURCES = {"files": ("--filename", "files.yaml"), "cluster": ("--context", "prod")}
SUFFIXES = {"text": "txt", "json": "json", "sarif": "sarif", "markdown": "md"}

Checkup = Callable[..., str]
Golden = Callable[[str, str], None]


@pytest.fixture
def checkup(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> Checkup:
    """Run the command beside files.yaml, with a cluster that has the objects of cluster.yaml."""
    monkeypatch.chdir(tmp_path)
    shutil.copy(SAMPLES / "files.yaml", tmp_path)

    def kubectl(*_words: str) -> SimpleNamespace:
        items = list(yaml.safe_load_all((SAMPLES / "cluster.yaml").read_text()))
        return SimpleNamespace(stdout=json.dumps({"items": items}))

    login = SimpleNamespace(context="prod", kubectl=kubectl, begin=lambda: None)
    monkeypatch.setattr(Login, "of", lambda *_: login)

    def run(*words: str) -> str:
        with pytest.raises(SystemExit, match="1"):
            program().run(["kubedrill", "checkup", *words])
        return capsys.readouterr().out.replace(f'"{kubedrill.__version__}"', '"VERSION"')

    return run


@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize("form", SUFFIXES)
def test_the_output(checkup: Checkup, golden: Golden, source: str, form: str) -> None:
    golden(f"checkup/{source}.{SUFFIXES[form]}", checkup(*SOURCES[source], "--format", form))


def test_the_component_for_files(checkup: Checkup, golden: Golden) -> None:
    checkup(*SOURCES["files"], "--patch", "fixes")
    texts = [f"==> {file} <==\n{file.read_text()}" for file in sorted(Path("fixes").iterdir())]
    golden("checkup/component.txt", "\n".join(texts))


def test_the_patches_for_a_cluster(checkup: Checkup, golden: Golden) -> None:
    checkup(*SOURCES["cluster"], "--patch", "fixes.yaml")
    golden("checkup/patches.yaml", Path("fixes.yaml").read_text())


def test_the_samples_trigger_every_rule(checkup: Checkup) -> None:
    triggered = set()
    for flags in SOURCES.values():
        findings = json.loads(checkup(*flags, "--format", "json"))["findings"]
        triggered.update(finding["rule"] for finding in findings)
    # test_releases.py has the cases of the rules that need two versions.
    of_one_version = [
        name for name, rule in rules.RULES.items() if "releases" not in rule.check.__module__
    ]
    # See tests/cluster/checkup/test_checkup_charts.py.
    need_a_chart = {"new-password", "not-owned", "stale-crd"}
    missing = sorted(set(of_one_version) - need_a_chart - triggered)
    assert not missing, (
        f"add objects that trigger {missing} to files.yaml or cluster.yaml in {SAMPLES}, "
        f"then run: pytest {__file__} --update-golden"
    )


def test_the_manual_has_the_table_of_rules(golden: Golden) -> None:
    page = DOCS / "reference" / "checkup.md"
    head = "| rule | severity | what it finds | the patch |\n|---|---|---|---|\n"
    before, _, rest = page.read_text().partition(head)
    rows = [
        f"| `{rule.name}` | {rule.severity} | {rule.about} | {rule.fix} |\n"
        for rule in rules.RULES.values()
    ]
    golden(str(page), before + head + "".join(rows) + rest[rest.index("\n`refused`") :])
