"""A rehearsal leaves the Helm releases and the API server of a named cluster as they were."""

import contextlib
from unittest.mock import MagicMock

import pytest

from kubedrill.apps.rehearsal.install import adjustments, admission, applier
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.system.shell import Result


def test_a_release_of_the_same_name_is_a_conflict() -> None:
    lab, plan, helm = MagicMock(read=lambda read: read()), MagicMock(), MagicMock(namespace="shop")
    plan.settings.timeout, helm.name = "1m", "cart"
    lab.api.items.return_value = [{"metadata": {"name": "sh.helm.release.v1.cart.v17"}}]
    lab.kubectl_retrying.return_value = lab.kubectl.return_value = Result(0, "", "")
    installer = applier.Applier(
        lab, MagicMock(is_borrowed=True), MagicMock(), plan, leave_in_place=True, moves_dns=True
    )
    with pytest.raises(Inconclusive, match=r"Helm release .*cart"):
        installer._register_removal([], [], [], helm)


def test_the_api_server_loses_its_admission_flags(monkeypatch: pytest.MonkeyPatch) -> None:
    lab, apply_with_undo = MagicMock(), MagicMock()
    lab.cluster.spec.version.return_value = "v1.34.3"
    monkeypatch.setattr(adjustments, "apply_with_undo", apply_with_undo)
    monkeypatch.setattr(adjustments, "add_objects", lambda *_: contextlib.nullcontext())
    monkeypatch.setattr(admission, "perform", MagicMock())
    with admission.install_policies(
        lab, MagicMock(is_borrowed=True), {}, admission.Scope([], ()), leave_in_place=False
    ):
        assert (
            "--feature-gates=MutatingAdmissionPolicy=true"
            in apply_with_undo.call_args.args[1].flags
        )
        apply_with_undo.return_value.__exit__.assert_not_called()
    apply_with_undo.return_value.__exit__.assert_called_once()
