"""A plugin of Ansible that logs plays, tasks and their failures. Runs in the jump host."""

import time
from pathlib import Path
from typing import Any

from ansible.plugins.callback import CallbackBase

_LOG = Path("/var/lib/kubedrill-runbook/tasks")


def _write(kind: str, first: object = "", second: object = "") -> None:
    fields = [" ".join(str(text).split())[:300] for text in (first, second)]
    with _LOG.open("a") as log:
        log.write("\t".join([f"{time.time():.3f}", kind, *fields]) + "\n")


def _read_name(item: Any) -> str:
    """Return the name of a play or task as its file has it. Its variables may be secret."""
    source = item.get_ds()
    return str(
        source.get("name") if isinstance(source, dict) and "name" in source else item.get_name()
    )


class CallbackModule(CallbackBase):  # type: ignore[misc]
    """Ansible finds the class by this name."""

    CALLBACK_VERSION, CALLBACK_TYPE, CALLBACK_NAME = 2.0, "aggregate", "kubedrill"

    def v2_playbook_on_play_start(self, play: Any) -> None:
        hosts = [play.hosts] if isinstance(play.hosts, str) else play.hosts
        _write("play", _read_name(play), ",".join(hosts))

    def v2_playbook_on_no_hosts_matched(self) -> None:
        _write("no_hosts")

    def v2_playbook_on_task_start(self, task: Any, is_conditional: bool = False) -> None:
        _write("task", _read_name(task))

    v2_playbook_on_handler_task_start = v2_playbook_on_task_start

    def v2_runner_on_failed(self, result: Any, ignore_errors: bool = False) -> None:
        error = result._result.get("stderr") or result._result.get("msg", "")
        _write("ignored" if ignore_errors else "failed", result._host.get_name(), error)

    v2_runner_on_unreachable = v2_runner_on_failed
