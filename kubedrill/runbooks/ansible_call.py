"""Build the command line and the environment of `ansible-playbook`.

kubedrill generates its own inventory, and never uses the user's credentials. The path constants are
paths inside the container.
"""

from __future__ import annotations

import argparse
import posixpath
from collections.abc import Sequence

from kubedrill.errors import InvalidSpec
from kubedrill.runbooks.preparation import HOME

# The copy of the directory that contains the user's playbook.
FILES_DIR = f"{HOME}/files"
# The values of the flag `--variable`.
VARIABLES_FILE = f"{HOME}/variables.json"
# The directory into which the roles and collections of requirements.yml are installed.
REQUIREMENTS_DIR = "/root/.ansible"
# A dummy vault password file, which opens no vault. Ansible does not start if the password file
# that ansible.cfg names is missing.
DUMMY_PASSWORD_FILE = "/etc/hostname"
# Environment variables take precedence over the user's ansible.cfg.
ENVIRONMENT = (
    "LANG=C.UTF-8",
    "USER=root",
    "ANSIBLE_TRANSFORM_INVALID_GROUP_CHARS=ignore",
    # Modules would log their arguments, which may be secret, to the journal, and kubedrill's
    # reports include the journal.
    "ANSIBLE_NO_TARGET_SYSLOG=1",
    "ANSIBLE_CACHE_PLUGIN=memory",
    "ANSIBLE_HOST_KEY_CHECKING=0",
    "ANSIBLE_ASK_PASS=0",
    "ANSIBLE_BECOME_ASK_PASS=0",
    "ANSIBLE_ASK_VAULT_PASS=0",
    f"ANSIBLE_VAULT_PASSWORD_FILE={DUMMY_PASSWORD_FILE}",
    f"ANSIBLE_VAULT_IDENTITY_LIST={DUMMY_PASSWORD_FILE}",
)
_INVENTORY_FILE_NAME = "kubedrill-inventory.json"


def split_arguments(arguments: Sequence[str]) -> tuple[list[str], list[str]]:
    """Split the user's arguments for `ansible-playbook` into inventories and other arguments.

    Options for credentials are dropped: the parser consumes them, and their values are ignored.
    """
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
    """Return the arguments of `ansible-playbook`. `main` is the playbook's path in FILES_DIR."""
    options = [f"--inventory={inventory}" for inventory in inventories]
    return [*options, f"--extra-vars=@{VARIABLES_FILE}", f"./{main}", *others]


def place_inventories(sources: Sequence[str], paths: Sequence[str]) -> list[str]:
    """Return the paths at which to write the generated inventory.

    One copy goes next to each inventory of the user, so that Ansible finds the user's group_vars.

    Args:
        sources: absolute paths of the user's inventories. They need not exist.
        paths: all files of the playbook's directory, relative to FILES_DIR.
    """
    full_paths = [posixpath.join(FILES_DIR, path) for path in paths]
    places = []
    for source in sources:
        # A source is either a directory or a file. For a file, use its parent directory.
        for directory in (source, posixpath.dirname(source)):
            is_inside = f"{directory}/".startswith(f"{FILES_DIR}/")
            if is_inside and any(path.startswith(f"{directory}/") for path in full_paths):
                places.append(f"{directory}/{_INVENTORY_FILE_NAME}")
                break
    if not places:
        return [f"{HOME}/{_INVENTORY_FILE_NAME}"]
    return list(dict.fromkeys(places))
