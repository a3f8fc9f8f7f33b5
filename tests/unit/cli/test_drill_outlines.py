"""Lists read what drills declare without importing them, and never differ from an import."""

import sys
from dataclasses import replace
from pathlib import Path

import pytest

from kubedrill.apps.rehearsal.play.events import EVENTS
from kubedrill.cli import drill_outlines, drill_themes
from kubedrill.cluster.config import versions
from kubedrill.cluster.images.formats import push
from kubedrill.cluster.kubeadm.slow_nodes import NODE_GRACE
from kubedrill.drill.run import Scenario, discovery
from kubedrill.system import shell

IMPORT = "from kubedrill.drill.run import scenario\n"
DRILL = "def mine(lab):\n    'Break mine.'\n"
LITERAL = "@scenario()\ndef plain(lab):\n    'Break it.'\n"


def without_bodies(drills: list[Scenario]) -> list[Scenario]:
    return [replace(drill, body=print) for drill in drills]


def test_the_built_in_drills_are_read_as_they_are_imported() -> None:
    imported = discovery.drills(discovery.built_in_directory())
    assert without_bodies(drill_outlines.read_built_in()) == without_bodies(imported)


@pytest.mark.parametrize(
    "source",
    [
        f"WORKERS = 5\n@scenario(workers=WORKERS)\n{DRILL}",
        f"@scenario(**{{'workers': 5}})\n{DRILL}",
        f"{LITERAL}{DRILL}mine = scenario(workers=5)(mine)\n",
        f"{LITERAL}if True:\n  @scenario(workers=5)\n  def mine(lab): pass\n",
        f"@(lambda drill: drill.within({{'workers': 5}}))\n@scenario()\n{DRILL}",
    ],
)
def test_a_file_that_computes_its_drills_is_imported(
    source: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "mine.py").write_text(IMPORT + source)
    monkeypatch.setattr(discovery, "built_in_directory", lambda: tmp_path)
    mine, *_ = drill_outlines.read_built_in()
    assert (mine.name, mine.needs["workers"]) == ("mine", 5)


def test_literal_values_agree_with_their_sources() -> None:
    drills = {drill.name: drill for drill in drill_outlines.read_built_in()}
    flags = drills["node-failure-default"].needs["extraArgs"]["controllerManager"]
    assert flags == {"node-monitor-grace-period": f"{NODE_GRACE}s"}
    assert drills["upgrade"].needs["kubernetes"] == versions.PREVIOUS
    assert drills["images"].builds == (push.COMPONENT,)
    assert tuple(EVENTS) == drill_themes.EVENT_NAMES


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("line", "slow_module"),
    [
        ("scenario --list", "pydantic"),
        ("rehearse --help", "pydantic"),
        ("course", "docker"),
        ("course --list", "docker"),
        ("matrix --night 1", "kubedrill.api"),
    ],
)
def test_a_list_imports_no_code_for_clusters(line: str, slow_module: str, tmp_path: Path) -> None:
    command = [sys.executable, "-X", "importtime", "-m", "kubedrill", *line.split()]
    result = shell.run(command, cwd=tmp_path, env={"XDG_STATE_HOME": str(tmp_path)})
    assert slow_module not in result.stderr.split()
