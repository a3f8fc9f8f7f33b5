"""A wait never reads as a fact."""

from __future__ import annotations

import pytest

from kubedrill.system import wait_words


@pytest.mark.parametrize(
    ("state", "words"),
    [
        ("all workloads are ready", "for all workloads to be ready"),
        (
            "the API responds through the load balancer",
            "for the API to respond through the load balancer",
        ),
        ("etcd has another leader", "for etcd to have another leader"),
        ("writes stop", "for writes to stop"),
        ("a new pod is scheduled and runs", "until a new pod is scheduled and runs"),
        ("the API does not respond", "until the API does not respond"),
        ("pigs fly", "until pigs fly"),
    ],
)
def test_a_state(state: str, words: str) -> None:
    assert wait_words.describe_wait_for_state(state) == f"waiting {words}"


@pytest.mark.parametrize(
    ("title", "words"),
    [
        ("lab-worker-1: started", "waiting for lab-worker-1 to start"),
        ("lab-worker-1: kubeadm join", "waiting for kubeadm join on lab-worker-1"),
        ("flannel applied", "waiting for flannel to be applied"),
        ("loaded shop:1", "waiting for shop:1 to be loaded"),
        ("CoreDNS", "waiting for CoreDNS"),
        ("lab-etcd-1: removed from etcd", "waiting for the step 'lab-etcd-1: removed from etcd'"),
        ("saving to a.tar", "saving to a.tar"),
    ],
)
def test_a_step(title: str, words: str) -> None:
    assert wait_words.describe_wait_for_step(title) == words


def test_only_the_first_line_of_the_present_is_shown() -> None:
    assert (
        wait_words.append_observed_state("waiting for it", "no\n    evidence")
        == "waiting for it; now: no"
    )
    assert wait_words.append_observed_state("waiting for it", "") == "waiting for it"
