"""Create a cluster, or repair an existing one: `invoke up`.

`up_while_locked` is the main function. It finds the nodes that exist, builds the images for the
missing ones, runs the bring-up (creating nodes and running kubeadm, see `BringUp`), and installs
add-ons. Running it again is safe: nodes that have joined are kept.

Terms in this file:

- A cluster's spec is its settings: the number of nodes, the Kubernetes version, and so on.
- A cluster's record is the metadata that kubedrill stores with the cluster: its spec, its API
  address, and any interrupted commands.
- A provider runs the nodes: as Docker containers, as Vagrant VMs, or as pods of another cluster.
- The image store is a Docker volume with the unpacked container images and the binaries of one
  Kubernetes version. Nodes mount it instead of pulling images.
- `existing` holds the nodes that have joined, and `reset` those on which `kubeadm reset` ran.
- A twin is a cluster whose settings were imported from production (`spec.imported`).

Modules that are needed late or rarely are imported inside functions, so that `up` starts fast.
"""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from kubedrill._renamed import old_parameters
from kubedrill.application.sources.files import ManifestFile
from kubedrill.bootstrap import bare_nodes, node_specs
from kubedrill.bootstrap.bringup import BringUp
from kubedrill.bootstrap.node_specs import NodeImages
from kubedrill.bootstrap.repair import losses
from kubedrill.bootstrap.repair.existing import examine, prepare_repair, remove_remains
from kubedrill.bootstrap.steps import user_settings
from kubedrill.clusters import fault_journals, publishing, surroundings, unproven_builds, up_plan
from kubedrill.clusters.cluster import Cluster, Platform, addresses, attach, log_folder
from kubedrill.clusters.health import host_sysctls, logs
from kubedrill.clusters.user_manifests import UserManifests
from kubedrill.config import versions
from kubedrill.config.network_plugin import NetworkPlugin
from kubedrill.config.node_kinds import CONTAINERS, PODS, VMS
from kubedrill.config.node_settings import skew_problems
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import Hopeless, InvalidSpec, KubedrillError, NotFound
from kubedrill.host import cpu, facts, proxy
from kubedrill.images import build
from kubedrill.images.nodes.bundle import Bundle
from kubedrill.kube import network
from kubedrill.kube.client import Kube
from kubedrill.providers import record
from kubedrill.providers.base import File, NetworkSpec, Node, Provider, ProviderHooks
from kubedrill.providers.record import Endpoint, Task
from kubedrill.providers.vagrant.provider import driver_of
from kubedrill.system import dry_run, paths, system_errors
from kubedrill.system.locks import in_turn, only_one
from kubedrill.terminal.console import Reporter

if TYPE_CHECKING:
    from kubedrill.clusters.network_plugin.install import PluginInstaller

# Seconds of waiting after which `up` gives up and blames the faults that a killed drill has left.
_BLAME_FAULTS_AFTER_SECONDS = 60


@old_parameters(place="platform")
def up(
    platform: Platform,
    spec: ClusterSpec,
    console: Reporter,
    *,
    source: str = "auto",
    keep: bool = False,
    merge: bool = True,
    bare: bool = False,
    delete_data: bool = False,
    manifests: Sequence[ManifestFile] = (),
    once_serving: Callable[[Node], None] | None = None,
    plane_files: Callable[[ClusterSpec], Sequence[File]] | None = None,
) -> Cluster:
    """Create or repair a cluster, and wait until its nodes, pod network and CoreDNS work.

    Args:
        source: where the nodes' software comes from, such as 'auto' (see images/build.py).
        keep: keep the nodes of a new cluster after a failure.
        merge: add the cluster to the user's kubeconfig and make it the current context.
        bare: only create the nodes, and leave kubeadm to the user. The cluster must be new.
        delete_data: replace nodes whose join is unfinished, even if volumes are on their disks.
        manifests: the user's manifests, to apply as soon as the API serves.
        once_serving: called with the control plane as soon as the API serves, instead of applying
            `manifests` early. Only for a new cluster with one control plane.
        plane_files: returns files that each control plane gets before kubeadm runs, such as
            patches.

    Raises:
        DataInTheWay: a node that must be replaced has the user's data. Nothing was deleted.
        InvalidSpec: a cluster of that name exists with other settings.
        Busy: another process is changing the cluster.
        KubedrillError: a step failed.
        dry_run.Stopped: this is a dry run, and all checks have passed. The exception has the plan.
    """
    build.require_known_source(source)
    platform.provider.check()
    if isinstance(platform.provider, ProviderHooks):
        platform.provider.check_for(spec)
    system_errors.require_writable(paths.state())
    with only_one(spec.name):
        if bare:
            _require_new(platform.provider, spec)
        leftover_error = None
        if fault_journals.find_left(spec.name) and spec.name in platform.provider.clusters():
            leftover_error = fault_journals.announce_left(spec.name, console.say)
        return up_while_locked(
            platform,
            spec,
            console,
            source=source,
            keep=keep,
            merge=merge,
            bare=bare,
            delete_data=delete_data,
            manifests=manifests,
            once_serving=once_serving,
            plane_files=plane_files,
            leftover_error=leftover_error,
        )


def _require_new(provider: Provider, spec: ClusterSpec) -> None:
    """For `up --bare`, raise if the cluster exists, or if the spec has settings for kubeadm."""
    bare_nodes.require_plain(spec)
    if spec.name in provider.clusters():
        attach(provider, spec.name).require_finished()
        raise KubedrillError(
            f"a cluster '{spec.name}' already exists; nothing was changed",
            todo=["give another --name", f"or remove it first: invoke down --name {spec.name}"],
        )


@old_parameters(place="platform")
def up_while_locked(
    platform: Platform,
    spec: ClusterSpec,
    console: Reporter,
    *,
    source: str,
    keep: bool,
    merge: bool,
    bare: bool = False,
    delete_data: bool = False,
    manifests: Sequence[ManifestFile] = (),
    once_serving: Callable[[Node], None] | None = None,
    plane_files: Callable[[ClusterSpec], Sequence[File]] | None = None,
    leftover_error: Hopeless | None = None,
) -> Cluster:
    """Create or repair a cluster as `up` does. The caller must hold the cluster's lock.

    Args:
        leftover_error: if a killed drill has left faults in the cluster, the error that blames
            them. It is raised if the cluster does not become ready.
    """
    provider = platform.provider
    if merge:
        publishing.require_writable(spec.name)
    surroundings.require_usable_docker(platform.docker, spec)

    # Find out which nodes exist. Raise if a node that must be replaced has the user's data.
    data_guard = functools.partial(_require_no_data, provider, spec, console, delete_data)
    survey = examine(provider, spec, data_guard)
    is_new = survey.is_new
    existing = survey.joined
    reset = survey.reset
    spec = _with_stored_version(platform, spec) if existing else _choose_version_for_workers(spec)
    describe_plan = functools.partial(up_plan.describe, spec, survey, merge=merge, bare=bare)
    wanted_version = spec.version() if existing else spec.wanted_kubernetes()
    # Prepare everything that is needed before nodes are created. A dry run stops here, with its
    # plan, if something would have to be built or removed.
    with dry_run.preparing(lambda: describe_plan(version=wanted_version)):
        installer = _prepare_plugin(platform, spec, console, existing)
        if installer and is_new:
            # Store the plugin's replaced values with the spec, so that they can be shown later.
            imported = spec.imported.with_files({}, installer.changes)
            spec = spec.model_copy(update={"imported": imported})
        remove_remains(provider, spec.name, survey, console)
        if not existing:
            spec = _fit_to_host(platform, spec, console)
        requested_spec = spec
        images = _ensure_images_for_new_nodes(
            platform, spec, console, source, {**existing, **reset}
        )
    if dry_run.is_on():
        # Make the two checks with which `_create_network` begins, only for their errors.
        if is_new:
            _read_provider_settings(provider, spec, images)
            surroundings.node_subnet(provider, platform.docker, spec)
        dry_run.stop_before_change(*describe_plan(version=_version_of(images)))
    prepare_repair(provider, spec, survey, console)

    # Create the missing nodes, and let them join.
    stopwatch = cpu.Stopwatch()
    kubeconfig_errors: list[KubedrillError] = []
    user_manifests = UserManifests(manifests, console)
    try:
        if is_new:
            spec = spec.with_version(_version_of(images))
            _create_network(platform, spec, images, {"install": "by hand"} if bare else {})
        cluster = attach(provider, spec.name)
        restore_volumes = None
        if existing:
            restore_volumes = _start_existing(
                platform, cluster, existing, reset, console, leftover_error
            )

        # Configure the bring-up with the user's own settings, files and callbacks.
        full_spec = user_settings.add_lines(cluster.spec, spec)
        steps = bring_up(platform, replace(cluster, spec=full_spec), images, console, existing)
        steps.reset = reset
        steps.plane_files = [
            *user_settings.list_files(spec, existing),
            *(plane_files(spec) if plane_files else ()),
        ]
        steps.suspect = fault_journals.suspect(
            leftover_error, cluster.limit(_BLAME_FAULTS_AFTER_SECONDS)
        )
        if installer:
            steps.install_plugin = functools.partial(installer.install, spec)
        elif spec.control_planes == 1:
            # Apply manifests early only with one control plane. Further control planes join
            # without their taint, and the user's pods could be scheduled on them.
            steps.once_serving = once_serving or user_manifests.apply_early
        if bare:
            steps.create_bare_nodes()
            surroundings.tell_open_ports(provider, platform.docker, spec, console)
            return attach(provider, spec.name)
        with unproven_builds.on_trial(images.built if is_new else None, requested_spec, keep=keep):
            steps.run(publishing.publisher(cluster, merge, kubeconfig_errors))
        # A twin also gets the settings that were edited by hand on production's nodes.
        if spec.imported.like:
            from kubedrill.clusters import hand_edits

            hand_edits.apply(attach(provider, spec.name), console)
    except BaseException as error:
        _clean_up(provider, spec.name, console, error, keep=keep or bool(existing))
        raise

    # The cluster works. A new cluster's time goes into the history; in a repaired cluster, the new
    # nodes get the volumes, images and settings of the old ones.
    time_taken = stopwatch.taken()
    cluster = attach(provider, spec.name)
    if restore_volumes is None:
        _add_to_history(platform, spec, cluster, time_taken)
    else:
        restore_volumes(cluster)
        _equip_new_nodes(cluster, existing, console)
        cluster = _end_add_node(provider, cluster, kubeconfig_errors)
    # Warn if the user's pods could change the host's sysctls.
    if existing or spec.network == "none":
        first_node = cluster.node(spec.node_keys()[0])
        for line in host_sysctls.describe_danger(spec, first_node):
            console.say(line)
    _install_add_ons(platform, spec, cluster, existing, console)

    if cluster.upgrading:
        unfinished_upgrade = record.describe(spec.name, "upgrade", cluster.upgrading)
        console.say(f"{spec.name} has an {unfinished_upgrade}")
    surroundings.tell_open_ports(provider, platform.docker, spec, console)
    if kubeconfig_errors:
        raise publishing.not_updated(spec.name, kubeconfig_errors[0])
    user_manifests.finish(cluster)
    return cluster


def _version_of(images: NodeImages) -> str:
    """Return the Kubernetes version of the nodes that are made from these images."""
    # `stores` has a single entry: {Kubernetes version: its image store}.
    return next(iter(images.stores))


def _prepare_plugin(
    platform: Platform, spec: ClusterSpec, console: Reporter, existing: Mapping[str, Node]
) -> PluginInstaller | None:
    """Return the installer of the user's network plugin, if the spec names one.

    Raise if it cannot be used.
    """
    if not isinstance(spec.network, NetworkPlugin):
        return None
    from kubedrill.clusters.network_plugin import install

    is_installed = losses.was_ready(list(existing.values()))
    return install.prepare(platform, spec, console, existing, is_installed=is_installed)


def _with_stored_version(platform: Platform, spec: ClusterSpec) -> ClusterSpec:
    """Return the spec with the Kubernetes version that the existing cluster has."""
    return spec.with_version(record.load(platform.provider, spec.name).spec.version())


def _fit_to_host(platform: Platform, spec: ClusterSpec, console: Reporter) -> ClusterSpec:
    """Raise if the host cannot run a new cluster. Return its spec with subnets that are free."""
    surroundings.require_limits(platform.docker, spec, console)
    surroundings.require_image(platform.docker, spec, console)
    surroundings.tell_vm_driver(spec, console)
    is_built = build.is_built(platform.docker, spec.wanted_kubernetes())
    if not is_built:
        system_errors.require_writable(paths.cache())
        surroundings.require_willing_docker(platform.docker, platform.missing)
        console.say(
            "nodes must be built first. If you have a saved build, press Ctrl-C: "
            "invoke build --load FILE"
        )
    surroundings.require_room(platform.docker, spec, built=is_built)
    docker_host = surroundings.read_docker_host(platform.docker, spec)
    return surroundings.with_free_subnets(spec, console, docker_host)


def _choose_version_for_workers(spec: ClusterSpec) -> ClusterSpec:
    """Return the spec with a Kubernetes version that suits workers with pinned kubelet versions.

    The version is changed only if the user has left it open ('default' or 'previous', the keys of
    `versions.FIXED`). Raise if no version is within Kubernetes' version skew policy.
    """
    requested_version = spec.wanted_kubernetes()
    if requested_version not in versions.FIXED:
        require_supported_skew(spec, requested_version)
    elif any(node.kubernetes not in ("", versions.PREVIOUS) for node in spec.nodes.values()):
        # What 'default' and 'previous' mean differs between sources, and might not suit these
        # workers. So pick the first definite version that does.
        is_default = requested_version == versions.DEFAULT
        minors = versions.kubernetes_minors() if is_default else versions.previous_minors()
        for version in (versions.FIXED[requested_version], *reversed(minors)):
            if not skew_problems(spec.nodes, version):
                return spec.model_copy(update={"kubernetes": version})
        require_supported_skew(spec, requested_version)
    return spec


def require_supported_skew(spec: ClusterSpec, kubernetes: str) -> None:
    """Raise if a worker's kubelet is newer than this version, or older than upstream allows."""
    if problems := skew_problems(spec.nodes, kubernetes):
        raise InvalidSpec(
            "a worker's version does not suit the control plane; nothing was created",
            evidence=problems,
            todo=["see the versions that are available: invoke build --list"],
        )


def own_kubelet(
    platform: Platform, key: str, kubernetes: str, console: Reporter, *, prefer: str
) -> Bundle:
    """Return the binaries for a worker whose kubelet has another version than the cluster.

    Build or fetch them if they are missing.

    Args:
        key: the worker, such as 'worker-2'.
        prefer: the source to try first.
    """
    bundle = build.binaries(
        platform.docker, kubernetes, platform.missing, console.say, prefer=prefer
    )
    console.say(f"{key} gets the kubelet {bundle.version}")
    return bundle


def _ensure_images_for_new_nodes(
    platform: Platform,
    spec: ClusterSpec,
    console: Reporter,
    source: str,
    existing: Mapping[str, Node],
) -> NodeImages:
    """Return the images for new nodes.

    New nodes of an existing cluster get the image store of its other nodes.
    """
    images = ensure_node_images(platform, spec, console, source=source)
    version = _version_of(images)
    kubelets = {}
    for key, settings in spec.nodes.items():
        if settings.kubernetes and f"{spec.name}-{key}" not in existing:
            kubelet_version = versions.of_worker(settings.kubernetes, version)
            kubelets[key] = own_kubelet(
                platform, key, kubelet_version, console, prefer=images.source
            )
    images = replace(images, kubelets=kubelets)
    if existing and isinstance(platform.provider, ProviderHooks):
        return node_specs.with_store(images, platform.provider.stores(spec.name), spec.version())
    return images


def _start_existing(
    platform: Platform,
    cluster: Cluster,
    existing: dict[str, Node],
    reset: dict[str, Node],
    console: Reporter,
    leftover_error: Hopeless | None,
) -> Callable[[Cluster], None]:
    """Start an existing cluster if necessary, and make sure that its API can respond.

    Return a function to call after the repair. It restores the volumes of replaced nodes.
    """
    from kubedrill.clusters import lifecycle
    from kubedrill.clusters.data import lost_volumes
    from kubedrill.clusters.health import outage

    kept_nodes = {**existing, **reset}
    are_all_running = len(cluster.running()) == len(kept_nodes)
    have_all_joined = len(existing) == cluster.spec.count_nodes()
    if have_all_joined and not (are_all_running and outage.is_api_ready(cluster)):
        # The cluster was stopped, or needs repair. At first its API still reports the nodes as they
        # were before, so wait for new reports.
        lifecycle.start_and_wait(cluster, console, leftover_error=leftover_error)
    elif (
        leftover_error and not outage.has_api_manifest(cluster) and not outage.is_api_ready(cluster)
    ):
        # A drill's fault has removed the API servers' manifests, so waiting is pointless.
        raise leftover_error
    elif are_all_running and all(node.role == "worker" for node in reset.values()):
        # Skip this check if a control plane or etcd node was reset. That takes its member out of
        # etcd, and `examine` has checked the quorum already.
        outage.require_api(cluster)
    old_volumes = lost_volumes.before_replacement(cluster, kept_nodes)
    return lambda repaired_cluster: lost_volumes.after_replacement(
        platform.docker, repaired_cluster, kept_nodes, old_volumes, console
    )


def _add_to_history(
    platform: Platform, spec: ClusterSpec, cluster: Cluster, time_taken: cpu.Taken
) -> None:
    """Add the duration of a new cluster's bring-up to the history of measurements."""
    from kubedrill.results import history

    machine = surroundings.read_docker_host(platform.docker, spec).words()
    history.append(history.of_bring_up(spec, time_taken, machine, made=cluster.made))
    # Nodes that are pods can vanish with their disks, so note in the record that the cluster was
    # ready once.
    if spec.kind.elsewhere:
        stored = record.load(platform.provider, spec.name)
        record.save(platform.provider, stored, replace(stored, was_ready=True))


def _install_add_ons(
    platform: Platform,
    spec: ClusterSpec,
    cluster: Cluster,
    existing: Mapping[str, Node],
    console: Reporter,
) -> None:
    """Install volumes and network policies, and MetalLB and hollow nodes if the spec has them."""
    from kubedrill.clusters.add_ons import applications

    new_nodes = [node for node in cluster.nodes if node.name not in existing]
    applications.provide(cluster, platform.docker, new_nodes, console)
    # Custom settings may forbid the add-ons' pods, so check that they start. Do this for a twin of
    # a kubeadm cluster, and for a new cluster with custom settings. In an existing cluster, the
    # user may have removed these pods on purpose.
    if spec.imported.is_kubeadms or (user_settings.has_any(spec) and not existing):
        applications.await_running(cluster, console)
    if spec.load_balancer:
        applications.provide_addresses(cluster, addresses(platform.provider, spec.name), console)
    # Hollow nodes are Node objects without a machine. The program kwok simulates their kubelets.
    if spec.hollow:
        from kubedrill.clusters.add_ons import hollow_nodes, upstream
        from kubedrill.results import history

        kwok = upstream.binary(cluster, hollow_nodes.COMPONENT, console.say)
        api = Kube(cluster.admin_conf(), timeout=cluster.limit(5))
        time_taken = hollow_nodes.add(spec, cluster.nodes, api, console, kwok)
        if not existing:
            machine = surroundings.read_docker_host(platform.docker, spec).words()
            entry = history.of_bring_up(
                spec, time_taken, machine, made=cluster.made, name=history.HOLLOW
            )
            history.append(entry)


def _require_no_data(
    provider: Provider,
    spec: ClusterSpec,
    console: Reporter,
    may_delete: bool,
    nodes: Sequence[Node],
) -> None:
    """Raise if users have data on nodes that `up` deletes because their join is unfinished."""
    if not nodes:
        return
    from kubedrill.clusters.data import node_data

    survey = None
    # Without a survey of the API, only the disks are searched. The API may never have started, or a
    # VM may be gone.
    with contextlib.suppress(node_data.NoSurvey, NotFound):
        survey = node_data.Survey.of(provider.nodes(spec.name))
    for node in nodes:
        node_data.require_allowed(
            node_data.on_disk(spec, node, survey),
            f"creating {node.name} again, whose join is unfinished,",
            f"invoke up --name {spec.name}",
            console,
            allowed=may_delete,
            todo=node_data.how_to_copy(spec.name, node),
        )


def _equip_new_nodes(cluster: Cluster, existing: dict[str, Node], console: Reporter) -> None:
    """Give the new nodes of a cluster the registries, images and add-ons of the others."""
    from kubedrill.clusters.add_ons import addon_manager
    from kubedrill.clusters.container_images import loaded_images, registry

    model_node = next(
        node for node in cluster.nodes if node.name in existing and node.role == "control-plane"
    )
    # An interrupted `add-node` may have left a node that joined, and lacks these settings.
    new_nodes = [
        node
        for node in cluster.nodes
        if node.name not in existing or (cluster.adding and node != model_node)
    ]
    registry.point_like(model_node, new_nodes)
    loaded_images.spread(cluster.spec.name, cluster.nodes, new_nodes, console)
    addon_manager.spread(cluster, console.say)


def _end_add_node(
    provider: Provider, cluster: Cluster, kubeconfig_errors: list[KubedrillError]
) -> Cluster:
    """If a node was being added, update the user's kubeconfig and record the end of `add-node`."""
    if not cluster.adding:
        return cluster
    try:
        publishing.republish(cluster, renewed=True)  # the API may be behind a load balancer now
    except KubedrillError as error:
        kubeconfig_errors.append(error)
    stored = record.load(provider, cluster.spec.name)
    record.save(provider, stored, stored.ended("add-node"))
    return replace(cluster, adding="")


@old_parameters(place="platform")
def ensure_node_images(
    platform: Platform, spec: ClusterSpec, console: Reporter, *, source: str = "auto"
) -> NodeImages:
    """Return the images that a cluster's nodes are created from. Build those that are missing."""
    existing_network = platform.provider.network(spec.name)
    stored_source = existing_network.metadata.get(record.SOURCE, "") if existing_network else ""
    version = versions.exact(spec.kubernetes) if existing_network else spec.wanted_kubernetes()
    settings = unproven_builds.describe_settings(spec)
    node_build = build.ensure(
        platform.docker,
        version,
        platform.missing,
        console.say,
        source=source,
        prefer=stored_source,
        settings=settings,
    )
    surroundings.require_proxy(platform.docker, spec, node_build.store.parts)
    image_makers: Mapping[str, Callable[[], NodeImages]] = {
        CONTAINERS: lambda: replace(
            node_specs.of_containers(
                node_build, platform.missing, surroundings.read_docker_host(platform.docker, spec)
            ),
            proxy=proxy.of_docker(platform.docker.info()),
            built=node_build,
        ),
        VMS: lambda: node_specs.of_vms(
            platform.docker, node_build, console, driver_of(spec, existing_network)
        ),
        PODS: lambda: node_specs.of_pods(node_build, spec.host_cluster.image),
    }
    return image_makers[spec.provider]()


@old_parameters(place="platform", made="images")
def bring_up(
    platform: Platform,
    cluster: Cluster,
    images: NodeImages,
    console: Reporter,
    existing: dict[str, Node],
) -> BringUp:
    """Prepare the steps that make a cluster match its spec. The caller runs them."""
    return BringUp(
        spec=cluster.spec,
        addresses=addresses(platform.provider, cluster.spec.name),
        provider=platform.provider,
        images=images,
        api_port=cluster.api_port,
        api_host=cluster.api_host,
        proxy=cluster.proxy,
        console=console,
        existing=existing,
    )


def _read_provider_settings(
    provider: Provider,
    spec: ClusterSpec,
    images: NodeImages,
) -> Mapping[str, str]:
    """Return the provider's own metadata for a new cluster. Raise if it cannot host the cluster."""
    return provider.settings(spec, images.image) if isinstance(provider, ProviderHooks) else {}


def _create_network(
    platform: Platform, spec: ClusterSpec, images: NodeImages, unfinished: Mapping[Task, str]
) -> None:
    """Create the nodes' network on a free subnet, and store the cluster's record in its metadata.

    Args:
        unfinished: the commands to record as unfinished, such as an installation by hand.
    """
    provider = platform.provider
    provider_settings = _read_provider_settings(provider, spec, images)
    # Hold the lock until the network exists. Otherwise two processes could choose the same subnet.
    with in_turn("networks"):
        subnet = surroundings.node_subnet(provider, platform.docker, spec)
        # This machine reaches the API at a published port of 127.0.0.1 if possible, and otherwise
        # at the API endpoint's own address.
        if spec.kind.publishes_ports and record.PROXY not in provider_settings:
            api = Endpoint(facts.free_port())
        else:
            api = Endpoint(network.API_PORT, network.Addresses(subnet).endpoint(spec))
        cluster_record = record.ClusterRecord(
            spec, api, images.source, unfinished=unfinished, parts=images.parts
        )
        metadata = {**cluster_record.strings(), **provider_settings}
        provider.create_network(spec.name, NetworkSpec(str(subnet), metadata))


def _clean_up(
    provider: Provider, name: str, console: Reporter, error: BaseException, *, keep: bool
) -> None:
    """After a failure, save the logs, and remove the nodes unless they are to be kept.

    Problems during the cleanup are printed, not raised, so that the user sees the original error.
    """
    if isinstance(error, (KeyboardInterrupt, SystemExit)):
        console.say("interrupted")
    else:
        try:
            directory = log_folder(name)
            nodes = provider.nodes(name)
            logs.collect(nodes, directory)
            if nodes:
                console.say(f"the logs of all nodes are in {directory}")
        except (KubedrillError, OSError) as problem:
            console.say(f"could not save the logs: {problem}")
    try:
        if keep or losses.was_ready(provider.nodes(name)):
            console.say(f"the nodes were kept; remove them with: invoke down --name {name}")
            return
        provider.remove_cluster(name)
        publishing.remove(name)
        console.say(f"the nodes of {name} were removed (to keep them, use --keep)")
    except KubedrillError as problem:
        console.say(f"could not remove all of {name}: {problem}")


# Names of earlier releases.
finish = up_while_locked
what_of = ensure_node_images
