"""Create a cluster, or repair an existing one: `invoke up`.

`_UpRun.run` lists the phases. Running `up` again is safe: nodes that have joined are kept. Modules
that are needed late or rarely are imported inside functions, so that `up` starts fast.
"""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from kubedrill._renamed import old_parameters
from kubedrill.application.sources.files import ManifestFile
from kubedrill.bootstrap import bare_nodes, node_specs
from kubedrill.bootstrap.bringup import BringUp
from kubedrill.bootstrap.node_specs import NodeImages
from kubedrill.bootstrap.repair import losses
from kubedrill.bootstrap.repair.existing import (
    ExistingNodes,
    examine,
    prepare_repair,
    remove_remains,
)
from kubedrill.bootstrap.steps import user_settings
from kubedrill.clusters import fault_journals, publishing, surroundings, unproven_builds, up_plan
from kubedrill.clusters.cluster import Cluster, Platform, addresses, attach, log_folder
from kubedrill.clusters.health import host_sysctls, logs
from kubedrill.clusters.user_manifests import UserManifests
from kubedrill.config import versions
from kubedrill.config.network_plugin import NetworkPlugin
from kubedrill.config.node_kinds import PODS, VMS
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
from kubedrill.system.locks import lock_briefly, lock_cluster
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
    with lock_cluster(spec.name):
        if bare:
            _require_new(platform.provider, spec)
        leftover_error = None
        leftover_faults = fault_journals.find_leftover_faults(spec.name)
        if leftover_faults and spec.name in platform.provider.clusters():
            leftover_error = fault_journals.announce_leftover_faults(spec.name, console.say)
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
    bare_nodes.require_supported_settings(spec)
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
    if merge:
        publishing.require_writable(spec.name)
    surroundings.require_usable_docker(platform.docker, spec)
    # Find out which nodes exist. Raise if a node that must be replaced has the user's data.
    data_guard = functools.partial(_require_no_data, platform.provider, spec, console, delete_data)
    existing_nodes = examine(platform.provider, spec, data_guard)
    return _UpRun(
        platform,
        spec,
        console,
        existing_nodes,
        source=source,
        keep_after_failure=keep,
        merge_kubeconfig=merge,
        is_bare=bare,
        user_manifests=UserManifests(manifests, console),
        on_api_serving=once_serving,
        list_control_plane_files=plane_files,
        leftover_error=leftover_error,
    ).run()


@dataclass
class _UpRun:
    """One run of `up`. Most fields are the arguments of `up_while_locked`.

    Args:
        spec: the requested settings. The phases fill in the exact version and free subnets.
        existing: the nodes from before this run. `joined` has those that belong to the cluster,
            and `reset` those on which `kubeadm reset` ran, both by name.
        kubeconfig_errors: failures to update the user's kubeconfig. The cluster works despite
            them, so the first one is raised only at the end.
    """

    platform: Platform
    spec: ClusterSpec
    console: Reporter
    existing: ExistingNodes
    source: str
    keep_after_failure: bool
    merge_kubeconfig: bool
    is_bare: bool
    user_manifests: UserManifests
    on_api_serving: Callable[[Node], None] | None
    list_control_plane_files: Callable[[ClusterSpec], Sequence[File]] | None
    leftover_error: Hopeless | None
    kubeconfig_errors: list[KubedrillError] = field(default_factory=list)

    @property
    def _is_repair(self) -> bool:
        """Whether any node had joined the cluster before this run."""
        return bool(self.existing.joined)

    def run(self) -> Cluster:
        provider = self.platform.provider
        users_spec = self.spec
        images, plugin_installer = self._prepare()
        requested_spec = self.spec  # a new cluster has no exact Kubernetes version yet
        prepare_repair(provider, self.spec, self.existing, self.console)

        stopwatch = cpu.Stopwatch()
        with self._clean_up_on_failure():
            if self.existing.is_new:
                self._record_new_cluster(images)
            cluster = self._attach()
            restore_volumes = self._start_existing(cluster) if self._is_repair else None
            steps = self._configure_bring_up(cluster, images, plugin_installer)
            if self.is_bare:
                steps.create_bare_nodes()
                self._report_open_ports()
                return self._attach()
            with self._own_failure_of_twin(users_spec):
                self._run_bring_up(steps, cluster, images, requested_spec)
        time_taken = stopwatch.taken()

        cluster = self._attach()
        if restore_volumes is None:  # the cluster is new
            _add_to_history(self.platform, self.spec, cluster, time_taken)
        else:
            restore_volumes(cluster)
            _equip_new_nodes(cluster, self.existing.joined, self.console)
            cluster = _end_add_node(provider, cluster, self.kubeconfig_errors)
        self._warn_about_host_sysctls(cluster)
        _install_add_ons(self.platform, self.spec, cluster, self.existing.joined, self.console)
        self._report_open_issues(cluster)
        self.user_manifests.finish(cluster)
        return cluster

    def _prepare(self) -> tuple[NodeImages, PluginInstaller | None]:
        """Complete the spec, check the host, and build images. A dry run ends here.

        Return the images for new nodes, and the installer of the user's network plugin, if any.
        """
        platform = self.platform
        if self._is_repair:
            self.spec = _with_stored_version(platform, self.spec)
            wanted_version = self.spec.version()
        else:
            self.spec = _choose_version_for_workers(self.spec)
            wanted_version = self.spec.wanted_kubernetes()
        describe_plan = functools.partial(
            up_plan.describe,
            self.spec,
            self.existing,
            merge=self.merge_kubeconfig,
            bare=self.is_bare,
        )
        with dry_run.preparing(lambda: describe_plan(version=wanted_version)):
            plugin_installer = self._prepare_plugin()
            self._check_exit()
            remove_remains(platform.provider, self.spec.name, self.existing, self.console)
            if not self._is_repair:
                self.spec = _fit_to_host(platform, self.spec, self.console)
            images = _ensure_images_for_new_nodes(
                platform, self.spec, self.console, self.source, self._list_kept_nodes()
            )
        if dry_run.is_on():
            if self.existing.is_new:
                # Discard the results: a dry run only needs the errors that these calls can raise.
                _read_provider_settings(platform.provider, self.spec, images)
                surroundings.choose_node_subnet(platform.provider, platform.docker, self.spec)
            change, details = describe_plan(version=_version_of(images))
            dry_run.stop_before_change(change, details)
        return images, plugin_installer

    def _prepare_plugin(self) -> PluginInstaller | None:
        """Validate the user's network plugin, and return its installer; None if there is none."""
        if not isinstance(self.spec.network, NetworkPlugin):
            return None
        from kubedrill.clusters.network_plugin import install

        joined_nodes = self.existing.joined
        # A cluster that has been ready once has its plugin already.
        is_installed = losses.was_ready(list(joined_nodes.values()))
        installer = install.prepare(
            self.platform, self.spec, self.console, joined_nodes, is_installed=is_installed
        )
        if self.existing.is_new:
            # Store the plugin's replaced values with the spec, so that they can be shown later.
            imported = self.spec.imported.with_files({}, installer.changes)
            self.spec = self.spec.model_copy(update={"imported": imported})
        return installer

    def _check_exit(self) -> None:
        if self.spec.imported.addresses:
            from kubedrill.application import objects
            from kubedrill.clusters import exit_check

            user_objects = objects.objects(self.user_manifests.manifests)
            exit_check.require_no_source_address(self.spec, user_objects)

    @contextlib.contextmanager
    def _clean_up_on_failure(self) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            keep_nodes = self.keep_after_failure or self._is_repair
            _clean_up(self.platform.provider, self.spec.name, self.console, error, keep=keep_nodes)
            raise

    @contextlib.contextmanager
    def _own_failure_of_twin(self, spec: ClusterSpec) -> Iterator[None]:
        """If a new twin to which the user has added nothing fails, say that we are at fault."""
        try:
            yield
        except KubedrillError as error:
            from kubedrill.config.adapting import unchanged_twin

            is_ours = self.existing.is_new and not unproven_builds.is_caused_by_host(error)
            if not is_ours or self.user_manifests.has_any or not unchanged_twin.is_unchanged(spec):
                raise
            explained = unchanged_twin.explain_failure(spec, error)
            explained.evidence = tuple(map(self.console.redacted, explained.evidence))
            raise explained from error

    def _record_new_cluster(self, images: NodeImages) -> None:
        """Fix the exact Kubernetes version, and create the network, which stores the record."""
        self.spec = self.spec.with_version(_version_of(images))
        unfinished: dict[Task, str] = {"install": "by hand"} if self.is_bare else {}
        _create_network(self.platform, self.spec, images, unfinished)

    def _start_existing(self, cluster: Cluster) -> Callable[[Cluster], None]:
        """Start an existing cluster if necessary, and make sure that its API can respond.

        Return a function to call after the repair. It restores the volumes of replaced nodes.
        """
        from kubedrill.clusters import lifecycle
        from kubedrill.clusters.data import lost_volumes
        from kubedrill.clusters.health import outage

        kept_nodes = self._list_kept_nodes()
        are_all_running = len(cluster.running()) == len(kept_nodes)
        have_all_joined = len(self.existing.joined) == cluster.spec.count_nodes()
        reset_nodes = self.existing.reset.values()
        if have_all_joined and not (are_all_running and outage.is_api_ready(cluster)):
            # The cluster was stopped, or needs repair. At first its API still reports the nodes as
            # they were before, so wait for new reports.
            lifecycle.start_and_wait(cluster, self.console, leftover_error=self.leftover_error)
        elif (
            self.leftover_error
            and not outage.has_api_manifest(cluster)
            and not outage.is_api_ready(cluster)
        ):
            # A drill's fault has removed the API servers' manifests, so waiting is pointless.
            raise self.leftover_error
        elif are_all_running and all(node.role == "worker" for node in reset_nodes):
            # Skip this check if a control plane or etcd node was reset. That takes its member out
            # of etcd, and `examine` has checked the quorum already.
            outage.require_api(cluster)
        old_volumes = lost_volumes.survey_before_replacement(cluster, kept_nodes)

        def restore_volumes(repaired_cluster: Cluster) -> None:
            lost_volumes.restore_after_replacement(
                self.platform.docker, repaired_cluster, kept_nodes, old_volumes, self.console
            )

        return restore_volumes

    def _configure_bring_up(
        self, cluster: Cluster, images: NodeImages, plugin_installer: PluginInstaller | None
    ) -> BringUp:
        """Return the bring-up, with the user's own settings, files and callbacks."""
        joined_nodes = self.existing.joined
        full_spec = user_settings.copy_source_locations(cluster.spec, self.spec)
        steps = bring_up(
            self.platform, replace(cluster, spec=full_spec), images, self.console, joined_nodes
        )
        steps.reset = self.existing.reset
        control_plane_files = list(user_settings.list_files(self.spec, joined_nodes))
        if self.list_control_plane_files:
            control_plane_files += self.list_control_plane_files(self.spec)
        steps.plane_files = control_plane_files
        blame_seconds = cluster.limit(_BLAME_FAULTS_AFTER_SECONDS)  # longer on slow nodes
        steps.suspect = fault_journals.blame_after(self.leftover_error, blame_seconds)
        if plugin_installer:
            steps.install_plugin = functools.partial(plugin_installer.install, self.spec)
        elif self.spec.control_planes == 1:
            # Apply manifests early only with one control plane. Further control planes join
            # without their taint, and the user's pods could be scheduled on them.
            steps.once_serving = self.on_api_serving or self.user_manifests.apply_early
        return steps

    def _run_bring_up(
        self, steps: BringUp, cluster: Cluster, images: NodeImages, requested_spec: ClusterSpec
    ) -> None:
        """Create the missing nodes, and let them join."""
        # Note whether a new cluster comes up, so that the next `up` can avoid a broken build.
        build_to_judge = images.built if self.existing.is_new else None
        with unproven_builds.record_outcome(
            build_to_judge, requested_spec, keep=self.keep_after_failure
        ):
            publish_kubeconfig = publishing.make_publisher(
                cluster, self.merge_kubeconfig, self.kubeconfig_errors
            )
            steps.run(publish_kubeconfig)
        # A twin also gets the settings that were edited by hand on production's nodes.
        is_twin = bool(self.spec.imported.like)
        if is_twin:
            from kubedrill.clusters import hand_edits

            hand_edits.apply(self._attach(), self.console)

    def _warn_about_host_sysctls(self, cluster: Cluster) -> None:
        """Warn if the user's pods could change the kernel settings of the host."""
        if self._is_repair or self.spec.network == "none":
            first_node = cluster.node(self.spec.node_keys()[0])
            for line in host_sysctls.describe_danger(self.spec, first_node):
                self.console.say(line)

    def _report_open_issues(self, cluster: Cluster) -> None:
        """Mention an unfinished upgrade and open ports. Raise if the kubeconfig is out of date."""
        name = self.spec.name
        if cluster.has_unfinished_upgrade:
            unfinished_upgrade = record.describe(name, "upgrade", cluster.upgrading)
            self.console.say(f"{name} has an {unfinished_upgrade}")
        self._report_open_ports()
        if self.kubeconfig_errors:
            raise publishing.build_update_error(name, self.kubeconfig_errors[0])

    def _report_open_ports(self) -> None:
        platform = self.platform
        surroundings.report_open_ports(platform.provider, platform.docker, self.spec, self.console)

    def _list_kept_nodes(self) -> dict[str, Node]:
        """Return, by name, the existing nodes that this run does not replace."""
        return {**self.existing.joined, **self.existing.reset}

    def _attach(self) -> Cluster:
        return attach(self.platform.provider, self.spec.name)


def _version_of(images: NodeImages) -> str:
    """Return the Kubernetes version of the nodes that are made from these images."""
    # `stores` has a single entry: {Kubernetes version: its image store}.
    return next(iter(images.stores))


def _with_stored_version(platform: Platform, spec: ClusterSpec) -> ClusterSpec:
    """Return the spec with the Kubernetes version that the existing cluster has."""
    return spec.with_version(record.load(platform.provider, spec.name).spec.version())


def _fit_to_host(platform: Platform, spec: ClusterSpec, console: Reporter) -> ClusterSpec:
    """Raise if the host cannot run a new cluster. Return its spec with subnets that are free."""
    surroundings.require_limits(platform.docker, spec, console)
    surroundings.ensure_inspection_image(platform.docker, spec, console)
    surroundings.report_vm_driver(spec, console)
    is_built = build.is_built(platform.docker, spec.wanted_kubernetes())
    if not is_built:
        system_errors.require_writable(paths.cache())
        surroundings.require_privileged_containers(platform.docker, platform.missing)
        console.say(
            "nodes must be built first. If you have a saved build, press Ctrl-C: "
            "invoke build --load FILE"
        )
    surroundings.require_memory_and_disk(platform.docker, spec, built=is_built)
    docker_host = surroundings.read_docker_host(platform.docker, spec)
    return surroundings.with_free_subnets(spec, console, docker_host)


def _choose_version_for_workers(spec: ClusterSpec) -> ClusterSpec:
    """Return the spec with a Kubernetes version that suits workers with pinned kubelet versions.

    The version is changed only if the user has left it open ('default' or 'previous', the keys of
    `versions.FIXED`). Raise if no version is within Kubernetes' version skew policy.
    """
    requested_version = spec.wanted_kubernetes()
    kubelet_versions = [settings.kubernetes for settings in spec.nodes.values()]
    has_pinned_kubelet = any(version not in ("", versions.PREVIOUS) for version in kubelet_versions)
    if requested_version not in versions.FIXED:
        require_supported_skew(spec, requested_version)
    elif has_pinned_kubelet:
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


def ensure_kubelet_bundle(
    platform: Platform, key: str, kubernetes: str, console: Reporter, *, prefer: str
) -> Bundle:
    """Return the binaries for a worker whose kubelet has another version than the cluster.

    Build or fetch them if they are missing.

    Args:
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
            kubelets[key] = ensure_kubelet_bundle(
                platform, key, kubelet_version, console, prefer=images.source
            )
    images = replace(images, kubelets=kubelets)
    if existing and isinstance(platform.provider, ProviderHooks):
        return node_specs.with_store(images, platform.provider.stores(spec.name), spec.version())
    return images


def _add_to_history(
    platform: Platform, spec: ClusterSpec, cluster: Cluster, time_taken: cpu.TimeAndLoad
) -> None:
    """Add the duration of a new cluster's bring-up to the history of measurements."""
    from kubedrill.results import history

    host_description = surroundings.read_docker_host(platform.docker, spec).words()
    history.append(
        history.build_bring_up_record(
            spec, time_taken, host_description, made=cluster.measurement_tags
        )
    )
    # Nodes that are pods can vanish with their disks, so note in the record that the cluster was
    # ready once.
    if spec.kind.is_pod:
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
    applications.install_essentials(cluster, platform.docker, new_nodes, console)
    # Custom settings may forbid the add-ons' pods, so check that they start. Do this for a twin of
    # a kubeadm cluster, and for a new cluster with custom settings. In an existing cluster, the
    # user may have removed these pods on purpose.
    is_new_cluster = not existing
    if spec.imported.is_kubeadms or (user_settings.has_custom_settings(spec) and is_new_cluster):
        applications.await_running(cluster, console)
    if spec.load_balancer:
        applications.install_metallb(cluster, addresses(platform.provider, spec.name), console)
    if spec.hollow:
        _add_hollow_nodes(platform, spec, cluster, console, is_new_cluster=is_new_cluster)


def _add_hollow_nodes(
    platform: Platform,
    spec: ClusterSpec,
    cluster: Cluster,
    console: Reporter,
    *,
    is_new_cluster: bool,
) -> None:
    from kubedrill.clusters.add_ons import hollow_nodes, upstream
    from kubedrill.results import history

    kwok_binary = upstream.fetch_binary(cluster, hollow_nodes.COMPONENT, console.say)
    api = Kube(cluster.admin_conf(), timeout=cluster.limit(5))
    time_taken = hollow_nodes.add(spec, cluster.nodes, api, console, kwok_binary)
    if is_new_cluster:
        host_description = surroundings.read_docker_host(platform.docker, spec).words()
        entry = history.build_bring_up_record(
            spec, time_taken, host_description, made=cluster.measurement_tags, name=history.HOLLOW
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
        survey = node_data.Survey.read(provider.nodes(spec.name))
    for node in nodes:
        node_data.require_allowed(
            node_data.list_data_on_disk(spec, node, survey),
            f"creating {node.name} again, whose join is unfinished,",
            f"invoke up --name {spec.name}",
            console,
            allowed=may_delete,
            todo=node_data.suggest_backup(spec.name, node),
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
        if node.name not in existing or (cluster.has_unfinished_addition and node != model_node)
    ]
    registry.copy_settings(model_node, new_nodes)
    loaded_images.copy_to_new_nodes(cluster.spec.name, cluster.nodes, new_nodes, console)
    addon_manager.copy_to_new_nodes(cluster, console.say)


def _end_add_node(
    provider: Provider, cluster: Cluster, kubeconfig_errors: list[KubedrillError]
) -> Cluster:
    """If a node was being added, update the user's kubeconfig and record the end of `add-node`."""
    if not cluster.has_unfinished_addition:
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
    if existing_network:  # the cluster exists, so keep its source and its exact version
        stored_source = existing_network.metadata.get(record.SOURCE, "")
        version = versions.exact(spec.kubernetes)
    else:
        stored_source = ""
        version = spec.wanted_kubernetes()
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
    if spec.provider == VMS:
        vm_driver = driver_of(spec, existing_network)
        return node_specs.images_for_vms(platform.docker, node_build, console, vm_driver)
    if spec.provider == PODS:
        return node_specs.images_for_pods(node_build, spec.host_cluster.image)
    docker_host = surroundings.read_docker_host(platform.docker, spec)
    container_images = node_specs.images_for_containers(node_build, platform.missing, docker_host)
    proxy_settings = proxy.read_docker_proxies(platform.docker.info())
    return replace(container_images, proxy=proxy_settings, built=node_build)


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
    with lock_briefly("networks"):
        subnet = surroundings.choose_node_subnet(provider, platform.docker, spec)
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
