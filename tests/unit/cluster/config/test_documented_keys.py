"""Every key in the manual's table can be set from a file, to every value that the table names."""

import re
from pathlib import Path
from typing import Any

import pytest

from kubedrill.cluster.config import spec, spec_rules
from kubedrill.cluster.loading import spec_loader
from kubedrill.system import paths

PODS = "provider: kubernetes\n"
VM = {
    "driver": "auto",
    "controlPlaneMemory": 0,
    "controlPlaneCpus": 0,
    "workerMemory": 0,
    "workerCpus": 0,
}
NODE = {
    "labels": {"a": "true"},
    "taints": ["a=b:NoSchedule"],
    "ports": [{"nodePort": 30080, "hostPort": 8080, "protocol": "udp"}],
    "mounts": [{"hostPath": "/a", "nodePath": "/b", "readOnly": True}],
}
# For each key: a value as it is typed, and what the spec then has.
VALUES: dict[str, dict[str, Any]] = {
    "name": {"lab": "lab", "shop-2": "shop-2", "1": "1"},
    "provider": {name: name for name in ("docker", "vagrant", "kubernetes")},
    "hostCluster": {
        "{context: big}": {"context": "big", "image": ""},
        "{context: big, image: 'registry.example/node:1'}": {
            "context": "big",
            "image": "registry.example/node:1",
        },
    },
    "controlPlanes": {"1": 1, "3": 3, "5": 5},
    "workers": {"0": 0, "2": 2, "99": 99},
    "hollow": {"0": 0, "3000": 3000},
    "rebootSeconds": {"0": 0, "20": 20, "900": 900},
    "reach": {"all": ["all"], "[192.0.2.0/24, db.example]": ["192.0.2.0/24", "db.example"]},
    "zones": {"0": 0, "9": 9},
    "ipFamily": {name: name for name in ("ipv4", "dual", "ipv6")},
    "podSubnetV6": {"fd00:10:244::/56": "fd00:10:244::/56"},
    "serviceSubnetV6": {"fd00:10:96::/112": "fd00:10:96::/112"},
    "etcd": {"stacked": "stacked", "external": "external"},
    "kubernetes": {"1.32": "1.32"},
    "podSubnet": {"10.244.0.0/16": "10.244.0.0/16"},
    "serviceSubnet": {f"10.96.0.0/{size}": f"10.96.0.0/{size}" for size in (12, 16, 22)},
    "proxyMode": {"iptables": "iptables", "nftables": "nftables", "none": "none"},
    "network": {"flannel": "flannel", "none": "none"},
    "flannelBackend": {"vxlan": "vxlan", "host-gw": "host-gw"},
    "loadBalancer": {"true": True, "false": False, "yes": True, "'True'": True},
    "featureGates": {"{ContextualLogging: true}": {"ContextualLogging": True}},
    "extraArgs": {f"{{{one}: {{v: 4}}}}": {one: {"v": "4"}} for one in spec_rules.COMPONENTS},
    "extraVolumes": {"{scheduler: []}": {"scheduler": []}},
    "patches": {},  # they need files: test_kubeadm_files.py
    "vm": {
        **{
            f"{{driver: {one}}}": {**VM, "driver": one}
            for one in ("auto", "kvm", "emulation", "virtualbox")
        },
        **{f"{{{size}: 2}}": {**VM, size: 2} for size in VM if size != "driver"},
    },
    "nodes": {
        "{worker-1: {labels: {a: true}, taints: ['a=b:NoSchedule'],"
        " mounts: [{hostPath: /a, nodePath: /b, readOnly: true}],"
        " ports: [{nodePort: 30080, hostPort: 8080, protocol: udp, listenAddress: 127.0.0.1}]}}": {
            "worker-1": NODE
        }
    },
}
# Lines without which a value is invalid.
NEEDS = {
    ("proxyMode", "none"): "network: none\n",
    ("provider", "kubernetes"): "hostCluster: {context: big}\n",
    **{("hostCluster", one): PODS for one in VALUES["hostCluster"]},
}
# Words that the table sets as code, and that are not values.
NO_VALUES = {"/readyz", "image", "zone-a", "zone-b"}


def table() -> dict[str, str]:
    """Return the rest of each row, by its key."""
    text = (paths.repository() / "docs/reference/configuration.md").read_text()
    rows = text.partition("| key | default | meaning |\n")[2].partition("\n\n")[0]
    return dict(re.findall(r"^\| `(\w+)` \|(.*)$", rows, flags=re.MULTILINE))


def test_the_table_the_spec_and_this_test_have_the_same_keys() -> None:
    assert (
        set(table())
        == set(VALUES)
        == {spec.key_of(field) for field in spec.ClusterSpec.model_fields} - {"imported"}
    )


@pytest.mark.parametrize("key", VALUES)
def test_every_value_in_the_table_is_tried(key: str) -> None:
    row = re.sub(r"\]\([^)]*\)", "", table()[key])
    named = {
        *re.findall(r"`([^`]+)`", row),
        *re.findall(r"(?<![\w./`:])\d+(?:\.\d+)?(?![\w./`])", row),
    }
    assert named - NO_VALUES <= set(VALUES[key])


@pytest.mark.parametrize(
    ("key", "typed"), [(key, typed) for key, values in VALUES.items() for typed in values]
)
def test_a_file_sets_it(key: str, typed: str, tmp_path: Path) -> None:
    file = tmp_path / "lab.yaml"
    file.write_text(f"{NEEDS.get((key, typed), '')}{key}: {typed}\n")
    assert (
        spec_loader.load(file, {}).model_dump(by_alias=True, mode="json")[key] == VALUES[key][typed]
    )
