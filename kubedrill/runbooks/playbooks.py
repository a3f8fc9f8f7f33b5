"""Refuse a runbook whose files show that it cannot run. Conditions are not evaluated."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from typing import Any

import yaml

from kubedrill.errors import InvalidSpec
from kubedrill.runbooks.files import RunbookFiles
from kubedrill.runbooks.runbook import GUIDE, Runbook

_TASK_LISTS = ("pre_tasks", "tasks", "post_tasks", "handlers", "block", "rescue", "always")
_IMPORTS = ("import_playbook", "import_tasks", "vars_files")
_BUILTIN = re.compile(r"^ansible\.(builtin|legacy)\.")
_COLLECTION = re.compile(r"(\w+\.\w+)\.[\w.]+")
_NO_VAULT = "use a copy without the vault, and give harmless values with --variable"
_NO_PROMPT = "use a copy without the prompt"


def require_runnable(runbook: Runbook, files: RunbookFiles) -> None:
    """Raise InvalidSpec for a missing role or collection, a vault, a prompt or a template."""
    text = files.contents[files.main].decode(errors="replace")
    if runbook.file.suffix == ".j2" or "\0" in text:
        raise InvalidSpec(f"{files.main} is a template or a binary", todo=[GUIDE])
    if runbook.is_playbook:
        PlaybookReader(runbook, files).check()
    elif prompt := re.search(r"(?m)^(read\s+(-\w+\s+)*-\w*p|select\s)", text):
        line = text.count("\n", 0, prompt.start()) + 1
        raise InvalidSpec(
            f"{files.main}:{line} prompts for input, and gets none", todo=[_NO_PROMPT]
        )
    elif text.partition("\n")[0].endswith("\r"):
        raise InvalidSpec(f"{files.main} has the line endings of Windows", todo=["save it with LF"])


class PlaybookReader:
    """Follows a playbook through the files that it always loads."""

    def __init__(self, runbook: Runbook, files: RunbookFiles) -> None:
        self._runbook, self._files = runbook, files
        self._loaded: set[str] = set()

    def check(self) -> None:
        """Raise InvalidSpec at the first thing that cannot work."""
        if re.search(rb"(?m)^vault_password_file", self._files.contents.get("ansible.cfg", b"")):
            raise InvalidSpec("ansible.cfg needs the password of a vault", todo=[_NO_VAULT])
        beside = posixpath.join(posixpath.dirname(self._files.main), "group_vars/")
        for path in self._files.contents:
            group = re.split(r"\.|/", path.removeprefix(beside))[0]
            if path.startswith(beside) and group in ("all", *self._runbook.list_groups()):
                self._load(path)
        plays = self._load(self._files.main)
        keys = {_BUILTIN.sub("", key) for play in _list_mappings(plays) for key in play}
        if keys.isdisjoint(("hosts", "import_playbook")):
            raise InvalidSpec(f"{self._files.main} is no list of plays", todo=[GUIDE])
        self._check_items(plays, self._files.main)

    def _load(self, path: str) -> Any:
        """Return the content of a file; None if it is missing, or was loaded before."""
        if path in self._loaded or path not in self._files.contents:
            return None
        self._loaded.add(path)
        content = self._files.contents[path]
        encrypted = {name.decode() for name in re.findall(rb"(?m)^[ -]*(\w+): +!vault", content)}
        if content.startswith(b"$ANSIBLE_VAULT") or encrypted - set(self._runbook.variables):
            raise InvalidSpec(f"{path} needs the password of a vault", todo=[_NO_VAULT])
        try:
            return yaml.load(content, yaml.BaseLoader)
        except (yaml.YAMLError, RecursionError) as error:
            mark, problem = getattr(error, "problem_mark", None), getattr(error, "problem", "")
            where = f"{path}:{mark.line + 1}" if mark else path
            raise InvalidSpec(
                f"{where} is no YAML", evidence=[problem] if problem else []
            ) from None

    def _check_items(self, items: Any, path: str) -> None:
        """Check plays or tasks. Each list is emptied, since an alias may repeat it endlessly."""
        mappings = _list_mappings(items)
        if mappings:
            items.clear()
        for item in mappings:
            for key, value in item.items():
                self._check_key(_BUILTIN.sub("", key), value, path, is_always="when" not in item)

    def _check_key(self, key: str, value: Any, path: str, *, is_always: bool) -> None:
        if collection := _COLLECTION.fullmatch(key):
            self._require_collection(collection[1], path)
        elif key in _TASK_LISTS:
            self._check_items(value, path)
        elif key == "vars_prompt":
            for name in _list_names(value, "name"):
                if name not in self._runbook.variables and not self._runbook.arguments:
                    todo = [f"give its value: --variable {name}=VALUE"]
                    raise InvalidSpec(f"{path} prompts for {name}", todo=todo)
        elif key == "pause" and is_always and not re.search("seconds|minutes", str(value)):
            raise InvalidSpec(f"{path} has a pause that waits for a person", todo=[_NO_PROMPT])
        elif key in ("roles", "import_role") or (key == "include_role" and is_always):
            entry = value.get("tasks_from", "main") if isinstance(value, dict) else "main"
            for name in _list_names(value, "role", "name"):
                self._check_role(name, entry, path)
        elif key in _IMPORTS or (key in ("include_tasks", "include_vars") and is_always):
            for name in _list_names(value, "file"):
                for directory in (".", "vars", "../vars"):
                    self._check_file(posixpath.join(posixpath.dirname(path), directory, name))

    def _check_file(self, path: str) -> None:
        path = posixpath.normpath(path)
        self._check_items(self._load(path), path)

    def _check_role(self, name: str, entry: str, path: str) -> None:
        if collection := _COLLECTION.fullmatch(name):
            self._require_collection(collection[1], path)
            return
        pattern = rf"((.*/)?{re.escape(posixpath.basename(name))})(/.*)?"
        matches = (re.fullmatch(pattern, file) for file in self._list_paths())
        directories = {match[1] for match in matches if match}
        if not directories:
            todo = [f"install it beside the playbook: ansible-galaxy role install -p roles {name}"]
            raise InvalidSpec(f"{path} needs the role {name}, which is missing", todo=todo)
        parts = ("defaults/main", "vars/main", "handlers/main", f"tasks/{entry}")
        for directory in sorted(directories):
            for part in parts:
                for suffix in ("", ".yml", ".yaml"):
                    self._check_file(f"{directory}/{part}{suffix}")

    def _require_collection(self, name: str, path: str) -> None:
        namespace = f"ansible_collections/{name.replace('.', '/')}/"
        if not any(namespace in f"{file}/" for file in self._list_paths()):
            command = f"ansible-galaxy collection install -p collections {name}"
            todo = [f"install it beside the playbook: {command}"]
            raise InvalidSpec(f"{path} needs the collection {name}, which is missing", todo=todo)

    def _list_paths(self) -> list[str]:
        return [*self._files.contents, *self._files.links]


def _list_mappings(items: Any) -> list[dict[str, Any]]:
    return [item for item in items if isinstance(item, dict)] if isinstance(items, list) else []


def _list_names(value: Any, *keys: str) -> Iterator[str]:
    """Yield the names in a text, in a mapping with one of some keys, or in a list of those."""
    for item in value if isinstance(value, list) else [value]:
        name = next(filter(None, map(item.get, keys)), "") if isinstance(item, dict) else item
        if isinstance(name, str) and name and "{{" not in name and "=" not in name:
            yield name
