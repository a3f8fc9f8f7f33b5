"""Log when a node boots, and when the programs named as arguments start and end.

This "witness" runs as a systemd service in each node while a user's runbook runs. kubedrill reads
its output to learn about reboots, restarts and upgrades. Each line begins with a timestamp,
followed by one of these: `boot BOOT_ID`; `PROGRAM PID`, with the PID `none` if the program does not
run; `PROGRAM PID VERSION API_SERVER`; or `witness ends`, at a shutdown.
"""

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
_POLL_SECONDS = 0.1
# The kernel truncates a program's name to this many characters.
_NAME_LENGTH = 15


def list_processes(pids: list[str]) -> dict[str, str]:
    """Return {program name: PID} for each of the given PIDs that is still alive."""
    processes: dict[str, str] = {}
    for pid in pids:
        try:
            status = (_PROC / pid / "stat").read_text(errors="replace")
        except OSError:
            continue
        # The format is "PID (NAME) STATE ...". The state Z marks a zombie.
        name, _, state = status.partition("(")[2].rpartition(") ")
        if not state.startswith("Z"):
            processes.setdefault(name, pid)
    return processes


def report(moment: float, subject: str, state: str) -> None:
    """Write one line of the log."""
    sys.stdout.write(f"{moment:.3f} {subject} {state}\n")
    sys.stdout.flush()


def report_version(program: str, pid: str) -> None:
    """Log the version of a running process, and for a kubelet also its API server.

    The binary is run through /proc/PID/exe, since the file on disk may already be newer.
    """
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
    previous_poll_at = time.time()
    report(previous_poll_at, "boot", (_PROC / "sys/kernel/random/boot_id").read_text().strip())
    pids = dict.fromkeys(programs, "unknown")
    while True:
        poll_at = time.time()
        # Check the known PIDs first. Scan all of /proc only if a program is missing.
        processes = list_processes(list(pids.values()))
        if len(processes) < len(programs):
            processes = list_processes([path.name for path in _PROC.glob("[0-9]*")]) | processes
        for program in programs:
            pid = processes.get(program[:_NAME_LENGTH], "none")
            if pid != pids[program]:
                # Date an end as late, and a start as early, as possible. A delayed poll on a busy
                # host then cannot make the downtime look longer than it was.
                report(time.time() if pid == "none" else previous_poll_at, program, pid)
                if pid != "none" and program.startswith("kube"):
                    threading.Thread(
                        target=report_version, args=(program, pid), daemon=True
                    ).start()
            pids[program] = pid
        previous_poll_at = poll_at
        # This is also the pause between two polls.
        if signal.sigtimedwait([signal.SIGTERM], _POLL_SECONDS):
            report(time.time(), "witness", "ends")
            return


if __name__ == "__main__":
    watch(sys.argv[1:])
