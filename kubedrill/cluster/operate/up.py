"""Create a cluster, or repair an existing one: `kubedrill up`.

`_UpRun.run` lists the phases. Running `up` again is safe: nodes that have joined are kept. Modules
that are needed late or rarely are imported inside functions, so that `up` starts fast.
"""

import contextlib
import functools
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from kubedrill.cluster.config.network_plugin import NetworkPlugin
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.firewall import gaps
from kubedrill.cluster.host import cpu
from kubedrill.cluster.host.timings import UpTimings
from kubedrill.cluster.images import build
from kubedrill.cluster.kubeadm.bringup import BringUp
from kubedrill.cluster.kubeadm.node_specs import NodeImages
from kubedrill.cluster.kubeadm.repair import losses
from kubedrill.cluster.kubeadm.repair.existing import (
    ExistingNodes,
    examine,
    prepare_repair,
    remove_remains,
)
from kubedrill.cluster.kubeadm.steps import user_settings
from kubedrill.cluster.manifests.sources.files import ManifestFile
from kubedrill.cluster.nodes import record
from kubedrill.cluster.nodes.base import File, Node, ProviderHooks
from kubedrill.cluster.nodes.record import Task
from kubedrill.cluster.operate import fault_journals, publishing, surroundings, unproven_builds
from kubedrill.cluster.operate.cluster import Cluster, Platform, addresses
from kubedrill.cluster.operate.health import host_sysctls
from kubedrill.cluster.operate.up_phases import (
    existing_cluster,
    failure,
    new_cluster,
    node_images,
    spec_add_ons,
    up_plan,
)
from kubedrill.cluster.operate.user_manifests import UserManifests
from kubedrill.system import dry_run, paths, system_errors
from kubedrill.system.errors import Hopeless, InvalidSpec, KubedrillError
from kubedrill.system.locks import lock_cluster
from kubedrill.system.terminal.console import Reporter

if TYPE_CHECKING:
    from kubedrill.cluster.operate.network_plugin.install import PluginInstaller

# Seconds of waiting after which `up` gives up and blames the faults that a killed drill has left.
_BLAME_FAULTS_AFTER_SECONDS = 60


@dataclass(frozen=True)
class UpResult:
    """A cluster that is up. It has `timings` only if this run has installed Kubernetes on it."""

    cluster: Cluster
    timings: UpTimings | None = None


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
) -> UpResult:
    """Create or repair a cluster, and wait until its nodes, pod network and CoreDNS work.

    Args:
        source: where the nodes' software comes from, such as 'auto' (see cluster/images/build.py).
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
        InvalidSpec: a cluster of that name exists with other settings, or cannot be confined.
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
            new_cluster.require_new(platform.provider, spec)
        leftover_error = None
        leftover_faults = fault_journals.find_leftover_faults(spec.name)
        if leftover_faults and spec.name in platform.provider.clusters():
            leftover_error = fault_journals.announce_leftover_faults(spec.name, console.say)
        return _UpRun(
            platform,
            spec,
            console,
            UserManifests(manifests, console),
            source=source,
            keep_after_failure=keep,
            merge_kubeconfig=merge,
            is_bare=bare,
            may_delete_data=delete_data,
            on_api_serving=once_serving,
            list_control_plane_files=plane_files,
            leftover_error=leftover_error,
        ).run()


def create_missing_nodes(platform: Platform, spec: ClusterSpec, console: Reporter) -> Cluster:
    """Repair or grow a cluster whose lock the caller holds.

    The nodes are kept after a failure, and kubectl's current context is left alone.
    """
    no_manifests = UserManifests((), console)
    run = _UpRun(
        platform, spec, console, no_manifests, keep_after_failure=True, merge_kubeconfig=False
    )
    return run.run().cluster


@dataclass
class _UpRun:
    """One run of `up`, which holds the cluster's lock. Most fields are the arguments of `up`.

    Args:
        spec: the requested settings. The phases fill in the exact version and free subnets.
        leftover_error: if a killed drill has left faults in the cluster, the error that blames
            them. It is raised if the cluster does not become ready.
        existing: the nodes from before this run. `joined` has those that belong to the cluster,
            and `reset` those on which `kubeadm reset` ran, both by name.
        kubeconfig_errors: failures to update the user's kubeconfig. The cluster works despite
            them, so the first one is raised only at the end.
    """

    platform: Platform
    spec: ClusterSpec
    console: Reporter
    user_manifests: UserManifests
    keep_after_failure: bool
    merge_kubeconfig: bool
    source: str = "auto"
    is_bare: bool = False
    may_delete_data: bool = False
    on_api_serving: Callable[[Node], None] | None = None
    list_control_plane_files: Callable[[ClusterSpec], Sequence[File]] | None = None
    leftover_error: Hopeless | None = None
    existing: ExistingNodes = field(init=False)
    kubeconfig_errors: list[KubedrillError] = field(default_factory=list)

    @property
    def _is_repair(self) -> bool:
        """Whether any node had joined the cluster before this run."""
        return bool(self.existing.joined)

    def run(self) -> UpResult:
        provider = self.platform.provider
        users_spec = self.spec
        if self.merge_kubeconfig:
            publishing.require_writable(self.spec.name)
        surroundings.require_usable_docker(self.platform.docker, self.spec)
        self.existing = self._examine_nodes()
        self._require_confinable()
        images, plugin_installer = self._prepare()
        requested_spec = self.spec  # a new cluster has no exact Kubernetes version yet
        prepare_repair(provider, self.spec, self.existing, self.console)

        stopwatch = cpu.Stopwatch()
        with self._clean_up_on_failure():
            if self.existing.is_new:
                self._record_new_cluster(images)
            elif self.spec.reach is not None:
                self._record_reach()
            cluster = self._attach()
            restore_volumes = None
            if self._is_repair:
                restore_volumes = existing_cluster.start(
                    self.platform, cluster, self.existing, self.console, self.leftover_error
                )
            steps = self._configure_bring_up(cluster, images, plugin_installer)
            if self.is_bare:
                steps.create_bare_nodes()
                self._report_open_ports()
                return UpResult(self._attach())
            with failure.own_failure_of_twin(
                users_spec,
                is_new=self.existing.is_new,
                has_manifests=self.user_manifests.has_any,
            ):
                self._run_bring_up(steps, cluster, images, requested_spec)
            if plugin_installer and not self._is_repair:
                self._require_confined_plugin()
        bring_up_time = stopwatch.taken()

        cluster = self._attach()
        if restore_volumes is None:  # the cluster is new
            new_cluster.record_readiness(provider, self.spec)
        else:
            restore_volumes(cluster)
            existing_cluster.equip_new_nodes(cluster, self.existing.joined, self.console)
            cluster = existing_cluster.end_add_node(provider, cluster, self.kubeconfig_errors)
        self._warn_about_host_sysctls(cluster)
        hollow_time = spec_add_ons.install(
            self.platform, self.spec, cluster, self.existing.joined, self.console
        )
        self._report_open_issues(cluster)
        self._require_confined_application(cluster.spec, cluster.nodes)
        self.user_manifests.finish(cluster)
        if self._is_repair:
            return UpResult(cluster)
        host = surroundings.read_docker_host(self.platform.docker, self.spec).words()
        timings = UpTimings(self.spec, host, cluster.measurement_tags, bring_up_time, hollow_time)
        return UpResult(cluster, timings)

    def _examine_nodes(self) -> ExistingNodes:
        """Find out which nodes exist. Raise if a node that must be replaced has the user's data."""
        provider = self.platform.provider
        data_guard = functools.partial(
            existing_cluster.require_no_data,
            provider,
            self.spec,
            self.console,
            self.may_delete_data,
        )
        return examine(provider, self.spec, data_guard, self.platform.environment.clock)

    def _require_confinable(self) -> None:
        """Raise if this run would promise a firewall that cannot hold.

        A cluster that exists can still be repaired, unless `reach` changes.
        """
        if not self._is_repair:
            gaps.require_confinable(self.spec)
        elif self.spec.reach is not None:
            stored = record.load(self.platform.provider, self.spec.name)
            if stored.spec.reach != self.spec.reach:
                gaps.require_confinable(self.spec, list(self.existing.joined.values()))

    def _require_confined_plugin(self) -> None:
        """Raise if a new cluster's plugin uses eBPF, although its objects did not show that."""
        try:
            gaps.require_confinable(self.spec, self._attach().nodes)
        except InvalidSpec:
            # The cleanup would keep the nodes, since they have been ready.
            if not self.keep_after_failure:
                self.platform.provider.remove_cluster(self.spec.name)
            raise

    def _prepare(self) -> tuple[NodeImages, PluginInstaller | None]:
        """Complete the spec, check the host, and build images. A dry run ends here.

        Return the images for new nodes, and the installer of the user's network plugin, if any.
        """
        platform = self.platform
        if self._is_repair:
            self.spec = node_images.with_stored_version(platform, self.spec)
            wanted_version = self.spec.version()
        else:
            self.spec = node_images.choose_for_workers(self.spec)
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
            self._require_confined_application(self.spec, nodes=())
            remove_remains(platform.provider, self.spec.name, self.existing, self.console)
            if not self._is_repair:
                self.spec = new_cluster.fit_to_host(platform, self.spec, self.console)
            images = node_images.ensure_for_new_nodes(
                platform, self.spec, self.console, self.source, self.existing.kept
            )
        if dry_run.is_on():
            if self.existing.is_new:
                # Discard the results: a dry run only needs the errors that these calls can raise.
                new_cluster.read_provider_settings(platform.provider, self.spec, images)
                surroundings.choose_node_subnet(platform.provider, platform.docker, self.spec)
            change, details = describe_plan(version=node_images.version_of(images))
            dry_run.stop_before_change(change, details)
        return images, plugin_installer

    def _prepare_plugin(self) -> PluginInstaller | None:
        """Validate the user's network plugin, and return its installer; None if there is none."""
        if not isinstance(self.spec.network, NetworkPlugin):
            return None
        from kubedrill.cluster.operate.network_plugin import install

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
        if self.spec.imported.host_digests:
            from kubedrill.cluster.manifests import objects
            from kubedrill.cluster.twin.running import exit_check

            user_objects = objects.objects(self.user_manifests.manifests)
            exit_check.require_no_source_address(self.spec, user_objects)

    def _require_confined_application(self, spec: ClusterSpec, nodes: Sequence[Node]) -> None:
        """Raise if the manifests of `--apply` could leave a cluster that should confine them.

        A cluster that exists may have a gap: its user can install a plugin by hand, and an earlier
        release created any twin.
        """
        if spec.needs_confinement and self.user_manifests.has_any:
            gaps.require_none(spec, nodes, opened=self.spec.reach or ())

    @contextlib.contextmanager
    def _clean_up_on_failure(self) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            keep_nodes = self.keep_after_failure or self._is_repair
            failure.clean_up(
                self.platform.provider, self.spec.name, self.console, error, keep=keep_nodes
            )
            raise

    def _record_new_cluster(self, images: NodeImages) -> None:
        """Fix the exact Kubernetes version, and create the network, which stores the record."""
        self.spec = self.spec.with_version(node_images.version_of(images))
        unfinished: dict[Task, str] = {"install": "by hand"} if self.is_bare else {}
        new_cluster.create_network(self.platform, self.spec, images, unfinished)

    def _record_reach(self) -> None:
        """Store `reach`, which `up` may change in an existing cluster."""
        provider = self.platform.provider
        stored = record.load(provider, self.spec.name)
        if stored.spec.reach != self.spec.reach and self.spec.kind.has_firewall:
            spec = stored.spec.model_copy(update={"reach": self.spec.reach})
            record.save(provider, stored, replace(stored, spec=spec))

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
            self._apply_hand_edits()

    def _apply_hand_edits(self) -> None:
        from kubedrill.cluster.operate import lifecycle
        from kubedrill.cluster.twin.running import hand_edits

        cluster = self._attach()

        def await_health(since: float, restarted: list[str]) -> None:
            lifecycle.wait_until_healthy(
                cluster, self.console, booted=[], since=since, resumed=restarted
            )

        hand_edits.apply(cluster, self.console, await_health)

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

    def _attach(self) -> Cluster:
        return self.platform.attach(self.spec.name)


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
        environment=platform.environment,
    )
