"""Build the command line that repeats a run, with possible secrets masked.

Reports get shared, so the value of a flag is masked completely unless the flag is listed in
HARMLESS_FLAGS, or has a more selective function in MASKS.
"""

import shlex
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from kubedrill.cluster.loading import cluster_flags
from kubedrill.drill.report.summary import stored
from kubedrill.drill.results.run import Run
from kubedrill.system.masking.masks import SECRETS
from kubedrill.system.masking.redaction import OMITTED, shorten_url
from kubedrill.system.terminal import command_line
from kubedrill.system.terminal.command_line import CommandLine

_TASKS = ("scenario", "measure", "rehearse")
# Flags that only choose the drills or the output. They do not change a run, and are omitted.
OMITTED_FLAGS = (
    "drill",
    "all",
    "list",
    "keep",
    "keep_on_failure",
    "pause_on_failure",
    "verbose",
    "json",
    "show_commands",
    "out",
)
# Flags whose values are names, numbers or paths. Only URLs in them are shortened.
HARMLESS_FLAGS = (
    # The cluster.
    "name",
    "context",
    "kubeconfig",
    "from_checkpoint",
    "config",
    *cluster_flags.FLAGS,
    "image",
    "pull_secret",
    "allow",
    # Faults and measurements.
    "apply",
    "target",
    "good",
    "host",
    "for_",
    "endpoint",
    "fault",
    "repeat",
    "compare",
    "minutes",
    "seed",
    "runbook",
    "prepare",
    "interrupt",
    "group",
    "upgrade_to",
    "ansible",
    # Rehearsals.
    "filename",
    "chart",
    "values",
    "needs",
    "from_",
    "release_name",
    "baseline",
    "namespace",
    "event",
    "twin",
    "timeout",
    "interval",
    "accept",
)


def add_to_run(run: Run, directory: Path) -> Run:
    """Return a copy of a run with its repeat command, and with that command's previous run.

    `directory` is the run's own directory.
    """
    # The command line with which this process was started.
    line = command_line.recall()
    run = replace(run, invocation=replace(run.invocation, command=describe(line, run.drill)))
    # With --compare, the previous run has other settings, so it must not be linked.
    if "compare" in line.flags:
        return run
    previous = stored.find_previous(run, directory)
    return replace(run, invocation=replace(run.invocation, previous=previous))


def describe(line: CommandLine, drill: str) -> str:
    """Return the masked command that repeats one drill; '' if `line` runs no drills."""
    if line.task not in _TASKS:
        return ""
    words = ["kubedrill", line.task]
    if line.task == "scenario":
        words.append(drill)
    for name, value in line.flags.items():
        if name not in OMITTED_FLAGS:
            words += _list_words(name, value)
    # As it will be stored, or it would not equal the command of the previous run.
    return SECRETS.in_text(shlex.join(words))


def _list_words(name: str, value: object) -> Iterator[str]:
    """Yield the words of one flag, with its values masked."""
    flag = f"--{name.rstrip('_').replace('_', '-')}"
    if value is True:
        yield flag
        return
    # A flag that nobody has declared harmless is masked.
    mask = _mask_urls if name in HARMLESS_FLAGS else MASKS.get(name, _mask_all)
    values = value if isinstance(value, Sequence) and not isinstance(value, str) else [value]
    for single_value in values:
        yield flag
        yield mask(str(single_value))


def _mask_all(_text: str) -> str:
    return OMITTED


def _mask_urls(text: str) -> str:
    """Strip credentials and other secret parts from a value of the form [NAME=]URL."""
    prefix, scheme_end, rest = text.partition("://")
    if not scheme_end:
        return text
    name, equals, scheme = prefix.rpartition("=")
    url = shorten_url(f"{scheme}://{rest}")
    return f"{name}{equals}{url}"


def _mask_header(text: str) -> str:
    name, colon, _ = text.partition(":")
    return f"{name}: {OMITTED}" if colon else OMITTED


def _mask_assignment(text: str) -> str:
    name, equals, _ = text.partition("=")
    return f"{name}={OMITTED}" if equals else OMITTED


def _mask_request(text: str) -> str:
    """Mask a request of the form '[METHOD] TARGET [BODY]': shorten the target, omit the body."""
    words = text.split()
    masked_words = []
    has_method = len(words) > 1 and words[0].isalpha()
    if has_method:
        masked_words.append(words.pop(0))
    if words:
        target, *body = words
        masked_words.append(shorten_url(target))
        if body:
            masked_words.append(OMITTED)
    return " ".join(masked_words)


def _mask_limit(text: str) -> str:
    """Mask a limit, which may name a Service by its whole URL."""
    return " ".join(map(shorten_url, text.split()))


# The masking function for each flag whose value may contain a secret.
MASKS: dict[str, Callable[[str], str]] = {
    "arguments": _mask_all,
    "answer": _mask_all,
    "verify": _mask_all,
    "header": _mask_header,
    "variable": _mask_assignment,
    "set": _mask_assignment,
    "url": shorten_url,
    "service": _mask_request,
    "slow": _mask_request,
    "within": _mask_limit,
    "stop_when": _mask_limit,
}
