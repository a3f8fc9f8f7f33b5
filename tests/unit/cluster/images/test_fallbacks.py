"""No failure ends a build while another base or source is left, and none is repeated."""

import errno
import re
import tarfile
from pathlib import Path
from typing import Any

import pytest
from build_world import SUITE, UBUNTU, Machine

from kubedrill.cluster.config import parts
from kubedrill.cluster.config.versions import DEFAULT
from kubedrill.cluster.images import build
from kubedrill.cluster.images.saved import loaded
from kubedrill.cluster.images.selection import failures
from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.nodes.docker.refusals import Refused
from kubedrill.cluster.operate import unproven_builds
from kubedrill.system.errors import (
    BuildFailed,
    CommandFailed,
    DaemonUnavailable,
    KubedrillError,
    StepFailed,
    TimedOut,
)

USUAL, LAST = ("packages", "ubuntu-noble"), ("conda-forge", "debian-bookworm")
FLAG = {"extraArgs": {"apiserver": {"no-such-flag": "1"}}}


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch) -> Machine:
    """A machine with the internet."""
    made = Machine(monkeypatch)
    made.bases, made.official = [UBUNTU, SUITE], {"1.37": "v1.37.40"}
    return made


def way(built: build.Built) -> tuple[str, str]:
    return built.source, parts.find(built.store.parts, parts.BASE).version


@pytest.mark.parametrize(
    ("failing", "expected"),
    [
        ({"base on ubuntu"}, ("packages", "debian-bookworm")),
        ({"node image on ubuntu"}, ("packages", "debian-bookworm")),
        ({"store of official on ubuntu"}, ("packages", "debian-bookworm")),
        ({"official kubernetes"}, ("conda-forge", "ubuntu-noble")),
        ({"store of official"}, ("conda-forge", "ubuntu-noble")),
        ({"base on ubuntu", "official runc"}, LAST),
    ],
)
def test_a_failure_leads_to_the_next_way_and_is_not_repeated(
    machine: Machine, failing: set[str], expected: tuple[str, str]
) -> None:
    machine.fails = failing
    built = machine.ensure(DEFAULT, sites=True)
    assert way(built) == expected
    assert (machine.ensure(DEFAULT), machine.got) == (built, [])
    assert built.store.volume in build.wanted(machine.docker, None), "so `kubedrill prune` keeps it"


def test_one_line_names_the_failure_and_its_log(machine: Machine) -> None:
    output = "".join(f"line {number}\n" for number in range(100))

    def failed(what: str) -> Exception:
        error = BuildFailed(f"{what} failed", evidence=["line 98", "line 99"])
        error.__cause__ = CommandFailed("sh base.sh", 1, output, "a container")
        return error

    machine.fails, machine.error = {"base on ubuntu"}, failed
    machine.ensure(DEFAULT, sites=True)
    start = "the nodes' software comes from packages on debian bookworm by mmdebstrap instead"
    (log,) = re.fullmatch(
        rf"{start}: base failed: line 99 \(log: (.+)\)", machine.messages[1]
    ).groups()
    assert output in Path(log).read_text()
    assert len(machine.messages) == 2


@pytest.mark.parametrize("kind", [KubedrillError, tarfile.ReadError, ValueError, FileNotFoundError])
def test_every_kind_of_failure_counts(machine: Machine, kind: type[Exception]) -> None:
    machine.fails, machine.error = {"official containerd"}, kind
    assert machine.ensure(DEFAULT, sites=True).source == "conda-forge"


@pytest.mark.parametrize(
    "error",
    [
        DaemonUnavailable("Docker does not respond"),
        OSError(errno.ENOSPC, "full"),
        BuildFailed("could not unpack", evidence=["write /store/x: no space left on device"]),
    ],
)
def test_a_failure_of_this_machine_ends_the_build(machine: Machine, error: Exception) -> None:
    machine.fails, machine.error = {"base on ubuntu"}, lambda _: error
    with pytest.raises(type(error)):
        machine.ensure(DEFAULT, sites=True)
    assert machine.got.count("base") == 1
    assert failures.is_caused_by_host(error)


def test_a_missing_download_builds_no_other_base(machine: Machine) -> None:
    machine.fails = {"official kubernetes"}
    with pytest.raises(BuildFailed, match="official kubernetes failed"):
        machine.ensure(DEFAULT, "packages")
    assert machine.got.count("base") == 1


def test_a_named_source_takes_the_next_base_but_no_other_source(machine: Machine) -> None:
    machine.fails = {"store of official"}
    with pytest.raises(BuildFailed, match="store of official failed"):
        machine.ensure(DEFAULT, "packages")
    machine.fails = {"base on ubuntu"}
    assert way(machine.ensure(DEFAULT, "conda-forge")) == LAST


def test_a_base_alone_falls_back_too(machine: Machine) -> None:
    """With Docker in a VM, `up` needs a base before it chooses a source."""
    machine.fails = {"base on ubuntu"}
    assert build.ensure_base(machine.docker, machine.messages.append)
    assert "instead: base failed: 404 (log: " in machine.messages[0]
    machine.fails = {"base"}
    with pytest.raises(BuildFailed, match="base failed"):
        build.ensure_base(machine.docker, print)


def up(
    machine: Machine, error: KubedrillError | None = None, keep: bool = False, **settings: Any
) -> tuple[tuple[str, str], str]:
    """Build, and bring a cluster up. Return what it was made of, and the advice for the error."""
    source = settings.pop("source", "auto")
    asked = spec_loader.load(None, settings)
    own = unproven_builds.describe_settings(asked)
    built = machine.ensure(asked.wanted_kubernetes(), source, sites=True, settings=own)
    try:
        with unproven_builds.record_outcome(built, asked, keep=keep):
            if error:
                raise StepFailed("step 'kubeadm init' failed") from error
    except StepFailed as failure:
        return way(built), "\n".join(failure.todo)
    return way(built), ""


class TestFirstCluster:
    @pytest.mark.parametrize("source", ["auto", "conda-forge"])
    def test_the_next_up_has_another_source_and_base(self, machine: Machine, source: str) -> None:
        made, advice = up(machine, TimedOut("no API"))
        assert made == USUAL
        assert advice.endswith("take the next source: kubedrill up --source conda-forge")
        assert up(machine, source=source) == (LAST, "")
        assert (up(machine)[0], machine.got) == (LAST, [])

    def test_it_says_why_and_a_named_source_tries_again(self, machine: Machine) -> None:
        up(machine, TimedOut("no API"))
        up(machine)
        assert "from packages did not come up; to try it again, add --source" in machine.messages[0]
        assert (up(machine, source="packages")[0], machine.got) == (USUAL, [])
        assert up(machine)[0] == USUAL

    def test_the_command_fits_the_cluster(self, machine: Machine) -> None:
        _, advice = up(machine, TimedOut("no API"), keep=True, name="ha", kubernetes="1.37")
        command = "kubedrill up --source modules --kubernetes 1.37 --name ha"
        assert advice.endswith(f": kubedrill down --name ha && {command}")

    def test_a_build_that_has_worked_is_not_blamed(self, machine: Machine) -> None:
        up(machine)
        assert up(machine, TimedOut("no API")) == (USUAL, "")
        assert up(machine)[0] == USUAL

    def test_a_port_in_use_is_not_held_against_the_build(self, machine: Machine) -> None:
        assert up(machine, Refused("port is already allocated")) == (USUAL, "")
        assert up(machine)[0] == USUAL

    def test_a_loaded_build_is_not_blamed(
        self, machine: Machine, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(loaded, "names", lambda: list(machine.stores))
        assert up(machine, TimedOut("no API")) == (USUAL, "")

    def test_own_settings_count_only_against_the_same(self, machine: Machine) -> None:
        _, advice = up(machine, TimedOut("no API"), **FLAG)
        assert advice.startswith("if your settings are not the cause")
        assert up(machine, TimedOut("no API"), **FLAG) == (LAST, "")
        assert up(machine, TimedOut("no API"), **FLAG) == (LAST, ""), (
            "nothing is compiled for a typo"
        )
        assert up(machine)[0] == USUAL

    def test_if_every_source_has_failed_one_is_tried_again(self, machine: Machine) -> None:
        sources = [up(machine, TimedOut("no API"))[0][0] for _ in range(4)]
        assert sources == ["packages", "conda-forge", "modules", "packages"]
