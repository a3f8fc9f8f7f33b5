"""Load and validate the settings of the `rehearse` command, from flags and from rehearse.yaml."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any

from kubedrill.apps.rehearsal.plan import controller_settings
from kubedrill.apps.rehearsal.plan.controller_settings import ControllerLimits, UserReaction
from kubedrill.cluster.config import config_file, reach
from kubedrill.cluster.config.value_types import did_you_mean
from kubedrill.cluster.loading import cluster_flags
from kubedrill.cluster.manifests.sources.files import SETTINGS_FILE
from kubedrill.drill.run.measure import duration
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.masking import user_data
from kubedrill.system.paths import expand_home

MAX_WORKERS = 30
MAX_CLIENTS = 10
_CLIENT_KEYS = ("service", "workload", "image", "command", "secret")


@dataclass(frozen=True)
class UserClient:
    """A program of the user's that runs in a pod, and reports whether its operations succeed.

    Args:
        service: NAMESPACE/NAME of the Service or workload that it measures.
        secret: a Secret in that namespace, whose keys become the client's environment variables.
        is_for_workload: whether `service` names a workload, even if a Service has the same name.
    """

    service: str
    image: str
    command: tuple[str, ...]
    secret: str = ""
    is_for_workload: bool = False


@dataclass(frozen=True)
class Settings:
    """The settings of a rehearsal. All fields before `clients` are also flags.

    `rehearse --help` explains the flags. Numbers and durations are kept as the user wrote them.
    """

    filename: tuple[str, ...] = ()
    image: tuple[str, ...] = ()
    event: tuple[str, ...] = ()
    service: tuple[str, ...] = ()
    within: tuple[str, ...] = ()
    header: tuple[str, ...] = ()
    allow: tuple[str, ...] = ()
    accept: tuple[str, ...] = ()
    good: str = ""
    host: str = ""
    namespace: str = ""
    verify: str = ""
    baseline: str = ""
    like: str = ""
    twin: str = ""
    kubernetes: str = ""
    control_planes: str = ""
    workers: str = ""
    provider: str = ""
    etcd: str = ""
    zones: str = ""
    ip_family: str = ""
    hollow: str = ""
    load_balancer: bool = False
    setting: tuple[str, ...] = ()
    timeout: str = "3m"
    interval: str = "100ms"
    with_fixes: bool = False
    chart: str = ""
    values: tuple[str, ...] = ()
    needs: tuple[str, ...] = ()
    slow: tuple[str, ...] = ()
    from_: tuple[str, ...] = ()
    set: tuple[str, ...] = ()
    release_name: str = ""
    real_requests: bool = False
    reach: tuple[str, ...] = ()
    clients: tuple[UserClient, ...] = ()
    reactions: tuple[UserReaction, ...] = ()
    controllers: ControllerLimits = ControllerLimits()  # noqa: RUF009
    # Not a key: the working directory of the command in `verify`.
    directory: Path = Path()
    # Not a key: the settings file's directory, in which the commands of `reactions` run.
    file_directory: Path = Path()

    def __post_init__(self) -> None:
        if not self.filename and not self.chart:
            raise InvalidSpec(
                "name the manifests of your application",
                todo=[
                    "kubedrill rehearse --filename k8s/",
                    "or name its chart: kubedrill rehearse --chart ./chart",
                    f"or list them under `filename` in {SETTINGS_FILE}",
                ],
            )
        if self.like and self.twin:
            raise InvalidSpec("--like and --twin both name a twin", todo=["leave one out"])
        for pair in self.chosen_cluster_settings:
            key, _, value = map(str.strip, pair.partition("="))
            if key == "workers" and not (value.isdecimal() and int(value) <= MAX_WORKERS):
                wanted = f"a number from 0 to {MAX_WORKERS}"
                raise InvalidSpec(f"workers must be {wanted}, not '{value}'")
        if [*self.filename, *self.needs, *self.from_].count("-") > 1:
            raise InvalidSpec("standard input can be read only once", todo=["write '-' once"])
        duration(self.timeout)  # raises InvalidSpec if the text is not a duration
        if not 0.1 <= duration(self.interval) <= 1:
            raise InvalidSpec(f"the interval must be from 100ms to 1s, not '{self.interval}'")

    @property
    def chosen_cluster_settings(self) -> list[str]:
        """The settings of a new cluster that the user has given, as words such as 'workers=3'."""
        return cluster_flags.list_settings(vars(self))


# The default of each field that the file can set.
_DEFAULTS = {
    field.name: field.default for field in fields(Settings) if not field.name.endswith("directory")
}
# The keys of the file that are spelled differently from their fields.
_FIELDS_BY_KEY = {
    "withFixes": "with_fixes",
    "from": "from_",
    "controlPlanes": "control_planes",
    "ipFamily": "ip_family",
    "loadBalancer": "load_balancer",
    "releaseName": "release_name",
    "realRequests": "real_requests",
}


def load(config: str, flags: Mapping[str, Any]) -> Settings:
    """Return the settings from the file `config`, overridden by the flags that are set.

    If the user names neither a file nor manifests, read the default file if it exists.
    """
    config = find_file(config, flags)
    if config and expand_home(config).is_dir():
        problem = f"--config of rehearse takes a {SETTINGS_FILE}, and {config} is a directory"
        raise InvalidSpec(problem, todo=["for a saved twin, write: --twin DIRECTORY"])
    values = _read_file(expand_home(config)) if config else {}
    if flags.get("like") or flags.get("twin"):  # either flag replaces the file's twin
        values |= {"like": "", "twin": ""}
    for key, value in flags.items():
        if value:
            values[key] = tuple(value) if isinstance(value, list) else value
    # A `--verify` flag runs in the current directory, not in that of the file.
    if flags.get("verify"):
        values["directory"] = Path()
    try:
        values["reach"] = reach.normalize(values.get("reach", ()))
    except ValueError as error:
        raise InvalidSpec(f"reach: {error}") from None
    settings = Settings(**values)
    user_data.register([settings.verify, *(client.command for client in settings.clients)])
    return settings


def name_key(field: str) -> str:
    """Return the file's key for a field of `Settings`."""
    return next((key for key, name in _FIELDS_BY_KEY.items() if name == field), field)


def find_file(config: str, flags: Mapping[str, Any]) -> str:
    """Return the file with the settings; '' if there is none."""
    if config or flags.get("filename") or flags.get("chart"):
        return config
    return SETTINGS_FILE if Path(SETTINGS_FILE).is_file() else ""


def _read_file(path: Path) -> dict[str, Any]:
    """Return the values of a settings file, by the field names of `Settings`."""
    file = config_file.read(path)
    values: dict[str, Any] = {}
    for written_key, value in file.content.items():
        location = f"{file.name}, line {file.line([written_key])}"
        key = _FIELDS_BY_KEY.get(written_key, written_key.replace("-", "_"))
        if key not in _DEFAULTS:
            known_keys = [*(name for name in _DEFAULTS if "_" not in name), *_FIELDS_BY_KEY]
            guess = did_you_mean(written_key, known_keys)
            raise InvalidSpec(f"{location}: there is no key '{written_key}'{guess}")
        if key == "clients":
            values[key] = _read_clients(value or [], location)
        elif key == "reactions":
            values[key] = controller_settings.read_reactions(value or [], location)
        elif key == "controllers":
            values[key] = controller_settings.read_limits(value or {}, location)
        else:
            _require_value(value, f"{location}: {written_key}")
            values[key] = _convert_value(value, _DEFAULTS[key], f"{location}: {written_key}")
    return values | _resolve_paths(values, path.parent)


def _require_value(value: object, name: str) -> None:
    """Raise if the key of a flag, or an item of its list, is empty."""
    for item in value if isinstance(value, list) else [value]:
        if item is None or (isinstance(item, str) and not item.strip()):
            raise InvalidSpec(f"{name} has no value", todo=["give it a value, or leave it out"])


def _read_clients(entries: object, where: str) -> tuple[UserClient, ...]:
    if not isinstance(entries, list) or len(entries) > MAX_CLIENTS:
        raise InvalidSpec(f"{where}: clients takes a list of up to {MAX_CLIENTS} entries")
    clients = tuple(_read_client(entry, where) for entry in entries)
    if len({client.service for client in clients}) < len(clients):
        raise InvalidSpec(f"{where}: two clients name the same Service or workload")
    return clients


def _read_client(entry: object, where: str) -> UserClient:
    example = "write: {service: shop/db, image: mariadb:11, command: COMMAND}, or name a workload"
    if not isinstance(entry, dict):
        raise InvalidSpec(f"{where}: a client takes keys and values", todo=[example])
    for key in map(str, entry):
        if key not in _CLIENT_KEYS:
            raise InvalidSpec(
                f"{where}: a client has no key '{key}'{did_you_mean(key, _CLIENT_KEYS)}"
            )
    if "service" in entry and "workload" in entry:
        raise InvalidSpec(f"{where}: a client takes the key service or workload, but not both")
    target = "workload" if "workload" in entry else "service"
    for key in (target, "image", "command"):
        if not entry.get(key):
            raise InvalidSpec(f"{where}: a client needs the key {key}", todo=[example])
    texts = {}
    for key in (target, "image", "secret"):
        texts[key] = str(_convert_value(entry.get(key) or "", default="", name=f"{where}: {key}"))
    if not re.fullmatch(r"[a-z0-9-]+/[a-z0-9.-]+", texts[target]):
        raise InvalidSpec(f"{where}: a client's {target} is NAMESPACE/NAME", todo=[example])
    command = _read_command(entry["command"], where)
    return UserClient(
        texts[target],
        texts["image"],
        command,
        texts["secret"],
        is_for_workload=target == "workload",
    )


def _read_command(command: object, where: str) -> tuple[str, ...]:
    """Return a client's command as words. A single string is run by the shell."""
    words = ["sh", "-c", command] if isinstance(command, str) else command
    if not isinstance(words, list) or not all(isinstance(word, str) for word in words):
        raise InvalidSpec(f"{where}: a client's command is text, or a list of words")
    return tuple(words)


def _convert_value(value: object, default: object, name: str) -> object:
    """Convert a value from the file, where all scalars are strings, to the type of `default`."""
    if isinstance(default, bool):
        if not isinstance(value, str) or value.lower() not in ("true", "false"):
            raise InvalidSpec(f"{name} takes true or false")
        return value.lower() == "true"
    is_repeatable = isinstance(default, tuple)
    items = value if is_repeatable and isinstance(value, list) else [value]
    if not all(isinstance(item, str) for item in items):
        raise InvalidSpec(f"{name} takes text; put text with ': ' in quotes")
    return tuple(items) if is_repeatable else value


def _resolve_paths(values: Mapping[str, Any], directory: Path) -> dict[str, Any]:
    """Return the settings that are paths, which a file gives relative to its own directory."""

    def resolve(name: str) -> str:
        return name if name in ("", "-") else str(directory / expand_home(name))

    images = []
    for image in values.get("image", ()):
        is_archive = Path(resolve(image)).is_file()
        images.append(resolve(image) if is_archive else image)
    old_sources = []
    for name in values.get("from_", ()):  # a name that is not a path is a git revision
        old_sources.append(resolve(name) if Path(resolve(name)).exists() else name)
    return {
        "from_": tuple(old_sources),
        "filename": tuple(resolve(name) for name in values.get("filename", ())),
        "values": tuple(resolve(name) for name in values.get("values", ())),
        "needs": tuple(resolve(name) for name in values.get("needs", ())),
        "chart": resolve(values.get("chart", "")),
        "twin": resolve(values.get("twin", "")),
        "image": tuple(images),
        "baseline": resolve(values.get("baseline", "")),
        "directory": directory,
        "file_directory": directory,
    }
