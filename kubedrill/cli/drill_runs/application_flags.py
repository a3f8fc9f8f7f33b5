"""The flags of `scenario` for the user's application: `--apply`, `--service` and their limits.

The wing `apps` is slow to import, so it is loaded only with `--apply`.
"""

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from kubedrill.cli.drill_runs.request import DrillRequest
from kubedrill.drill.probes import own_service
from kubedrill.drill.run import Scenario, extension
from kubedrill.drill.run.user_services.watching import Watching
from kubedrill.system.errors import InvalidSpec, KubedrillError
from kubedrill.system.terminal.console import Console
from kubedrill.system.terminal.terminal_text import printable


def add_to_request(request: DrillRequest, flags: Mapping[str, Any]) -> DrillRequest:
    """Return a request with its application, and with what is watched."""
    urls = flags["url"] or ()
    services = flags["service"] or ()
    limits = tuple(flags["within"] or ())
    headers = tuple(flags["header"] or ())
    accepted = tuple(flags["accept"] or ())
    refinements = {"good": flags["good"], "headers": headers, "host": flags["host"]}
    others = {"target": flags["target"], "accepted": accepted}
    if not flags["apply"]:
        watching = Watching.of(urls, services, limits, **refinements, **others)
        return replace(request, watching=watching)

    from kubedrill.apps.rehearsal.in_drills.extension import ApplicationExtension
    from kubedrill.apps.rehearsal.in_drills.flags import ApplicationFlags

    _require_new_cluster(request)
    built_in = [text for text in services if _is_in_every_cluster(text)]
    own_services = tuple(text for text in services if text not in built_in)
    watching = Watching.of(urls, built_in, **(refinements if urls or built_in else {}), **others)
    own_limits = tuple(limit for limit in limits if _is_on_application(limit, watching))
    watching = replace(watching, limits=tuple(limit for limit in limits if limit not in own_limits))
    watching.parse_limits()  # raises if a limit is invalid
    application = ApplicationFlags(
        tuple(flags["apply"]),
        own_services,
        accepted=accepted,
        limits=own_limits,
        drills=request.names,
        **refinements,
    )
    opened = [f"reach={target}" for target in application.read_settings().reach]
    upgrades = bool(request.runbook and request.runbook.upgrade_to)
    return replace(
        request,
        application=ApplicationExtension(application, has_upgrade_runbook=upgrades),
        watching=watching,
        settings=(*request.settings, *opened),
        fresh=True,
    )


def _is_on_application(limit: str, watching: Watching) -> bool:
    from kubedrill.apps.rehearsal.plan import given_limits

    _, name = given_limits.split_names(limit)
    is_watched = any(name == item.text or item.is_called(name) for item in watching.services)
    return bool(name) and not is_watched


def _is_in_every_cluster(service: str) -> bool:
    has_method = " " in service.strip()
    return not has_method and own_service.is_in_every_cluster(
        own_service.parse_service_flag(service)
    )


def _require_new_cluster(request: DrillRequest) -> None:
    if request.names_existing_cluster:
        raise InvalidSpec(
            "--apply is for a new cluster: it could replace your objects, and drills may delete "
            "the data of what it installs",
            todo=[
                "leave out --name, --from-checkpoint, --context and --kubeconfig",
                "or install the application yourself, and name its Services with --service",
            ],
        )


def check_flags(request: DrillRequest, drills: Sequence[Scenario]) -> None:
    """Raise if a new cluster would lack a watched Service."""
    is_cluster_new = (request.fresh or request.config) and not request.names_existing_cluster
    if not is_cluster_new or not request.needs_users_services:
        return
    # A user-supplied plugin is a mapping. Its manifests may have any Service.
    if isinstance(
        drills[0].read_settings(request.config, request.settings).get("network"), Mapping
    ):
        return
    names = [
        "/".join(own_service.read_namespace_and_name(service))
        for service in request.watching.services
        if service.inside and not own_service.is_in_every_cluster(service)
    ]
    raise InvalidSpec(
        f"the drills get a new cluster, on which nothing installs the Service {names[0]}",
        todo=["name its manifests with --apply PATH; in a file of drills: apply: PATH"],
    )


def check(console: Console, request: DrillRequest, drills: Sequence[Scenario]) -> list[str]:
    """Raise if the application cannot be installed or watched. Return the lines of `--dry`."""
    application = request.application
    if application is None:
        return []
    from kubedrill.apps.rehearsal.in_drills import preview

    # A drill that does not fit the settings is skipped or reported when its turn comes.
    specs = []
    for drill in drills:
        drill = extension.adapt_drill(drill, request.extensions)
        drill, settings = extension.combine_settings(
            drill, request.extensions, request.config, request.settings
        )
        if not drill.conflicts(settings):
            specs.append(drill.within(settings).spec("drill"))
            if drill.name not in request.names:  # with --all, one cluster stands for all
                break
            application.require_supported(drill, specs[-1])
    version = ""
    with contextlib.suppress(KubedrillError):  # only `up` may find out the patch version
        version = specs[0].version() if specs else ""
    plan = application.flags.read_plan(version)
    preview.require_images(plan, console)
    return [printable(line) for line in preview.describe(plan, specs[0])] if specs else []
