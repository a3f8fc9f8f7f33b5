"""Read the application that `scenario --apply` names, as a rehearsal reads it."""

from dataclasses import dataclass, fields, replace
from typing import Any

from kubedrill.apps.rehearsal.plan import given_limits, rehearsal_plan, settings
from kubedrill.apps.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.cluster.manifests.sources import rendering
from kubedrill.cluster.manifests.sources.files import SETTINGS_FILE
from kubedrill.drill.results.doubts import Doubt
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.paths import expand_home

# The settings that describe the application and its requests. All others concern the cluster or
# the events of a rehearsal, in whose place a drill has its own.
_USED_FIELDS = (
    "filename",
    "chart",
    "values",
    "set",
    "release_name",
    "namespace",
    "needs",
    "image",
    "timeout",
    "reach",
    "service",
    "good",
    "header",
    "host",
    "within",
    "accept",
    "clients",
    "verify",
    "slow",
    "real_requests",
    "controllers",
    "reactions",
    "directory",
    "file_directory",
)


@dataclass(frozen=True)
class ApplicationFlags:
    """The values of `--apply`, and of the flags that refine the requests to its Services.

    Args:
        limits: those of `--within` that are on the application.
        drills: the names of the drills that were asked for; empty for all.
    """

    paths: tuple[str, ...]
    services: tuple[str, ...] = ()
    good: str = ""
    headers: tuple[str, ...] = ()
    host: str = ""
    accepted: tuple[str, ...] = ()
    limits: tuple[str, ...] = ()
    drills: tuple[str, ...] = ()

    def read_settings(self) -> Settings:
        """Return the settings of rehearse.yaml, if it is among the paths, with the flags on top."""
        for path in self.paths:
            _require_usable(path)
        files = [path for path in self.paths if expand_home(path).name == SETTINGS_FILE]
        manifests = tuple(path for path in self.paths if path not in files)
        if len(files) > 1:
            todo = ["list what the application needs in one file, under `needs`"]
            raise InvalidSpec(f"--apply takes only one {SETTINGS_FILE}", todo=todo)
        written = Settings(manifests) if not files else settings.load(files[0], {})
        for path in (*written.filename, *written.needs):
            _require_readable_again(path)
        return replace(
            written,
            filename=tuple(dict.fromkeys([*written.filename, *manifests])),
            service=(*written.service, *self.services),
            good=self.good or written.good,
            header=(*written.header, *self.headers),
            host=self.host or written.host,
            accept=(*written.accept, *self.accepted),
            within=(*written.within, *self.limits),
        )

    def read_plan(self, kubernetes: str = "") -> RehearsalPlan:
        """Read the manifests, and choose the requests. The plan's events are not for playing.

        Args:
            kubernetes: the cluster's version, for which a chart is rendered.
        """
        for event, _ in map(given_limits.split_names, self.limits):
            if event not in ("", *self.drills):
                problem = f"--within: '{event}' is not among the drills that you have named"
                raise InvalidSpec(problem, todo=['write "[DRILL] NAMESPACE/NAME LIMIT"'])
        written = self.read_settings()
        used: dict[str, Any] = {name: getattr(written, name) for name in _USED_FIELDS}
        events = {text: given_limits.split_names(text)[0] for text in written.within}
        # With --all, each limit of the file waits for the drill of its name.
        drills = self.drills or tuple(filter(None, events.values()))
        used["within"] = tuple(text for text in written.within if events[text] in ("", *drills))
        used_settings = Settings(**used)
        plan = rehearsal_plan.read(replace(used_settings, kubernetes=kubernetes), (), drills)
        # Each drill that runs on the cluster decides whether it tests controllers.
        found = [item for item in plan.omissions if item is not rehearsal_plan.NO_CONTROLLER_DRILL]
        return replace(plan, omissions=[*found, *_omit_unused(written, used_settings)])


def _require_usable(path: str) -> None:
    _require_readable_again(path)
    if rendering.is_chart(path):
        raise InvalidSpec(
            f"{path} is a Helm chart, which --apply takes through a {SETTINGS_FILE}",
            todo=[f"write `chart: {path}` into {SETTINGS_FILE}, and add --apply {SETTINGS_FILE}"],
        )


def _require_readable_again(path: str) -> None:
    file = expand_home(path)
    is_stream = file.exists() and not (file.is_file() or file.is_dir())
    if path == "-" or is_stream:
        todo = ["give --apply a file or a directory"]
        raise InvalidSpec("drills read the application again for each cluster", todo=todo)


def _omit_unused(written: Settings, used: Settings) -> list[Doubt]:
    keys = []
    for field in fields(Settings):
        is_key = not field.name.endswith("directory")
        if is_key and getattr(written, field.name) != getattr(used, field.name):
            keys.append(settings.name_key(field.name))
    if not keys:
        return []
    names = ", ".join("the limits of other events" if key == "within" else key for key in keys)
    return [Doubt("chosen", f"only `rehearse` uses these of {SETTINGS_FILE}: {names}")]
