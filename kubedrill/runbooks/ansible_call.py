"""The command line and the settings of `ansible-playbook`, for loading and running alike. Pure."""

from __future__ import annotations

import argparse
import posixpath
from collections.abc import Sequence

from kubedrill.errors import InvalidSpec
from kubedrill.runbooks.preparation import HOME

FILES = f"{HOME}/files"
VARIABLES = f"{HOME}/variables.json"
# The roles and collections of requirements.yml.
REQUIRED = "/root/.ansible"
# Ansible does not start if the password file of ansible.cfg is missing. This one opens no vault.
NO_PASSWORD = "/etc/hostname"
# The environment wins over ansible.cfg.
ENVIRONMENT = (
    "LANG=C.UTF-8",
    "USER=root",
    "ANSIBLE_TRANSFORM_INVALID_GROUP_CHARS=ignore",
    # Modules would log their arguments in the journal, which reports have.
    "ANSIBLE_NO_TARGET_SYSLOG=1",
    "ANSIBLE_CACHE_PLUGIN=memory",
    "ANSIBLE_HOST_KEY_CHECKING=0",
    "ANSIBLE_ASK_PASS=0",
    "ANSIBLE_BECOME_ASK_PASS=0",
    "ANSIBLE_ASK_VAULT_PASS=0",
    f"ANSIBLE_VAULT_PASSWORD_FILE={NO_PASSWORD}",
    f"ANSIBLE_VAULT_IDENTITY_LIST={NO_PASSWORD}",
)
_INVENTORY = "kubedrill-inventory.json"


def split_arguments(arguments: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the user's inventories, and the other arguments without those for credentials."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False, exit_on_error=False)
    parser.add_argument("-i", "--inventory", "--inventory-file", action="append", default=[])
    parser.add_argument("--private-key", "--key-file")
    parser.add_argument("--vault-password-file", "--vault-pass-file", "--vault-id")
    prompt_flags = ("-k", "--ask-pass", "-K", "--ask-become-pass", "-J", "--ask-vault-pass")
    parser.add_argument(*prompt_flags, "--ask-vault-password", action="store_true")
    try:
        parsed, others = parser.parse_known_args(arguments)
    except argparse.ArgumentError as error:
        raise InvalidSpec(f"in --arguments, {error}", todo=["correct --arguments"]) from error
    return parsed.inventory, others


def list_arguments(main: str, inventories: Sequence[str], others: Sequence[str]) -> list[str]:
    """Return the arguments of `ansible-playbook`."""
    options = [f"--inventory={inventory}" for inventory in inventories]
    return [*options, f"--extra-vars=@{VARIABLES}", f"./{main}", *others]


def place_inventories(sources: Sequence[str], paths: Sequence[str]) -> list[str]:
    """Return where our inventory goes: beside each of the user's, so that group_vars count.

    Args:
        sources: the user's inventories, which need not exist.
        paths: the files of the runbook's directory.
    """
    full_paths = [posixpath.join(FILES, path) for path in paths]
    places = []
    for source in sources:
        for directory in (source, posixpath.dirname(source)):
            is_inside = f"{directory}/".startswith(f"{FILES}/")
            if is_inside and any(path.startswith(f"{directory}/") for path in full_paths):
                places.append(f"{directory}/{_INVENTORY}")
                break
    return list(dict.fromkeys(places)) or [f"{HOME}/{_INVENTORY}"]
