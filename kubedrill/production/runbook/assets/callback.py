"""An Ansible callback plugin that logs plays, tasks and their failures.

kubedrill installs it in the container that runs the user's playbook, and later reads the log to
tell during which task an outage began. Each line has four tab-separated fields: a timestamp, the
kind of event, a subject (play, task or host) and a detail. A second log lists the arguments of
package tasks, and a third file the tasks that run at this moment. The plugin also answers prompts,
if the user has passed `--answer`. For `--interrupt`, it logs how each task has ended, and kills
Ansible at the cut.
"""

import json
import os
import signal
import time
from collections import Counter
from pathlib import Path
from typing import Any

from ansible.plugins.callback import CallbackBase
from ansible.utils.display import Display

_LOG = Path("/var/lib/kubedrill-runbook/tasks")
_PACKAGE_TASKS = _LOG.with_name("package-tasks")
_RUNNING = _LOG.with_name("running")
_STEPS = _LOG.with_name("steps")
_COMMAND_MODULES = ("command", "shell", "raw")
_PACKAGE_MODULES = ("apt", "package", "dnf", "yum")
_ERROR_KEYS = ("msg", "stderr", "module_stderr")
_MAX_ERROR = 4000
# The environment variable that holds the value of `--answer`.
_ANSWER = "KUBEDRILL_ANSWER"
# By host: the name of its running task.
_running_tasks: dict[str, str] = {}
# The name of the task after which Ansible is killed; '' to only log; None without `--interrupt`.
_CUT = os.environ.get("KUBEDRILL_CUT")
# By host: how many tasks of that name have ended.
_ended_tasks: Counter[str] = Counter()


def _flatten(text: object) -> str:
    """Return a field of a log: one line without tabs, and short."""
    return " ".join(str(text).split())[:300]


def _write(kind: str, subject: object = "", detail: object = "") -> None:
    """Append an event to the log."""
    fields = [_flatten(subject), _flatten(detail)]
    with _LOG.open("a") as log:
        log.write("\t".join([f"{time.time():.3f}", kind, *fields]) + "\n")


def _write_running_tasks() -> None:
    """Replace the list of running tasks. Between two tasks, the earlier one stays."""
    if _running_tasks:
        lines = [f"{_flatten(task)}\t{_flatten(host)}\n" for host, task in _running_tasks.items()]
        draft = _RUNNING.with_suffix(".new")
        draft.write_text("".join(lines))
        draft.replace(_RUNNING)


def _end_task(result: Any, state: str) -> None:
    _running_tasks.pop(result._host.get_name(), None)
    _write_running_tasks()
    if _CUT is not None:
        _write_step(result, state)
    if _CUT and state in ("changed", "ok"):
        _kill_at_cut(result._task, result._host.get_name())


def _write_step(result: Any, state: str) -> None:
    """Log the fields of a `RunbookStep`, as JSON."""
    task = result._task
    fields = result._task_fields
    module = task.action.rpartition(".")[2]
    arguments = fields.get("args") or task.args
    command = arguments.get("_raw_params") or arguments.get("cmd") or arguments.get("argv")
    is_handler = hasattr(task, "listen")
    step = {
        "task": _flatten(_read_name(task)),
        "place": str(task.get_path()),
        "host": result._host.get_name(),
        "state": state,
        "module": module,
        "command": " ".join(_as_texts(command)) if module in _COMMAND_MODULES else "",
        "notifies": _as_texts(fields.get("notify")) if state == "changed" else [],
        "handles": [*_list_names(task), *_as_texts(task.listen)] if is_handler else [],
        "registers": _list_registered(task),
        "conditions": _as_texts(task.when),
    }
    with _STEPS.open("a") as log:
        log.write(json.dumps(step) + "\n")


def _as_texts(value: Any) -> list[str]:
    """Return a keyword that takes one text or a list."""
    return [str(item) for item in (value if isinstance(value, list) else [value]) if item]


def _list_registered(task: Any) -> list[str]:
    """Return the variables of `register`. In 2.22 it is a mapping, even if the file has a name."""
    return _as_texts(list(task.register) if isinstance(task.register, dict) else task.register)


def _list_names(task: Any) -> list[str]:
    """Return a task's name as its file has it, and as Ansible prints it."""
    names = [_read_name(task), task.name, task.get_name(), task.get_name(include_role_fqcn=False)]
    return [_flatten(name) for name in names]


def _kill_at_cut(task: Any, host: str) -> None:
    """Ansible calls its plugins before it begins the host's next task."""
    if _CUT in _list_names(task) and os.environ["KUBEDRILL_CUT_NODE"] in ("", host):
        _ended_tasks[host] += 1
        if _ended_tasks[host] == int(os.environ["KUBEDRILL_CUT_NUMBER"]):
            _LOG.with_name("cut").touch()
            os.kill(os.getpid(), signal.SIGKILL)


def _read_state(result: Any) -> str:
    return "changed" if result.is_changed() else "ok"


def _has_failed(item: dict[str, Any]) -> bool:
    """From 2.19 on, a callback sees no `failed` in the results of a loop."""
    return bool(item.get("failed") or item.get("exception"))


def _write_error(result: Any) -> None:
    """Log all that a failed task says of its error, as JSON. The diagnosis reads it."""
    parts = [result._result, *result._result.get("results", [])]
    texts = []
    for part in parts:
        if isinstance(part, dict) and (part is result._result or _has_failed(part)):
            texts += [str(part[key])[-_MAX_ERROR:] for key in _ERROR_KEYS if part.get(key)]
    # From 2.19 on, the cause of a message is only in this chain.
    event = getattr(getattr(result, "exception", None), "event", None)
    while event and "censored" not in result._result:  # the chain ignores no_log
        texts.append(str(event.msg)[-_MAX_ERROR:])
        event = getattr(event.chain, "event", None)
    error = {
        "task": " ".join(_read_name(result._task).split())[:300],
        "module": result._task.action.rpartition(".")[2],
        "text": "\n".join(dict.fromkeys(texts))[-2 * _MAX_ERROR :],
        "retries": bool(result._task.until or result._result.get("attempts")),
    }
    with _LOG.open("a") as log:
        log.write(f"{time.time():.3f}\terror\t{result._host.get_name()}\t{json.dumps(error)}\n")


def _read_name(item: Any) -> str:
    """Return the name of a play or task with its variables unexpanded: they may be secret."""
    # get_ds() returns the raw data structure from the YAML file.
    source = item.get_ds()
    return str(
        source.get("name") if isinstance(source, dict) and "name" in source else item.get_name()
    )


def _answer_prompts(answer: str) -> None:
    """Patch Ansible so that each `pause` task without a duration gets this answer.

    Ansible's forked worker processes inherit the patch.
    """
    prompt_until = Display.prompt_until

    def answer_or_wait(display: Any, message: str, **options: Any) -> Any:
        if options.get("seconds") is None:
            return answer.encode()
        return prompt_until(display, message, **options)

    Display.prompt_until = answer_or_wait


if _ANSWER in os.environ:
    _answer_prompts(os.environ[_ANSWER])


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

    def v2_runner_on_start(self, host: Any, task: Any) -> None:
        _running_tasks[host.get_name()] = _read_name(task)
        _write_running_tasks()

    def v2_runner_on_skipped(self, result: Any) -> None:
        _end_task(result, "skipped")

    def v2_runner_on_ok(self, result: Any) -> None:
        self.v2_runner_item_on_ok(result)
        _end_task(result, _read_state(result))

    def v2_runner_item_on_ok(self, result: Any) -> None:
        """Log the arguments of a package task, which may end without ever calling apt."""
        module = result._task.action.rpartition(".")[2]
        if module in _PACKAGE_MODULES:
            arguments = {name: str(value) for name, value in result._task_fields["args"].items()}
            with _PACKAGE_TASKS.open("a") as log:
                log.write(json.dumps([module, arguments]) + "\n")

    v2_runner_item_on_failed = v2_runner_item_on_ok

    def v2_runner_on_failed(self, result: Any, ignore_errors: bool = False) -> None:
        # Log the arguments of failed package tasks, too.
        self.v2_runner_item_on_ok(result)
        error = result._result.get("stderr") or result._result.get("msg", "")
        _write("ignored" if ignore_errors else "failed", result._host.get_name(), error)
        _write_error(result)
        _end_task(result, _read_state(result) if ignore_errors else "failed")

    v2_runner_on_unreachable = v2_runner_on_failed

    def v2_playbook_on_stats(self, stats: Any) -> None:
        """Log the hosts whose failures were all rescued."""
        for host in stats.processed:
            if not stats.failures.get(host) and not stats.dark.get(host):
                _write("survived", host)
