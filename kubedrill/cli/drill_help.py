"""The help of one drill, with the flags that only some drills have: `scenario NAME --help`."""

from collections.abc import Sequence

from kubedrill.cli import help as help_texts
from kubedrill.cli.commands.endpoint import DRILL_WITH_FAULT_FLAG
from kubedrill.cli.commands.scenario import require_known_drills
from kubedrill.cli.declaration import DrillSection
from kubedrill.cli.task import CommandTask
from kubedrill.drill.run import Scenario, discovery
from kubedrill.production.runbook.runbook_drills import takes_runbook
from kubedrill.system.terminal.console import raw
from kubedrill.system.terminal.terminal_text import printable


def print_help(scenario: CommandTask, names: Sequence[str]) -> None:
    drills = {drill.name: drill for drill in discovery.load_drills(discovery.folders())}
    require_known_drills(names, list(drills))
    for name in names:
        raw(_describe(scenario, drills[name]))
    raw("The flags of all drills: kubedrill scenario --help\n")


def _describe(scenario: CommandTask, drill: Scenario) -> str:
    needs = f"Its cluster (control planes + workers): {discovery.needs(drill)}."
    lines = [f"Usage: kubedrill scenario {drill.name} [FLAGS]", ""]
    lines += help_texts.format_paragraphs([printable(drill.title), printable(needs)])
    lines += help_texts.format_sections(scenario, _list_sections(drill))
    return "\n".join(lines) + "\n"


def _list_sections(drill: Scenario) -> list[str]:
    applies = {
        DrillSection.RUNBOOK: takes_runbook(drill),
        DrillSection.SEARCH: drill.searches,
        DrillSection.FAULT: drill.name == DRILL_WITH_FAULT_FLAG,
        DrillSection.ENDPOINT: drill.endpoint,
        DrillSection.OTHER_CLUSTER: drill.shared,
    }
    return [section for section in DrillSection if applies[section]]
