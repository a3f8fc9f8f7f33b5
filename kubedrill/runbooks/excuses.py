"""Recognize runbook failures that may be due to the test cluster, and not to the runbook."""

from __future__ import annotations

import re

_LACKS_BY_PATTERN = {
    r"ERROR (SystemVerification|Swap|NumCPU|Mem)": "kubeadm's checks refuse this host",
    r"ERROR ImagePull|failed to (pull|resolve) (image|reference)": "the nodes lack an image",
    r"Unable to locate package|No package matching": "apt lacks a package here",
    r"command not found|sh: \d+: \S+: not found": "a command is missing here",
}
_TIMEOUT = re.compile(r"timed out waiting|context deadline exceeded")


def find(output: str) -> str:
    """Return the first excuse that matches a runbook's output; '' if none matches.

    What the firewall has blocked is not guessed from the output: `blocked.py` reads it.
    """
    timeout = "a wait ran out, maybe since this host is slow" if _TIMEOUT.search(output) else ""
    return find_lack(output) or timeout


def find_lack(output: str) -> str:
    """Return what a runbook needed, and the test cluster lacks; '' if its output shows nothing."""
    for pattern, lack in _LACKS_BY_PATTERN.items():
        if re.search(pattern, output):
            return lack
    return ""
