"""A computer that is much slower than usual: the components get other settings,
which their version must know.
"""

from __future__ import annotations

import pytest

from kubedrill.clusters import down, up
from kubedrill.clusters.cluster import Platform
from kubedrill.clusters.health import status
from kubedrill.loading import spec_loader
from kubedrill.providers import speed
from kubedrill.terminal.console import Console

pytestmark = [pytest.mark.engine, pytest.mark.cluster]


@pytest.mark.usefixtures("user_config")
def test_a_cluster_comes_up(
    place: Platform, console: Console, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(speed, "measure_this_machine", lambda: 5.0)
    asked = spec_loader.load(None, {"controlPlanes": 1, "workers": 1, "name": "test-slow"})
    try:
        made = up.up(place, asked, console)
        assert made.slow == 5
        assert status.cluster_status(made).healthy
    finally:
        down.down(place.provider, asked.name, console)
