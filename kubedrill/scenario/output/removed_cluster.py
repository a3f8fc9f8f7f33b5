"""Take advice out of a run's texts if its cluster is removed before anybody can follow it.

The errors that carry such advice come from all layers, and none of them knows the cluster's fate.
"""

from __future__ import annotations

import re
from dataclasses import replace

from kubedrill.results.run import Requirement
from kubedrill.terminal import program_name

_TASKS = "|".join([*program_name.ON_ONE_CLUSTER, "heal", "status", "checkup", "up --name"])
_VERBS = "get|describe|logs|delete|label|taint|uncordon"
# Matches a clause or line such as 'see why: invoke exec ...', with the separator before it. A
# quoted task of a runbook, and the command line of a failed command, are evidence and do not match.
_ADVICE = re.compile(
    r"(?:; |\n *-> )[^;:\"$\n]*: "
    rf"(?:invoke (?:{_TASKS})\b|kubectl (?:-|(?:{_VERBS}) ))"
    r"(?:'[^'\n]*'|[^;\n])*"
)


def drop_advice(text: str) -> str:
    return _ADVICE.sub("", text)


def drop_from_requirement(requirement: Requirement) -> Requirement:
    measured = drop_advice(requirement.measured)
    return replace(requirement, measured=measured, excuse=drop_advice(requirement.excuse))
