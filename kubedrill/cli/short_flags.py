"""The one-letter flags of all commands, such as `-n` for `--name`.

Invoke would give each parameter the first unused letter of its name, so adding a parameter could
change the letters of others. A flag that is not in `LETTERS` has no short form.
"""

from collections.abc import Mapping

# For each command, the parameter that each letter stands for. In `checkup` and `rehearse`, users of
# kubectl would take -n for the namespace.
LETTERS: Mapping[str, Mapping[str, str]] = {
    "add-node": {"n": "name"},
    "addons": {"n": "name"},
    "checkpoint": {"n": "name"},
    "checkup": {"f": "filename", "o": "format"},
    "components": {"n": "name"},
    "course": {"n": "name"},
    "dashboard": {"n": "name"},
    "down": {"n": "name"},
    "exec": {"n": "node"},
    "heal": {"n": "name"},
    "kubeconfig": {"n": "name"},
    "load": {"n": "name"},
    "logs": {"n": "name"},
    "measure": {"n": "name", "v": "verbose"},
    "pause": {"n": "name"},
    "registry": {"n": "name"},
    "rehearse": {"f": "filename"},
    "remove-node": {"n": "node"},
    "restore": {"n": "name"},
    "resume": {"n": "name"},
    "scenario": {"n": "name", "v": "verbose"},
    "shell": {"n": "node"},
    "start": {"n": "name"},
    "status": {"n": "name"},
    "stop": {"n": "name"},
    "up": {"n": "name"},
    "upgrade": {"n": "name"},
}


def find_letters(command: str, parameter: str) -> list[str]:
    """Return the short forms of a command's parameter: one letter, or none."""
    return [letter for letter, owner in LETTERS.get(command, {}).items() if owner == parameter]
