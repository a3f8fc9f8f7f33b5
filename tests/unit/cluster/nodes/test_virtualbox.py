"""What VirtualBox is asked and told: held to its manual, as no VirtualBox is at hand."""

import os
from pathlib import Path
from typing import Any

import pytest

from kubedrill.cluster.nodes.vagrant.hypervisor import Verb
from kubedrill.cluster.nodes.vagrant.vagrant_cli import Machines
from kubedrill.cluster.nodes.vagrant.virtualbox import VBox
from kubedrill.system.errors import KubedrillError, MissingPrerequisite, NotFound
from kubedrill.system.shell import Result

INFO = """name="kubedrill-x"
VMState="{}"
"SATA Controller-0-0"="/vms/x/box-disk001.vmdk"
"SATA Controller-1-0"="/s.vdi"
"""
UNKNOWN = Result(
    1, "", "VBoxManage: error: Could not find a registered machine named 'kubedrill-x'\n"
)


class Manage:
    """Answers VBoxManage; keeps what was asked."""

    def __init__(self, state: str = "running", failing: Result | None = None) -> None:
        self.state, self.failing, self.asked = state, failing, list[str]()

    def run(self, argv: list[str], **_: Any) -> Result:
        assert argv[:2] == ["VBoxManage", "--nologo"]
        self.asked.append(" ".join(argv[2:]))
        if self.failing is not None:
            return self.failing
        outputs = {"list": '"kubedrill-x" {0a}\n', "showvminfo": INFO.format(self.state)}
        return Result(0, outputs.get(argv[2], ""), "")


@pytest.mark.parametrize(
    ("output", "expected"),
    [("running", "running"), ("paused", "paused"), ("poweroff", "stopped"), ("aborted", "stopped")],
)
def test_states(output: str, expected: str) -> None:
    assert VBox(Manage(output).run).state("kubedrill-x") == expected


def test_a_state_that_nobody_knows_is_an_error() -> None:
    with pytest.raises(KubedrillError, match="'teleporting'"):
        VBox(Manage("teleporting").run).state("kubedrill-x")


@pytest.mark.parametrize(
    ("verb", "line"),
    [
        ("start", "startvm kubedrill-x --type headless"),
        ("destroy", "controlvm kubedrill-x poweroff"),
        ("suspend", "controlvm kubedrill-x pause"),
        ("resume", "controlvm kubedrill-x resume"),
    ],
)
def test_verbs(verb: Verb, line: str) -> None:
    manage = Manage()
    VBox(manage.run).act(verb, "kubedrill-x")
    assert manage.asked == [line]
    with pytest.raises(NotFound):
        VBox(Manage(failing=UNKNOWN).run).act(verb, "kubedrill-x")


def test_a_missing_vm_is_recognised_in_any_language() -> None:
    error = """\
VBoxManage: error: 找不到名为 'kubedrill-x' 的虚拟机
VBoxManage: error: Context: "FindMachine(Bstr(VMNameOrUuid).raw(), machine.asOutParam())" at line 3
"""
    with pytest.raises(NotFound):
        VBox(Manage(failing=Result(1, "", error)).run).state("kubedrill-x")


def test_a_refusal_tells_why() -> None:
    with pytest.raises(KubedrillError, match="VirtualBox refused") as caught:
        VBox(
            Manage(
                failing=Result(1, "", "VBoxManage: error: Invalid machine state: PoweredOff\n")
            ).run
        ).act("suspend", "x")
    assert "PoweredOff" in str(caught.value)


def test_the_own_disk_is_the_first_one() -> None:
    assert VBox(Manage().run).disk("kubedrill-x") == Path("/vms/x/box-disk001.vmdk")


@pytest.mark.parametrize(("state", "switched_off"), [("running", True), ("poweroff", False)])
def test_removal(state: str, switched_off: bool) -> None:
    manage = Manage(state)
    VBox(manage.run).remove("kubedrill-x")
    assert ("controlvm kubedrill-x poweroff" in manage.asked) == switched_off
    assert manage.asked[-1] == "unregistervm kubedrill-x --delete"
    VBox(manage.run).remove("kubedrill-y")
    assert manage.asked[-1] == "list vms"


def test_a_restored_disk_is_attached_before_the_old_one_is_deleted() -> None:
    manage = Manage("poweroff")
    VBox(manage.run).restore_disk("kubedrill-x", Path("/saved/x.disk"))
    _, clone, forget, attach, delete = manage.asked
    new = attach.split()[-1]
    assert new.startswith("/vms/x/restored-")
    assert clone == f"clonemedium disk /saved/x.disk {new} --format VDI"
    assert (forget, delete) == (
        "closemedium disk /saved/x.disk",
        "closemedium disk /vms/x/box-disk001.vmdk --delete",
    )


@pytest.mark.parametrize(
    ("code", "module"),
    [("VERR_VMX_IN_VMX_ROOT_MODE", "kvm_intel"), ("VERR_SVM_IN_USE", "kvm_amd")],
)
class TestBesideKvm:
    def test_a_start_names_the_module(self, code: str, module: str) -> None:
        refusal = Result(1, "", f"VBoxManage: error: recompile your kernel and reboot ({code})")
        with pytest.raises(MissingPrerequisite, match=f"(?s)KVM holds.*rmmod {module}"):
            VBox(Manage(failing=refusal).run).act("start", "kubedrill-x")

    def test_a_creation_names_the_module_and_a_later_failure_does_not(
        self, code: str, module: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        vagrant = tmp_path / "vagrant"
        vagrant.write_text('#!/bin/sh\necho "Stderr: $REFUSAL" >&2; exit 1\n')
        vagrant.chmod(0o755)
        monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
        machines = Machines(tmp_path, "virtualbox")

        monkeypatch.setenv("REFUSAL", code)
        with pytest.raises(MissingPrerequisite, match=f"(?s)KVM holds.*rmmod {module}"):
            machines.up("node")
        monkeypatch.setenv("REFUSAL", "VERR_DISK_FULL")
        with pytest.raises(KubedrillError, match=r"(?s)node was not made.*VERR_DISK_FULL"):
            machines.up("node")
