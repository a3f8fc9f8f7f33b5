"""Provide the cluster for a rehearsal, and load the application's images into it."""

import contextlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import chain

from kubedrill.apps.rehearsal.install import adjustments, admission_api, confinement, kube_proxy
from kubedrill.apps.rehearsal.plan import cluster_needs
from kubedrill.apps.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.host.docker import engine
from kubedrill.cluster.images.formats import archives
from kubedrill.cluster.nodes.base import File, Node
from kubedrill.cluster.nodes.nodes import filter_by_role
from kubedrill.cluster.operate.cluster import Cluster, local_platform
from kubedrill.cluster.operate.container_images import load, loaded_images
from kubedrill.drill.faults.errors import Unsupported
from kubedrill.drill.report import writer
from kubedrill.drill.run import Scenario, runner
from kubedrill.drill.run.controllers import audit_log
from kubedrill.drill.run.pool import Pool
from kubedrill.drill.run.running.pause import OnFailure
from kubedrill.drill.run.running.run_record import PageWriter
from kubedrill.system import dry_run, parallel
from kubedrill.system.errors import KubedrillError
from kubedrill.system.locks import lock_cluster
from kubedrill.system.terminal.console import Console
from kubedrill.system.terminal.hints import name_flag

# Images that are read or loaded at the same time: Docker and tar use one core for each.
_PARALLEL_IMAGES = 4


@dataclass(frozen=True)
class Site:
    """The cluster of a rehearsal.

    Args:
        images: the full names of the images that the nodes were given.
        is_borrowed: if True, nothing in the cluster may be lost.
        kept: whether the new cluster stays after the rehearsal.
        adaptations: the notes on how the manifests were changed for this cluster.
        is_audited: whether it was created with the audit log for drills of controllers.
        is_for_drills: whether it is that of `scenario --apply`. Drills hit any node, and judge the
            cluster as it is, so nothing is moved or tuned for them.
        keep_failed: leaves a temporary cluster to the user.
        measure: carries out one run on it, as `runner.measure` does.
        pages: writes the final pages of the rehearsal.
    """

    cluster: Cluster
    console: Console
    images: frozenset[str]
    is_borrowed: bool
    kept: bool
    adaptations: set[str] = field(default_factory=set)
    is_audited: bool = False
    is_for_drills: bool = False
    on_failure: OnFailure = field(default_factory=OnFailure)
    keep_failed: Callable[[], None] = lambda: None
    measure: Callable[..., contextlib.AbstractContextManager[runner.Measured]] = runner.measure
    pages: PageWriter = writer


@contextlib.contextmanager
def prepare_site(plan: RehearsalPlan, console: Console, *, name: str, keep: bool) -> Iterator[Site]:
    """Yield the cluster of that name, or a new one that is deleted afterwards unless `keep`.

    Raises:
        Unsupported: the kernel cannot play an event that the user has asked for.
        KubedrillError: an image is missing, or there is no usable cluster.
    """
    is_borrowed = bool(name)
    needs = cluster_needs.merge(plan, is_borrowed=is_borrowed, kept=keep, say=console.say)
    # Build the programs that the drills use, before the cluster is created.
    for drill in plan.drills:
        runner.build(drill, console)
    # Enable the audit log from the start only if all drills test controllers, and the cluster is
    # disposable. Other drills, a twin, or the user of a kept cluster may have other audit settings.
    all_drills_test_controllers = {drill.controllers for drill in plan.drills} == {True}
    is_audited = all_drills_test_controllers and not (is_borrowed or keep or plan.settings.twin)
    pool = _create_pool(plan, name, keep=keep, is_audited=is_audited)
    with (
        dry_run.explained_by(lambda: runner.describe_builds(plan.drills)),
        contextlib.closing(pool),
        contextlib.ExitStack() as connections,
    ):
        cluster, images = _get_cluster_with_images(
            plan, pool, needs, console, connections, is_borrowed=is_borrowed
        )
        yield Site(
            cluster,
            console,
            _collect_image_names(images),
            is_borrowed,
            keep,
            is_audited=is_audited,
            keep_failed=partial(pool.keep_failed, cluster),
        )
        if keep:
            command = f"kubedrill kubeconfig --merge{name_flag(cluster.spec.name)}"
            console.say(f"the cluster stays; to use it: {command}")


def prepare_for_drills(plan: RehearsalPlan, cluster: Cluster, console: Console) -> Site:
    """Load the images into a cluster that was created for drills, and return it as a site."""
    with _reading_images(plan, console) as load_images:
        images = _collect_image_names(load_images(cluster))
    with contextlib.suppress(KubedrillError):  # without it, a pod may start a few seconds later
        adjustments.let_nodes_read_volumes(filter_by_role(cluster.nodes, "control-plane")[0])
    return Site(cluster, console, images, is_borrowed=False, kept=False, is_for_drills=True)


def _create_pool(plan: RehearsalPlan, name: str, *, keep: bool, is_audited: bool) -> Pool:
    """Return the pool that finds or creates the cluster, and deletes a new one when closed."""
    is_borrowed = bool(name)
    instead = "to rehearse on a new cluster, leave out --name"
    return Pool(
        name=name,
        fresh=not is_borrowed,
        keep=keep,
        merge=False,
        instead=instead,
        once_serving=partial(_adjust_early, moves_dns=not plan.drills),
        plane_files=_list_audit_files if is_audited else None,
    )


def _get_cluster_with_images(
    plan: RehearsalPlan,
    pool: Pool,
    needs: Scenario,
    console: Console,
    connections: contextlib.ExitStack,
    *,
    is_borrowed: bool,
) -> tuple[Cluster, list[load.Archive]]:
    """Get the cluster from the pool, and load the images into it. Return both.

    Args:
        connections: keeps the pool's connections open after this function has returned.
    """
    with _reading_images(plan, console) as load_images:
        cluster = _get_cluster(pool, needs, plan)
        connections.enter_context(pool.kept_open())
        confinement.require_possible(cluster, plan.settings.reach)
        # A dry run ends here.
        with lock_cluster(cluster.spec.name):
            dry_run.stop_before_change(
                f"apply the application to {runner.describe_cluster(cluster)}, drain and "
                "kill its nodes, and remove the application"
            )
            images = load_images(cluster)
            if is_borrowed and images:
                provider = local_platform(console).provider
                loaded_images.remove_replaced(provider, cluster, console)
    return cluster, images


@contextlib.contextmanager
def _reading_images(
    plan: RehearsalPlan, console: Console
) -> Iterator[Callable[[Cluster], list[load.Archive]]]:
    """Begin to read the images, and yield the function that loads them into a cluster."""
    with (
        contextlib.ExitStack() as open_files,
        parallel.ThreadPool(_PARALLEL_IMAGES) as background,
    ):
        read_image = partial(_read_image, console, open_files)
        # Read the images of `--image` first, so that a missing one fails before a cluster
        # exists.
        given_names = dict.fromkeys(plan.settings.image)
        images = parallel.results(background.start_each(read_image, given_names))
        # Export the other images from Docker in the background, while the cluster comes up.
        exports = [
            background.start(_try_to_read, read_image, console, name)
            for name in _find_in_docker(plan, console, images)
        ]

        def load_images(cluster: Cluster) -> list[load.Archive]:
            exported = filter(None, (call.result() for call in parallel.as_completed(exports)))
            load_image = partial(_load_into_nodes, cluster, console)
            return parallel.results(background.start_each(load_image, chain(images, exported)))

        yield load_images


def _list_audit_files(spec: ClusterSpec) -> list[File]:
    """Return the control plane's files that enable the audit log and admission policies.

    A Helm chart may need the policies. Enabling them later would restart the API server, which
    would disturb a drill of controllers.
    """
    flags = admission_api.list_flags(spec) if admission_api.is_off_by_default(spec) else ()
    return audit_log.build_cluster_files(spec, flags)


def _get_cluster(pool: Pool, needs: Scenario, plan: RehearsalPlan) -> Cluster:
    """Return a cluster from the pool. If a kernel feature is missing, say which events need it."""
    needs_by_event = plan.list_kernel_needs()
    kernel = tuple(dict.fromkeys(chain.from_iterable(needs_by_event.values())))
    try:
        return pool.cluster(replace(needs, kernel=kernel))
    except Unsupported as error:
        missing = {lack.need for lack in error.lacks}
        refused = [name for name in needs_by_event if missing.intersection(needs_by_event[name])]
        refused_events = " and ".join(refused)
        raise Unsupported(
            f"{refused_events} cannot be played on this host; nothing was installed",
            error.lacks,
            todo=[*error.todo, f"or remove {refused_events} from {_name_event_flags(plan)}"],
        ) from error


def _name_event_flags(plan: RehearsalPlan) -> str:
    """Return the flags in which the user has named events, for an error message."""
    keys = ["event"] if plan.settings.event else []
    if any(limit.event for limit in plan.limits.given):
        keys.append("within")
    return " and ".join(f"--{key} (in a file: `{key}`)" for key in keys)


def _adjust_early(control_plane: Node, *, moves_dns: bool) -> None:
    """Adjust a new cluster as soon as its API server responds.

    Changing CoreDNS and kube-proxy this early saves restarting them. Errors are ignored, because
    the installation makes the same changes later if they are still missing.
    """
    with contextlib.suppress(KubedrillError):
        if moves_dns:
            adjustments.place_dns_early(control_plane)
        kube_proxy.request_cpu_early(control_plane)
    with contextlib.suppress(KubedrillError):  # without it, a pod may start a few seconds later
        adjustments.let_nodes_read_volumes(control_plane)


def _read_image(console: Console, open_files: contextlib.ExitStack, image: str) -> load.Archive:
    with console.step(f"read {image}"):
        return open_files.enter_context(load.open_archive(local_platform(console).docker, image))


def _try_to_read(
    read: Callable[[str], load.Archive], console: Console, image: str
) -> load.Archive | None:
    """Return an image from Docker, or None if Docker cannot export it.

    Docker may have an image without all its layers, or only for another processor.
    """
    try:
        return read(image)
    except KubedrillError as error:
        console.say(
            f"{engine.name()} could not export {image}, so the nodes will pull it: {error.what}"
        )
        return None


def _find_in_docker(
    plan: RehearsalPlan, console: Console, given: Sequence[load.Archive]
) -> list[str]:
    """Return the images of the manifests that Docker has, and `--image` does not give."""
    docker = local_platform(console).docker
    images = []
    for image in plan.images():
        full_name = archives.full_name(image)
        if full_name and full_name not in _collect_image_names(given) and docker.has_image(image):
            images.append(image)
    return images


def _load_into_nodes(cluster: Cluster, console: Console, archive: load.Archive) -> load.Archive:
    with console.step(f"loaded {', '.join(archive.names)}"):
        fallback = load.distribute(archive, cluster.nodes)
    if fallback:
        console.say(fallback)
    return archive


def _collect_image_names(images: Sequence[load.Archive]) -> frozenset[str]:
    names: set[str] = set()
    for archive in images:
        names.update(archive.all_names())
    return frozenset(names)
