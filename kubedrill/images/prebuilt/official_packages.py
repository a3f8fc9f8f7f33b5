"""Find out whether the official sites respond, and which Kubernetes versions they have."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import requests

from kubedrill._renamed import moved_names
from kubedrill.host import tls
from kubedrill.images.prebuilt.official_downloads import mirror as mirror
from kubedrill.images.prebuilt.official_downloads import sites as sites

# Seconds until a site counts as unreachable.
_PATIENCE = 3
# Seconds for a file of a site that has responded. dl.k8s.io has taken 30 (kubernetes/k8s.io issue
# 9052).
_SLOW_FILE = 35
# Answers of a proxy or a mirror that does not reach the site behind it.
_GATEWAY_ERRORS = (502, 503, 504)


def reachable() -> bool:
    """Return whether all `sites` answer, through this host's HTTP proxy if it uses one."""
    return not unreachable()


def unreachable() -> tuple[str, ...]:
    """Return the `sites` that do not answer.

    All are asked at the same time, because a blocked one takes 3 s.
    """
    asked = sites()
    with ThreadPoolExecutor(max_workers=len(asked)) as pool:
        answers = list(pool.map(_answers, asked))
    return tuple(site for site, answer in zip(asked, answers, strict=True) if not answer)


def _answers(site: str) -> bool:
    try:
        return tls.session().head(site, timeout=_PATIENCE).status_code not in _GATEWAY_ERRORS
    except requests.RequestException:
        return False


def newest_patch(minor: str) -> str | None:
    """Return the newest release of a Kubernetes minor version: '1.34' gives 'v1.34.9'."""
    url = f"{mirror() or 'https:/'}/dl.k8s.io/release/stable-{minor}.txt"
    try:
        answer = tls.session().get(url, timeout=(_PATIENCE, _SLOW_FILE))
    except requests.RequestException:
        return None
    version = answer.text.strip()
    # A network with a login page answers every request with that page.
    return version if answer.ok and re.fullmatch(rf"v{re.escape(minor)}\.[0-9]+", version) else None


# Released names that have moved to other modules.
_MOVED = {
    "MIRROR": "kubedrill.images.prebuilt.official_downloads",
    "Packages": "kubedrill._compat.images",
    "SITES": "kubedrill.config.versions:OFFICIAL",
    "unpack": "kubedrill.images.prebuilt.official_downloads",
}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
