"""The fake `Lab` of these tests."""

from __future__ import annotations

import pytest
from controller_lab import ControllerLab


@pytest.fixture
def fake(monkeypatch: pytest.MonkeyPatch) -> ControllerLab:
    return ControllerLab(monkeypatch)
