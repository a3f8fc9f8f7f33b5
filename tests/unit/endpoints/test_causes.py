"""A slow failover gets the setting that explains it, and no setting that does not."""

from __future__ import annotations

from pathlib import Path

import pytest
from endpoint_setups import variant

from kubedrill.endpoints import causes, directory, layout
from kubedrill.endpoints.causes import UNKNOWN, Harm, Observed


@pytest.mark.parametrize(
    ("name", "harm", "failing", "moved", "cause"),
    [
        ("kubeadm", Harm.PROXY_DIES, 33, 32, "first/keepalived.conf:7: 10 failed checks, 3 s apart, take 30 s"),
        ("kubeadm", Harm.PROXY_DIES, 33, 4, UNKNOWN),
        ("kubeadm", Harm.PROXY_DIES, 60, None, UNKNOWN),
        ("kubeadm", Harm.POWER, 12, 4, "3 failed checks, 2 s apart, that wait 2 s each, take up to 12 s"),
        ("kubeadm", Harm.API_STOPS, 60, None, UNKNOWN),
        ("advised", Harm.POWER, 4, 4, "3 missed adverts, 1 s apart"),
        ("small-weight", Harm.PROXY_DIES, 60, None, "-2 cannot close a gap of 50 between priorities; set `weight -60`"),
        ("large-weight", Harm.PROXY_DIES, 60, None, UNKNOWN),
        ("no-check", Harm.API_STOPS, 60, None, "nothing checks the API server"),
        ("no-check", Harm.POWER, 60, None, UNKNOWN),
        ("keepalived", Harm.API_HANGS, 60, None, UNKNOWN),
        ("slow-checks", Harm.POWER, 43, None, "2 failed checks, 15 s apart, that wait 10 s each, take up to 50 s"),
        ("default", Harm.POWER, 43, None, UNKNOWN),
        ("kubespray", Harm.API_HANGS, 60, None, "nginx checks no server"),
    ],
)
def test_the_cause(tmp_path: Path, name: str, harm: Harm, failing: float, moved: float | None, cause: str) -> None:
    arranged = layout.arrange(directory.read(variant(name, tmp_path)))
    (found,) = causes.explain(arranged, Observed(harm, "control-plane-1", failing, bool(arranged.floating), moved))
    assert cause in found


def test_a_weight_equal_to_the_gap_is_too_small(tmp_path: Path) -> None:
    files = variant("small-weight", tmp_path)
    first = Path(files, "first/keepalived.conf")
    first.write_text(first.read_text().replace("priority 150", "priority 102"))
    seen = Observed(Harm.PROXY_DIES, "control-plane-1", 60, was_holder=True)
    (found,) = causes.explain(layout.arrange(directory.read(files)), seen)
    assert "a weight of -2 cannot close a gap of 2" in found


@pytest.mark.parametrize(("name", "cause"), [("deaf-peers", "differ in virtual_router_id"), ("kubeadm", UNKNOWN)])
def test_why_two_nodes_hold_the_address(tmp_path: Path, name: str, cause: str) -> None:
    assert cause in causes.explain_holders(layout.arrange(directory.read(variant(name, tmp_path))))
