"""What is made of the facts about a machine, and when `up` is refused."""

import json
import socket
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from kubedrill.cli.commands import host as machine_commands
from kubedrill.cluster.config.spec import ClusterSpec, load_mapping
from kubedrill.cluster.host import capacity, doctor
from kubedrill.cluster.host import facts as host
from kubedrill.cluster.host.docker import docker_check
from kubedrill.cluster.host.go.go_toolchain import Choice, Toolchain
from kubedrill.cluster.host.kernel import FEATURES, Feature
from kubedrill.cluster.images.prebuilt import official_packages
from kubedrill.system.errors import MissingPrerequisite
from kubedrill.system.terminal.console import Console

GOOD = doctor.Facts(
    docker={
        "ServerVersion": "27.1",
        "OperatingSystem": "Debian",
        "Driver": "overlay2",
        "CgroupVersion": "2",
        "KernelVersion": "6.1",
    },
    kernel="6.1",
    cgroup=2,
    missing_capabilities=(),
    inotify=host.Inotify(1024, 524288),
    memory=host.Memory(16000, 12000),
    disk=100_000,
    features=tuple(Feature(name, "present", "by the configuration") for name in FEATURES),
    kvm=host.Kvm(True, "it ran"),
    no_vms="",
    go=Choice("enough", Toolchain("/go", (1, 26, 8))),
    go_required=(1, 26, 6),
    mmdebstrap=True,
    go_proxy="",
    apt=True,
    official=(),
    root=True,
)


def spec(**given: Any) -> ClusterSpec:
    return load_mapping(given, source="the test")


def without(*names: str) -> tuple[Feature, ...]:
    return tuple(Feature(name, "absent" if name in names else "present", "") for name in FEATURES)


@pytest.mark.parametrize(
    ("given", "built", "expected"),
    [
        ({"controlPlanes": 1, "workers": 2}, True, (700 + 200 + 300, 900)),
        ({"controlPlanes": 1, "workers": 0}, False, (1000, 6300)),
        ({"controlPlanes": 3, "workers": 2}, True, (2100 + 200 + 64 + 300, 1800)),
    ],
)
def test_needs(given: dict[str, Any], built: bool, expected: tuple[int, int]) -> None:
    assert capacity.estimate_needs(spec(**given), built=built) == expected


def test_a_good_machine_has_nothing_to_complain_of() -> None:
    findings = doctor.judge(spec(), GOOD)
    assert {finding.verdict for finding in findings} == {"ok"}
    assert doctor.exit_code(findings) == 0
    assert len({finding.name for finding in findings}) == len(findings) == 15


def test_nodes_of_etcd_count_for_inotify() -> None:
    cluster = spec(controlPlanes=1, workers=2, etcd="external")
    row = next(row for row in doctor.judge(cluster, GOOD) if row.name == "inotify")
    assert "3 etcd nodes needs 192 instances" in row.found


NO_GO = Choice("nothing")


@pytest.mark.parametrize(
    ("change", "built", "name", "verdict"),
    [
        ({"docker": None}, False, "engine", "fail"),
        ({"docker": {"Driver": "vfs"}}, False, "engine", "warn"),
        ({"docker": {"SecurityOptions": ["name=rootless"]}}, False, "engine", "fail"),
        ({"docker": {"SecurityOptions": ["name=userns"]}}, False, "engine", "fail"),
        ({"docker": {"BuildahVersion": "1.43.1"}}, False, "engine", "ok"),
        (
            {"docker": {"BuildahVersion": "1", "SecurityOptions": ["name=rootless"]}},
            False,
            "engine",
            "fail",
        ),
        (
            {"docker": {"KernelVersion": "6.12.5-linuxkit", "Architecture": "aarch64"}},
            False,
            "engine",
            "ok",
        ),
        ({"missing_capabilities": None}, False, "capabilities", "ok"),
        ({"missing_capabilities": ("SYS_RESOURCE",)}, False, "capabilities", "ok"),
        ({"missing_capabilities": ("SYS_ADMIN",)}, False, "capabilities", "fail"),
        ({"inotify": host.Inotify(64, 524288), "root": False}, False, "inotify", "ok"),
        ({"memory": host.Memory(16000, 1000)}, False, "memory", "fail"),
        ({"disk": 5000}, False, "disk", "fail"),
        ({"disk": 5000}, True, "disk", "ok"),
        ({"unwritable": ("/home/me/.cache: Read-only file system",)}, True, "folders", "fail"),
        ({"features": without("netem", "ipvs")}, False, "kernel", "warn"),
        ({"features": without("vxlan")}, False, "kernel", "fail"),
        ({"kvm": host.Kvm(False, "no")}, False, "KVM", "warn"),
        ({"kvm": host.Kvm(False, "no"), "uses_virtualbox": True}, False, "KVM", "ok"),
        ({"no_vms": "this machine's distribution has no package vagrant"}, False, "VMs", "warn"),
        ({"go": NO_GO}, False, "Go", "ok"),
        ({"go": Choice("fetches", Toolchain("/go", (1, 22, 0)))}, False, "Go", "ok"),
        ({"mmdebstrap": False, "base_image": "ubuntu:24.04"}, False, "mmdebstrap", "ok"),
        ({"mmdebstrap": False, "base_image": ""}, False, "mmdebstrap", "warn"),
        ({"go_proxy": "no such host"}, False, "Go modules", "warn"),
        ({"apt": False}, False, "apt", "warn"),
        ({"official": ("dl.k8s.io",)}, False, "Kubernetes sites", "warn"),
    ],
)
def test_one_thing_amiss(change: dict[str, Any], built: bool, name: str, verdict: str) -> None:
    findings = doctor.judge(spec(), replace(GOOD, **change), built=built)
    assert [finding.verdict for finding in findings if finding.name == name] == [verdict]
    assert {finding.verdict for finding in findings if finding.name != name} == {"ok"}
    assert doctor.exit_code(findings) == (verdict == "fail")
    assert all(finding.follows for finding in findings if finding.verdict != "ok")


def test_a_cluster_without_vxlan_needs_no_vxlan() -> None:
    findings = doctor.judge(
        spec(flannelBackend="host-gw"), replace(GOOD, features=without("vxlan"))
    )
    assert doctor.exit_code(findings) == 0


def test_a_kernel_that_cannot_enforce_policies_is_named() -> None:
    (row,) = [
        one
        for one in doctor.judge(spec(), replace(GOOD, features=without("nfqueue")))
        if one.name == "kernel"
    ]
    assert "network policies are not enforced" in row.follows


def test_sources_that_were_not_tried_have_no_row() -> None:
    facts = replace(GOOD, go_proxy=None, apt=None, official=None)
    names = [finding.name for finding in doctor.judge(spec(), facts)]
    assert not {"Go modules", "apt", "Kubernetes sites"} & set(names)


def proc_with(root: Path, instances: int, watches: int = 524288) -> Path:
    folder = root / "sys/fs/inotify"
    folder.mkdir(parents=True)
    (folder / "max_user_instances").write_text(f"{instances}\n")
    (folder / "max_user_watches").write_text(f"{watches}\n")
    return root


def check(
    proc: Path, *, memory: int = 8000, disk: int = 50_000, root: bool = False, **given: Any
) -> None:
    capacity.preflight(
        spec(**given),
        proc=proc,
        root=root,
        memory=lambda: host.Memory(16000, memory),
        free_disk=lambda _: disk,
    )


def test_preflight_passes_where_there_is_room(tmp_path: Path) -> None:
    check(proc_with(tmp_path, 512))


def test_preflight_says_how_much_is_needed_and_how_much_there_is(tmp_path: Path) -> None:
    with pytest.raises(MissingPrerequisite) as raised:
        check(proc_with(tmp_path, 512), memory=900, disk=100)
    assert raised.value.evidence == (
        "memory: 1200 MiB are needed, 900 MiB are available",
        "disk: 6900 MiB are needed, 100 MiB are free",
    )


def test_preflight_leaves_inotify_limits_to_the_nodes_if_it_is_not_root(tmp_path: Path) -> None:
    proc = proc_with(tmp_path, 128)
    check(proc, workers=5)
    assert host.inotify_limits(proc=proc).instances == 128


def test_preflight_raises_inotify_limits_as_root(tmp_path: Path) -> None:
    proc = proc_with(tmp_path, 128, 8192)
    check(proc, root=True)
    assert host.inotify_limits(proc=proc) == host.Inotify(1024, 524288)


def test_preflight_raises_them_as_far_as_many_nodes_need(tmp_path: Path) -> None:
    proc = proc_with(tmp_path, 1024)
    check(proc, root=True, workers=40, memory=16000)
    assert host.inotify_limits(proc=proc).instances == 41 * 32


def test_a_default_cluster_needs_no_more_than_the_kernel_gives(tmp_path: Path) -> None:
    check(proc_with(tmp_path, 128))


@pytest.mark.thorough
def test_where_docker_is_silent_the_table_says_so(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    """The first thing that somebody runs whose machine has nothing yet."""
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/nobody.sock")
    monkeypatch.setattr(doctor.go_toolchain, "find_installed", lambda: ())
    monkeypatch.setattr(doctor, "_archive_offers_systemd", lambda: True)
    monkeypatch.setattr(official_packages, "unreachable", lambda: ())
    assert machine_commands.doctor(Console(), None, None, None, as_json=False) == 1
    assert "run: kubedrill setup" in capsys.readouterr().out


def test_a_docker_elsewhere_is_started_there(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """What this host has says nothing about the other one."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))  # nobody listens
        monkeypatch.setenv("DOCKER_HOST", f"tcp://127.0.0.1:{held.getsockname()[1]}")
        monkeypatch.setattr(official_packages, "unreachable", lambda: ())
        assert machine_commands.doctor(Console(), None, None, None, as_json=True) == 1
    (row,) = (one for one in json.loads(capsys.readouterr().out) if one["verdict"] == "fail")
    assert (row["name"], row["follows"]) == ("engine", docker_check.START_DOCKER_HOST_HINT)


def test_what_is_added_needs_room_for_itself_alone(tmp_path: Path) -> None:
    proc = proc_with(tmp_path, 1024)

    def one_more(memory: int) -> None:
        capacity.preflight(
            spec(workers=3),
            beside=spec(workers=2),
            built=True,
            proc=proc,
            root=False,
            memory=lambda: host.Memory(16000, memory),
            free_disk=lambda _: capacity.NODE_DISK_MIB,
        )

    with pytest.raises(MissingPrerequisite) as refused:
        one_more(50)
    assert list(refused.value.evidence) == [
        f"memory: {capacity.WORKER_MIB} MiB more are needed, 50 MiB are available"
    ]
    one_more(capacity.WORKER_MIB)


def test_hollow_nodes_take_memory_too() -> None:
    small, large = (capacity.estimate_needs(spec(hollow=count))[0] for count in (0, 2000))
    assert large - small == 1000
    assert capacity.describe(spec(hollow=2000)) == "a cluster of 1+2 nodes and 2000 hollow nodes"
