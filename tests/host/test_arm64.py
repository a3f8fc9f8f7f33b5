"""Check that a cluster comes up and passes hello on an arm64 host: `invoke test --host arm64`."""

from __future__ import annotations

import pytest
from host.cross_build import KUBERNETES
from host.machine import Host
from host.using import kubectl, require_passed

pytestmark = pytest.mark.host


def test_hello(host: Host) -> None:
    host.invoke("up", "--kubernetes", KUBERNETES, "--workers", "1")
    architectures = kubectl(host, "get", "nodes", "--output=jsonpath={.items[*].status.nodeInfo.architecture}")
    assert architectures.stdout == "arm64 arm64"
    require_passed(host.invoke("scenario", "hello", "--name", "lab", check=False))
