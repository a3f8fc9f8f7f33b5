"""Run `vagrant up` and `vagrant destroy` for single VMs, through python-vagrant."""

import contextlib
import os
import shlex
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

from kubedrill.cluster.nodes.vagrant import virtualbox
from kubedrill.system import locales
from kubedrill.system.errors import KubedrillError, MissingPrerequisite


class Machines:
    """VMs of a directory with a Vagrantfile.

    Args:
        folder: the directory with the Vagrantfile. Vagrant's output for the VM NAME goes to
            vagrant-NAME.log in this directory.
        provider: Vagrant's provider, 'libvirt' or 'virtualbox'.
    """

    def __init__(self, folder: Path, provider: str) -> None:
        self._directory = folder
        self._provider = provider

    def up(self, name: str) -> None:
        """Create a VM and wait until ssh answers."""
        with self._vagrant(name, goal="made") as client:
            client.up(vm_name=name, provider=self._provider, provision=False)

    def destroy(self, name: str) -> None:
        """Remove a VM. A missing VM is no error."""
        with self._vagrant(name, goal="removed") as client:
            client.destroy(vm_name=name)

    @contextlib.contextmanager
    def _vagrant(self, name: str, goal: str) -> Iterator[Any]:
        """Yield a client that logs to the VM's file, and turn its failures into our errors.

        Args:
            goal: completes the error "NAME was not ...".
        """
        import vagrant

        log = self._directory / f"vagrant-{name}.log"
        earlier_bytes = log.stat().st_size if log.exists() else 0
        open_log = partial(log.open, "ab")
        # Use the C locale, because Vagrant parses the output of VBoxManage and other programs.
        env = locales.with_c_locale(os.environ)
        env |= {"VAGRANT_CHECKPOINT_DISABLE": "1", "VAGRANT_NO_COLOR": "1"}
        # VAGRANT_NO_PARALLEL keeps Vagrant's output in sequence. It costs no time, because each
        # call names a single VM.
        env["VAGRANT_NO_PARALLEL"] = "1"
        try:
            yield vagrant.Vagrant(
                root=str(self._directory), out_cm=open_log, err_cm=open_log, env=env
            )
        except RuntimeError as error:  # python-vagrant raises it if the program is missing
            raise MissingPrerequisite(
                "there is no command 'vagrant' on this machine",
                evidence=[str(error)],
                todo=["run: kubedrill setup --provider vagrant"],
            ) from error
        except subprocess.CalledProcessError as error:
            output = log.read_bytes()[earlier_bytes:].decode(errors="replace")
            virtualbox.require_no_clash_with_kvm(output)
            lines = [line for line in output.splitlines() if line.strip()]
            raise KubedrillError(
                f"Vagrant failed: {name} was not {goal}",
                evidence=lines[-12:],
                todo=[f"read its whole output: less {shlex.quote(str(log))}"],
            ) from error
