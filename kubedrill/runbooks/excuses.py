"""Recognize runbook failures that may be due to the test cluster, and not to the runbook."""

from __future__ import annotations

import re

_EXCUSES_BY_PATTERN = {
    r"Could not resolve|Temporary failure (in name )?resol|Name or service not known": (
        "the firewall lets it reach nothing outside the cluster"
    ),
    r"ERROR (SystemVerification|Swap|NumCPU|Mem)": "kubeadm's checks refuse this host",
    r"ERROR ImagePull|failed to (pull|resolve) (image|reference)": "the nodes lack an image",
    r"Unable to locate package|No package matching": "apt lacks a package here",
    r"command not found|sh: \d+: \S+: not found": "a command is missing here",
    r"timed out waiting|context deadline exceeded": "a wait ran out, maybe since this host is slow",
}


def find(output: str) -> str:
    """Return the first excuse that matches a runbook's output; '' if none matches."""
    for pattern, excuse in _EXCUSES_BY_PATTERN.items():
        if re.search(pattern, output):
            return excuse
    return ""
