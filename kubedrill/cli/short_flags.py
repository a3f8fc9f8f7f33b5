"""The one-letter flags of all commands, such as `-n` for `--name`.

Invoke would give each parameter the first unused letter of its name, so adding a parameter could
change released letters. A flag that is not in `LETTERS` has no short form.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

# For each command, the parameter that each letter stands for.
LETTERS: Mapping[str, Mapping[str, str]] = {
    "add-node": {"c": "control_plane", "n": "name"},
    "addons": {"n": "name", "r": "remove"},
    "bench": {"c": "compare", "j": "json", "o": "only", "p": "peer", "r": "runs"},
    "build": {
        "a": "save",
        "b": "box",
        "e": "extras",
        "i": "image",
        "k": "kubernetes",
        "l": "list",
        "o": "load",
        "p": "pod_image",
        "s": "source",
        "v": "overwrite",
    },
    "checkpoint": {"c": "checkpoint", "l": "list", "n": "name", "r": "remove"},
    "checkup": {
        "a": "namespace",
        "b": "verbose",
        "c": "context",
        "d": "delete_emptydir_data",
        "e": "accept",
        "f": "filename",
        "i": "image",
        "k": "kubeconfig",
        "l": "fail_on",
        "m": "from_",
        "n": "name",
        "o": "format",
        "p": "patch",
        "r": "prove",
        "s": "set",
        "t": "kubernetes",
        "u": "pull_secret",
        "v": "values",
        "w": "allow",
        "y": "only_new",
    },
    "components": {"c": "component", "e": "explain", "j": "json", "n": "name", "o": "node"},
    "course": {
        "a": "language",
        "b": "break_",
        "c": "check",
        "d": "seed",
        "e": "exam",
        "f": "form",
        "i": "list",
        "j": "json",
        "l": "lesson",
        "n": "name",
        "s": "solution",
        "u": "undo",
        "w": "wait",
    },
    "dashboard": {"n": "name", "o": "open", "p": "port"},
    "doctor": {
        "a": "allow",
        "c": "control_planes",
        "j": "json",
        "k": "kubernetes",
        "o": "context",
        "p": "provider",
        "r": "rbac",
        "s": "user",
        "u": "kubeconfig",
        "w": "workers",
    },
    "down": {"a": "all", "n": "name"},
    "exec": {"a": "name", "c": "command", "n": "node"},
    "heal": {"d": "drop", "n": "name"},
    "kubeconfig": {"m": "merge", "n": "name"},
    "load": {"a": "as_", "i": "image", "n": "name", "r": "registry"},
    "logs": {"n": "name", "o": "out"},
    "matrix": {"j": "json", "n": "night", "o": "job", "p": "plan", "r": "run", "s": "shard"},
    "measure": {
        "c": "context",
        "f": "for_",
        "g": "good",
        "i": "image",
        "k": "kubeconfig",
        "n": "name",
        "o": "host",
        "p": "pull_secret",
        "s": "service",
        "u": "url",
        "v": "verbose",
        "w": "within",
    },
    "pause": {"n": "name"},
    "prune": {"a": "all", "d": "dry_run"},
    "registry": {"n": "name", "o": "of", "u": "upstream"},
    "rehearse": {
        "a": "namespace",
        "b": "baseline",
        "c": "config",
        "d": "needs",
        "e": "event",
        "f": "filename",
        "g": "good",
        "i": "image",
        "k": "keep",
        "l": "interval",
        "m": "timeout",
        "n": "name",
        "o": "out",
        "p": "accept",
        "q": "real_requests",
        "r": "workers",
        "s": "service",
        "t": "with_fixes",
        "u": "values",
        "v": "verify",
        "w": "within",
    },
    "remove-node": {"a": "name", "d": "delete_data", "n": "node"},
    "report": {"a": "again", "d": "drill", "l": "list", "p": "publish", "t": "trends"},
    "restore": {"c": "checkpoint", "n": "name"},
    "resume": {"n": "name"},
    "scenario": {
        "a": "all",
        "b": "runbook",
        "c": "context",
        "d": "drill",
        "e": "service",
        "f": "fresh",
        "g": "good",
        "i": "image",
        "k": "keep",
        "l": "list",
        "m": "compare",
        "n": "name",
        "o": "slow",
        "p": "pull_secret",
        "r": "from_checkpoint",
        "s": "setting",
        "t": "stop_when",
        "u": "kubeconfig",
        "v": "verbose",
        "w": "allow",
    },
    "setup": {"p": "provider"},
    "shell": {"a": "name", "n": "node"},
    "start": {"n": "name"},
    "status": {"j": "json", "n": "name"},
    "stop": {"n": "name"},
    "test": {"a": "all", "k": "keyword", "m": "more", "s": "slice", "u": "unit", "v": "vagrant"},
    "up": {
        "a": "load_balancer",
        "b": "bare",
        "c": "control_planes",
        "d": "delete_data",
        "e": "keep",
        "i": "image",
        "k": "kubernetes",
        "l": "hollow",
        "n": "name",
        "o": "config",
        "p": "provider",
        "s": "source",
        "t": "etcd",
        "w": "workers",
        "x": "context",
        "y": "apply",
        "z": "zones",
    },
    "upgrade": {"d": "delete_data", "n": "name", "s": "show_commands", "t": "to"},
}
# The letters that users of kubectl and kind would guess. Only these appear in the help.
_FAMILIAR_LETTERS = {"filename": "f", "format": "o", "name": "n", "verbose": "v"}
# In these commands, `-o` is the short form of a flag that takes a value. So `-o json` must not be
# read as `--json`, as it is elsewhere.
COMMANDS_WITH_OTHER_O_FLAG = ("measure", "rehearse")


def find_letter(command: str, parameter: str) -> str | None:
    """Return the letter of a command's parameter, if it has one."""
    for letter, owner in LETTERS.get(command, {}).items():
        if owner == parameter:
            return letter
    return None


def is_shown(letter: str, parameter: str, parameters: Collection[str]) -> bool:
    """Return whether the help shows `letter` as the short form of `parameter`.

    Args:
        parameters: the names of all parameters of the command.
    """
    if letter == "n" and "namespace" in parameters:  # in kubectl, -n is the namespace
        return False
    return _FAMILIAR_LETTERS.get(parameter) == letter
