"""Call Vagrant. The only module that imports vagrant (python-vagrant)."""

from __future__ import annotations

import os
import subprocess
from functools import partial
from pathlib import Path
from typing import Any

from kubedrill.errors import KubedrillError, MissingPrerequisite
from kubedrill.system import locales


class Machines:
    """VMs of a directory with a Vagrantfile.

    Args:
        folder: Vagrant's output goes to vagrant-NAME.log in this directory.
    """

    def __init__(self, folder: Path, provider: str) -> None:
        self._directory, self._provider = folder, provider

    def up(self, name: str) -> None:
        """Create a VM and wait until ssh answers."""
        self._do(
            name,
            lambda machines: machines.up(vm_name=name, provider=self._provider, provision=False),
            "made",
        )

    def destroy(self, name: str) -> None:
        """Remove a VM. A missing VM is no error."""
        self._do(name, lambda machines: machines.destroy(vm_name=name), "removed")

    def _do(self, name: str, work: Any, done: str) -> None:
        import vagrant

        log = self._directory / f"vagrant-{name}.log"
        output = partial(log.open, "ab")
        # Vagrant reads the output of VBoxManage and other programs.
        env = locales.untranslated(os.environ)
        env |= {"VAGRANT_CHECKPOINT_DISABLE": "1", "VAGRANT_NO_COLOR": "1"}
        # With VAGRANT_NO_PARALLEL, Vagrant prints in order. Nothing gets slower, because each call
        # names a single VM.
        env["VAGRANT_NO_PARALLEL"] = "1"
        try:
            work(vagrant.Vagrant(root=str(self._directory), out_cm=output, err_cm=output, env=env))
        except RuntimeError as error:  # python-vagrant raises it if the program is missing
            raise MissingPrerequisite(
                "there is no command 'vagrant' on this machine",
                evidence=[str(error)],
                todo=["run: invoke setup --provider vagrant"],
            ) from error
        except subprocess.CalledProcessError as error:
            lines = [line for line in log.read_text(errors="replace").splitlines() if line.strip()]
            raise KubedrillError(
                f"Vagrant failed: {name} was not {done}",
                evidence=lines[-12:],
                todo=[f"read its whole output: less {log}"],
            ) from error
