"""The doctor's warning about AppArmor profiles of the host, on copies of the kernel's files."""

from pathlib import Path

import pytest

from kubedrill.cluster.config.spec import load_mapping
from kubedrill.cluster.host import apparmor, doctor, facts, kernel
from kubedrill.cluster.host.docker.docker_host import DockerHost
from kubedrill.cluster.host.finding import DoctorFinding
from kubedrill.cluster.host.vms import setup_vms, vm_drivers
from kubedrill.system import paths

MYSQL = "/usr/sbin/mysqld"


@pytest.fixture(autouse=True)
def loaded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the directory of loaded profiles. The list that only root can read is missing."""
    monkeypatch.setattr(apparmor, "PROFILES_DIRECTORY", tmp_path / "policy" / "profiles")
    monkeypatch.setattr(vm_drivers, "kvm", lambda: facts.Kvm(True, "it ran"))
    monkeypatch.setattr(kernel, "kernel_features", tuple)
    monkeypatch.setattr(setup_vms, "why_unavailable", str)
    return apparmor.PROFILES_DIRECTORY


def load(loaded: Path, name: str, mode: str = "enforce") -> Path:
    directory = loaded / f"{name.strip('/').replace('/', '.')}.7"
    directory.mkdir(parents=True)
    (directory / "name").write_text(f"{name}\n")
    (directory / "mode").write_text(f"{mode}\n")
    return directory


def rows(provider: str = "docker") -> list[DoctorFinding]:
    spec = load_mapping({"provider": provider}, source="the test")
    findings = doctor.examine(spec, docker_info=lambda: None, network=False, nodes=DockerHost())
    return [finding for finding in findings if finding.name == "AppArmor"]


def test_mysql_gets_a_warning_with_the_command_of_the_manual_and_its_cost(loaded: Path) -> None:
    load(loaded, MYSQL)
    (row,) = rows()
    command = f"printf {MYSQL} | sudo tee /sys/kernel/security/apparmor/.remove"
    assert row.verdict == "warn"
    assert MYSQL in row.found
    assert row.follows.endswith(command)
    assert "your machine's own mysqld" in row.follows
    assert command in (paths.repository() / "docs/reference/platforms.md").read_text()


def test_the_stock_profile_of_curl_gets_a_warning(loaded: Path) -> None:
    load(loaded, "curl")
    (row,) = rows()
    assert row.follows.endswith("printf curl | sudo tee /sys/kernel/security/apparmor/.remove")


def test_all_servers_share_one_row(loaded: Path) -> None:
    for name in ("named", "/usr/sbin/slapd", "docker-default"):
        load(loaded, name)
    (row,) = rows()
    assert row.follows.count("| sudo tee") == 2
    assert "named" in row.found
    assert "slapd" in row.found


@pytest.mark.parametrize(
    ("name", "mode"),
    [(MYSQL, "complain"), (MYSQL, "unconfined"), ("rsyslogd", "enforce"), ("/usr/bin/man", "kill")],
)
def test_harmless_profiles_get_no_warning(loaded: Path, name: str, mode: str) -> None:
    load(loaded, name, mode)
    assert rows() == []


def test_a_host_without_loaded_profiles_gets_no_warning() -> None:
    """The kernel lists no profile whose file is empty, as MariaDB's is, or disabled."""
    assert rows() == []


def test_a_profile_that_vanishes_hides_no_other(loaded: Path) -> None:
    (load(loaded, "named") / "mode").unlink()
    load(loaded, MYSQL)
    assert apparmor.list_confining_profiles() == (MYSQL,)


def test_nodes_in_vms_get_no_warning(loaded: Path) -> None:
    load(loaded, MYSQL)
    assert rows("vagrant") == []


def test_remote_docker_gets_no_warning(loaded: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    load(loaded, MYSQL)
    monkeypatch.setattr(DockerHost, "is_local", False)
    monkeypatch.setattr(DockerHost, "free_disk", lambda _: facts.free_disk)
    assert rows() == []
