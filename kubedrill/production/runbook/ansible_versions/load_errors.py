"""Name `--ansible` if another version may load a playbook that the chosen one refuses."""

from __future__ import annotations

import re

from kubedrill.production.runbook.ansible_versions.releases import RELEASES

_REMOVED = re.compile(r"has been removed|was removed (from|in)")
# Either too new or too old for this version, or misspelled.
_UNKNOWN = re.compile(
    r"couldn't resolve module|is not a valid attribute for|the callback \S+ was not found"
)


def list_advice(error: str, chosen: str) -> list[str]:
    """Return advice for an error message of Ansible; none if no other version can help."""
    versions = list(RELEASES)
    position = versions.index(chosen)
    if _REMOVED.search(error):
        others = versions[:position]
    elif _UNKNOWN.search(error):
        others = [version for version in versions if version != chosen]
    else:
        return []
    if not others:
        return []
    flags = " or ".join(f"--ansible {version}" for version in others)
    return [f"if it is written for another ansible-core than {chosen}, add {flags}"]
