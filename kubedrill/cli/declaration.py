"""What kubedrill must know about a command beyond its flags. Imports nothing slow."""

from __future__ import annotations

import enum
import itertools
import re
from collections.abc import Mapping, Sequence
from typing import Any, Generic, NamedTuple, TypeVar

_Choice = TypeVar("_Choice")

# The effect of a command that changes nothing. `--dry` runs such a command.
READS_ONLY = "only read"


class HelpGroup(enum.Enum):
    """A part of `kubedrill --help`. Daily commands come first, each with its summary."""

    DAILY = "Daily"
    CLUSTERS = "Clusters"
    NODES = "Nodes"
    APPLICATIONS = "Applications"
    DRILLS = "Drills"
    MACHINE = "Your machine"
    CONTRIBUTORS = "Contributors"


class DefaultCluster(enum.Enum):
    """The cluster that a command takes without --name."""

    # The command works on none of kubedrill's clusters.
    NONE = enum.auto()
    # $KUBEDRILL_NAME, else lab. For commands that delete data: they never guess.
    NAMED = enum.auto()
    # As NAMED, but the command also works if that cluster does not exist.
    OPTIONAL = enum.auto()
    # $KUBEDRILL_NAME, else lab if it exists, else the only cluster.
    ONLY_ONE = enum.auto()
    # The command chooses by itself: all clusters, a new one, or the one in a file.
    OWN_CHOICE = enum.auto()
    # $KUBEDRILL_NAME, else as OWN_CHOICE.
    VARIABLE = enum.auto()


class ByFlag(Generic[_Choice]):
    """A choice that depends on flags. The first of the listed flags that the user gave decides."""

    def __init__(self, otherwise: _Choice, /, **by_flag: _Choice) -> None:
        self.otherwise = otherwise
        self.by_flag = by_flag

    def choose(self, flags: Mapping[str, Any]) -> _Choice:
        """Return the choice for the flags of one call."""
        for flag, choice in self.by_flag.items():
            if flags[flag]:
                return choice
        return self.otherwise

    def choices(self) -> list[_Choice]:
        """Return all choices that are possible."""
        return [self.otherwise, *self.by_flag.values()]


class Declaration(NamedTuple):
    """The facts about one command. `task` in task.py explains each."""

    group: HelpGroup | None
    rank: int
    cluster: ByFlag[DefaultCluster]
    effect: ByFlag[str]
    values: Mapping[str, str]
    command_may_follow: bool
    sections: Mapping[str, Sequence[str]] = {}

    @property
    def needs_cluster(self) -> bool:
        """Whether the command works on an existing cluster of kubedrill's, and on no other."""
        if DefaultCluster.NONE in self.cluster.choices():
            return False
        return self.cluster.otherwise in (DefaultCluster.NAMED, DefaultCluster.ONLY_ONE)

    def flags_in_sections(self) -> list[str]:
        """Return the flags of all sections of the help."""
        return list(itertools.chain.from_iterable(self.sections.values()))

    def flags_in_effects(self) -> list[str]:
        """Return the flags that choose an effect, or whose values an effect shows."""
        fields = re.findall(r"\{(.*?)\}", " ".join(self.effect.choices()))
        return [*self.effect.by_flag, *(field for field in fields if field != "cluster")]


class InvalidDeclaration(TypeError):
    """The declaration of a command is incomplete, or contradicts its function."""

    def __init__(self, command: str, problem: str) -> None:
        super().__init__(f"the command '{command}' {problem}")
