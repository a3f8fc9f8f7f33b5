"""Check and describe the application of `--apply` before a cluster is created."""

import contextlib

from kubedrill.apps.rehearsal.install import guards
from kubedrill.apps.rehearsal.plan import foresight, preview
from kubedrill.apps.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.operate.cluster import local_platform
from kubedrill.cluster.operate.container_images import load
from kubedrill.system.errors import DaemonUnavailable, MissingPrerequisite
from kubedrill.system.terminal.console import Console


def require_images(plan: RehearsalPlan, console: Console) -> None:
    """Raise if an image that rehearse.yaml names is neither a file nor in Docker."""
    # Without Docker, the drill itself says what is wrong.
    with contextlib.suppress(DaemonUnavailable, MissingPrerequisite):
        for image in plan.settings.image:
            load.require_image(local_platform(console).docker, image)


def describe(plan: RehearsalPlan, spec: ClusterSpec) -> list[str]:
    """Return the lines of `--dry` for a cluster with these settings."""
    left_out = preview.list_objects_without_crd(plan)
    obstacles = dict.fromkeys(foresight.list_obstacles(plan, left_out, spec))
    lines = ["on each new cluster, it would first install the application"]
    for manifests in (plan.prerequisites, plan.manifests):
        objects = [item for item in manifests.namespaced_objects if item not in left_out]
        if objects:
            lines += [f"  {line}" for line in preview.describe_installation(manifests, objects)]
    lines.append(f"  images: {', '.join(plan.images())}")
    lines += [f"  watched: {probe.name}" for probe in plan.rows.probe_pod_requests.values()]
    other_rows = [row for row in plan.rows.all if row.name not in plan.rows.probe_pod_requests]
    lines += [f"  watched: {row.name} ({row.request})" for row in other_rows]
    lines += [f"  watched: {route.name}" for route in plan.routes.all]
    lines += [f"  left out: {item.text}" for item in (*plan.omissions, *plan.rows.omissions)]
    if left_out:
        lines.append(f"  left out, {guards.explain_left_out(left_out)}")
    lines += [f"  would stop it: {text}" for text in obstacles]
    return lines
