"""Print when a node boots, and when some programs start and end. Runs in the node."""

import contextlib
import re
import signal
import subprocess  # noqa: TID251 (a node has no kubedrill)
import sys
import threading
import time
from pathlib import Path

_PROC = Path("/proc")
_KUBELET_KUBECONFIG = Path("/etc/kubernetes/kubelet.conf")
_EVERY = 0.1
# The kernel keeps so many characters of a program's name.
_NAME_LENGTH = 15


def list_processes(pids: list[str]) -> dict[str, str]:
    """Return those of some processes that have not ended, by the names of their programs."""
    processes: dict[str, str] = {}
    for pid in pids:
        try:
            status = (_PROC / pid / "stat").read_text(errors="replace")
        except OSError:
            continue
        name, _, state = status.partition("(")[2].rpartition(") ")
        if not state.startswith("Z"):
            processes.setdefault(name, pid)
    return processes


def report(moment: float, subject: str, state: str) -> None:
    """Write one line of the log."""
    sys.stdout.write(f"{moment:.3f} {subject} {state}\n")
    sys.stdout.flush()


def report_version(program: str, pid: str) -> None:
    """Ask the very binary that a process runs. The one on the disk may be newer."""
    with contextlib.suppress(OSError, subprocess.SubprocessError):  # the process has ended
        command = [f"/proc/{pid}/exe", "--version"]
        output = subprocess.run(command, capture_output=True, text=True, timeout=120, check=True)
        kubeconfig = _KUBELET_KUBECONFIG.read_text() if program == "kubelet" else ""
        server = re.search(r"server: https://([^:\s]+)", kubeconfig)
        if version := re.search(r"v(\d+\.\d+\.\d+)", output.stdout):
            report(time.time(), program, f"{pid} {version[1]} {server[1] if server else '-'}")


def watch(programs: list[str]) -> None:
    """Report changes until SIGTERM, which all processes get together at the end of a shutdown."""
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    last_look = time.time()
    report(last_look, "boot", (_PROC / "sys/kernel/random/boot_id").read_text().strip())
    pids = dict.fromkeys(programs, "unknown")
    while True:
        look = time.time()
        processes = list_processes(list(pids.values()))
        if len(processes) < len(programs):
            processes = list_processes([path.name for path in _PROC.glob("[0-9]*")]) | processes
        for program in programs:
            pid = processes.get(program[:_NAME_LENGTH], "none")
            if pid != pids[program]:  # on a busy host, a late look must not make an absence longer
                report(time.time() if pid == "none" else last_look, program, pid)
                if pid != "none" and program.startswith("kube"):
                    threading.Thread(
                        target=report_version, args=(program, pid), daemon=True
                    ).start()
            pids[program] = pid
        last_look = look
        if signal.sigtimedwait([signal.SIGTERM], _EVERY):
            report(time.time(), "witness", "ends")
            return


if __name__ == "__main__":
    watch(sys.argv[1:])
