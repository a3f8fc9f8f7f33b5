"""YAML as people and other programs write it, and as Kubernetes' programs read it."""

from __future__ import annotations

import pytest

from kubedrill.errors import BrokenKubeconfig
from kubedrill.kube.access import kubeconfig_yaml
from kubedrill.kube.network import to_yaml

PLAIN = "current-context: a\nclusters:\n- name: a\n  cluster: {server: https://one}\n"


@pytest.mark.parametrize("name", ["n", "Y", "1e3", ".5e3", "-1.E+2", "0o17", "on", "1.10", "null"])
def test_a_name_that_looks_like_another_type_is_quoted(name: str) -> None:
    """kubectl and kubeadm refuse a whole file in which one name is a number or a boolean."""
    root = kubeconfig_yaml.parse(PLAIN)
    kubeconfig_yaml.put(root, "current-context", kubeconfig_yaml.text(name))
    assert f"current-context: '{name}'\n" in kubeconfig_yaml.write(root)
    assert to_yaml([{"value": name}]) == f"value: '{name}'\n"


def test_numbers_and_other_names_stay_plain() -> None:
    assert to_yaml([{"a": 1.5, "b": 7, "c": "no-one", "d": "1e3x", "e": True}]) == (
        "a: 1.5\nb: 7\nc: no-one\nd: 1e3x\ne: true\n"
    )


@pytest.mark.parametrize(
    "text",
    [
        f"{PLAIN}---\n",
        f"---\n{PLAIN}---\n# nothing\n",
        PLAIN.replace("current-context: a", "current-context:\ta\t# mine"),
        PLAIN.replace("- name: a\n", "- name: a\t\n"),
        "x: &x {server: https://one}\n" + PLAIN.replace("{server: https://one}", "{<<: *x}"),
    ],
)
def test_what_kubectl_reads_is_read(text: str) -> None:
    root = kubeconfig_yaml.parse(text)
    assert kubeconfig_yaml.scalar(kubeconfig_yaml.get(root, "current-context")) == "a"
    (one,) = kubeconfig_yaml.items(root, "clusters")
    assert (
        kubeconfig_yaml.scalar(kubeconfig_yaml.get(kubeconfig_yaml.get(one, "cluster"), "server"))
        == "https://one"
    )


def test_a_tab_inside_text_stays() -> None:
    root = kubeconfig_yaml.parse(
        PLAIN.replace("context: a", 'context: "a\tb"') + "extensions:\t[]\n"
    )
    assert kubeconfig_yaml.scalar(kubeconfig_yaml.get(root, "current-context")) == "a\tb"


def test_a_second_kubeconfig_in_the_file_is_not_lost() -> None:
    with pytest.raises(BrokenKubeconfig) as caught:
        kubeconfig_yaml.parse(f"{PLAIN}---\n{PLAIN}")
    assert "another document begins here in line 6" in str(caught.value)
