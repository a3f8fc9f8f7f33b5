"""Old module names keep working: drills and programs outside this repository import them."""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import wraps
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import ModuleType
from typing import TYPE_CHECKING, Any, TypeVar, cast

if TYPE_CHECKING:
    from importlib.abc import Loader

_Class = TypeVar("_Class", bound=type)

_OLD_JUDGE = "kubedrill._compat.judging"
_LAB = (_OLD_JUDGE, "kubedrill.scenario.lab", "kubedrill.scenario._released")
_AVAILABILITY = ("kubedrill.judge.writes", "kubedrill.judge.outages", "kubedrill._compat.availability")
_RULES = ("kubedrill.judge.requirements", _OLD_JUDGE)
_VERDICT = (_OLD_JUDGE, "kubedrill.judge.verdict")
# From the old name to the modules that now hold what it held.
# kubedrill.trends held only modules.
MOVED: dict[str, tuple[str, ...]] = {
    "kubedrill.addons.fault": ("kubedrill.faults.addons",),
    "kubedrill.addons.install": ("kubedrill.addons.manager",),
    "kubedrill.addons.manifests": ("kubedrill.clusters.add_ons.addon_manifests",),
    "kubedrill.addons.metrics_server": ("kubedrill.clusters.add_ons.metrics_server",),
    "kubedrill.addons.render": ("kubedrill.clusters.add_ons.addon_manifests",),
    "kubedrill.anatomy": ("kubedrill.inspect",),
    "kubedrill.anatomy.describe": ("kubedrill.inspect.describe",),
    "kubedrill.anatomy.explain": ("kubedrill.inspect.explain",),
    "kubedrill.anatomy.facts": ("kubedrill.inspect.facts",),
    "kubedrill.anatomy.files": ("kubedrill.inspect.files",),
    "kubedrill.anatomy.find": ("kubedrill.inspect.find",),
    "kubedrill.anatomy.gather": ("kubedrill.inspect.gather",),
    "kubedrill.anatomy.known": ("kubedrill.inspect.known",),
    "kubedrill.anatomy.model": ("kubedrill.inspect.model",),
    "kubedrill.anatomy.parse": ("kubedrill.inspect.parse",),
    "kubedrill.anatomy.redact": ("kubedrill.inspect.redact",),
    "kubedrill.anatomy.table": ("kubedrill.inspect.table",),
    "kubedrill.availability": _AVAILABILITY,
    "kubedrill.bench.command": ("kubedrill.cli.commands.bench",),
    "kubedrill.bench.fresh": ("kubedrill.bench.user_commands",),
    "kubedrill.bench.looking_on": ("kubedrill.bench.idle_drill",),
    "kubedrill.bringup": ("kubedrill.bootstrap.bringup",),
    "kubedrill.capabilities": ("kubedrill.host.capabilities",),
    "kubedrill.checkpoints": ("kubedrill.clusters.checkpoints",),
    "kubedrill.checks": ("kubedrill.kube.checks",),
    "kubedrill.checkup.workloads": ("kubedrill.application.workloads", "kubedrill.checkup.live"),
    "kubedrill.cli.commands.dry_run": ("kubedrill.cli.commands.remote_doctor",),
    "kubedrill.cluster": (
        "kubedrill.clusters.cluster",
        "kubedrill.clusters.up",
        "kubedrill.clusters.down",
        "kubedrill.clusters.publishing",
    ),
    "kubedrill.clusters.applications": ("kubedrill.clusters.add_ons.applications",),
    "kubedrill.clusters.balancer": ("kubedrill.clusters.membership.balancer",),
    "kubedrill.clusters.certificates": ("kubedrill.clusters.health.certificates",),
    "kubedrill.clusters.drain": ("kubedrill.clusters.membership.drain",),
    "kubedrill.clusters.endpoint": ("kubedrill.clusters.membership.endpoint",),
    "kubedrill.clusters.feature_gates": ("kubedrill.clusters.upgrades.feature_gates",),
    "kubedrill.clusters.hollow_nodes": ("kubedrill.clusters.add_ons.hollow_nodes",),
    "kubedrill.clusters.hollow_parts": ("kubedrill.clusters.add_ons.hollow_parts",),
    "kubedrill.clusters.load": ("kubedrill.clusters.container_images.load",),
    "kubedrill.clusters.logs": ("kubedrill.clusters.health.logs",),
    "kubedrill.clusters.outage": ("kubedrill.clusters.health.outage",),
    "kubedrill.clusters.registry": ("kubedrill.clusters.container_images.registry",),
    "kubedrill.clusters.scaling": ("kubedrill.clusters.membership.scaling",),
    "kubedrill.clusters.services": ("kubedrill.clusters.add_ons.services",),
    "kubedrill.clusters.spare_images": ("kubedrill.clusters.container_images.spare_images",),
    "kubedrill.clusters.status": ("kubedrill.clusters.health.status",),
    "kubedrill.clusters.upgrade": ("kubedrill.clusters.upgrades.upgrade",),
    "kubedrill.clusters.upgrade_etcd": ("kubedrill.clusters.upgrades.upgrade_etcd",),
    "kubedrill.clusters.upgrade_kubelet": ("kubedrill.clusters.upgrades.upgrade_kubelet",),
    "kubedrill.clusters.usage": ("kubedrill.clusters.health.usage",),
    "kubedrill.commands": ("kubedrill.cli.commands.clusters",),
    "kubedrill.config_file": ("kubedrill.config.config_file",),
    "kubedrill.console": ("kubedrill.terminal.console",),
    # Named twice, so that it becomes a copy: the old module held a function of its own name.
    "kubedrill.course.page": ("kubedrill.course.syllabus", "kubedrill.course.syllabus"),
    "kubedrill.cputime": ("kubedrill.host.cpu",),
    "kubedrill.crashes": ("kubedrill.bootstrap.crash_loops",),
    "kubedrill.daemons": ("kubedrill.clusters.add_ons.services",),
    "kubedrill.dockerd": ("kubedrill.host.dockerd",),
    "kubedrill.doctor": ("kubedrill.host.doctor",),
    "kubedrill.drill_commands": ("kubedrill.cli.commands.drills",),
    "kubedrill.endings": ("kubedrill.system.endings",),
    "kubedrill.engine_socket": ("kubedrill.host.docker_socket",),
    "kubedrill.entrance": ("kubedrill.clusters.membership.endpoint",),
    "kubedrill.etcd_config": ("kubedrill.bootstrap.external_etcd",),
    "kubedrill.etcd_members": ("kubedrill.kube.etcd",),
    "kubedrill.etcd_upgrade": ("kubedrill.clusters.upgrades.upgrade_etcd",),
    "kubedrill.external_etcd": ("kubedrill.bootstrap.external_etcd",),
    "kubedrill.faults.actions": ("kubedrill.faults.model",),
    "kubedrill.faults.computers": (
        "kubedrill.faults.nodes",
        "kubedrill.faults.processes",
        "kubedrill.faults.pods",
        "kubedrill.faults.model",
    ),
    "kubedrill.faults.files": ("kubedrill.faults.temporary",),
    "kubedrill.faults.hollow": ("kubedrill.faults.hollow_nodes",),
    "kubedrill.faults.images": ("kubedrill.faults.temporary",),
    "kubedrill.faults.machines": ("kubedrill.faults.vms",),
    "kubedrill.faults.power": ("kubedrill.faults.nodes", "kubedrill.faults.processes"),
    "kubedrill.faults.registries": ("kubedrill.faults.temporary",),
    "kubedrill.faults.selfhosted": ("kubedrill.faults.selfhosting",),
    "kubedrill.faults.settings": ("kubedrill.faults.config",),
    "kubedrill.faults.traffic": ("kubedrill.faults.network",),
    "kubedrill.first_plane": ("kubedrill.bootstrap.first_control_plane",),
    "kubedrill.footprint": ("kubedrill.clusters.health.usage",),
    "kubedrill.foreign": ("kubedrill.config.foreign",),
    "kubedrill.foreign.k3d": ("kubedrill.config.foreign.k3d",),
    "kubedrill.foreign.kind": ("kubedrill.config.foreign.kind",),
    "kubedrill.foreign.minikube": ("kubedrill.config.foreign.minikube",),
    "kubedrill.foreign.translation": ("kubedrill.config.foreign.translation",),
    "kubedrill.gotoolchain": ("kubedrill.host.go_toolchain",),
    "kubedrill.hints": ("kubedrill.terminal.program_name",),
    "kubedrill.history": ("kubedrill.results.run",),
    "kubedrill.hollow": ("kubedrill.clusters.add_ons.hollow_nodes",),
    "kubedrill.hollow_parts": ("kubedrill.clusters.add_ons.hollow_parts",),
    "kubedrill.images.address": ("kubedrill.images.digest",),
    "kubedrill.images.align": ("kubedrill.images.compiled.align",),
    "kubedrill.images.archives": ("kubedrill.images.formats.archives",),
    "kubedrill.images.available": ("kubedrill.images.selection.available",),
    "kubedrill.images.bootstrap_objects": ("kubedrill.images.nodes.bootstrap_objects",),
    "kubedrill.images.box": ("kubedrill.images.nodes.vagrant_box",),
    "kubedrill.images.bundle": ("kubedrill.images.nodes.bundle",),
    "kubedrill.images.cache": ("kubedrill.host.cache",),
    "kubedrill.images.cargo": ("kubedrill.images.nodes.bundle",),
    "kubedrill.images.compiling": ("kubedrill.images.compiled.compiling",),
    "kubedrill.images.components": ("kubedrill.images.compiled.components",),
    "kubedrill.images.conda_client": ("kubedrill.images.prebuilt.conda_client",),
    "kubedrill.images.conda_forge": ("kubedrill.images.prebuilt.conda_forge",),
    "kubedrill.images.debian_programs": ("kubedrill.images.prebuilt.debian_programs",),
    "kubedrill.images.essentials": ("kubedrill.images.nodes.essentials",),
    "kubedrill.images.kubernetes_modules": ("kubedrill.images.compiled.kubernetes_modules",),
    "kubedrill.images.metallb": ("kubedrill.images.nodes.metallb",),
    "kubedrill.images.node": ("kubedrill.images.nodes.node_image",),
    "kubedrill.images.node_image": ("kubedrill.images.nodes.node_image",),
    "kubedrill.images.oci": ("kubedrill.images.formats.oci",),
    "kubedrill.images.official_packages": ("kubedrill.images.prebuilt.official_packages",),
    "kubedrill.images.packages": ("kubedrill.images.prebuilt.official_packages",),
    "kubedrill.images.pod_image": ("kubedrill.images.nodes.pod_image",),
    "kubedrill.images.push": ("kubedrill.images.formats.push",),
    "kubedrill.images.ready_made": ("kubedrill.images.prebuilt.ready_made",),
    "kubedrill.images.releases": ("kubedrill.images.selection.releases",),
    "kubedrill.images.rootfs": ("kubedrill.images.nodes.rootfs",),
    "kubedrill.images.store": ("kubedrill.images.nodes.store",),
    "kubedrill.images.store_disk": ("kubedrill.images.nodes.store_disk",),
    "kubedrill.images.vagrant_box": ("kubedrill.images.nodes.vagrant_box",),
    "kubedrill.ingredients": ("kubedrill.bootstrap.node_specs",),
    "kubedrill.init_phases": ("kubedrill.bootstrap.init_phases",),
    "kubedrill.insights": ("kubedrill.cli.commands.inspect",),
    "kubedrill.install": ("kubedrill.host.setup",),
    "kubedrill.join_phases": ("kubedrill.bootstrap.join_phases",),
    "kubedrill.joins": ("kubedrill.bootstrap.joins",),
    "kubedrill.journal": ("kubedrill.faults.journal",),
    "kubedrill.journal_folders": ("kubedrill.clusters.fault_journals",),
    "kubedrill.kept": ("kubedrill.providers.metadata",),
    "kubedrill.kernel": ("kubedrill.host.kernel",),
    "kubedrill.kubeadm": ("kubedrill.bootstrap.kubeadm_config",),
    "kubedrill.kubeconfig": ("kubedrill.kube.kubeconfig",),
    "kubedrill.kubeconfig_lock": ("kubedrill.kube.kubeconfig_lock",),
    "kubedrill.kubeconfig_yaml": ("kubedrill.kube.kubeconfig_yaml",),
    "kubedrill.kubewatch": ("kubedrill.kube.watch",),
    "kubedrill.kvmprobe": ("kubedrill.host.kvm_probe",),
    "kubedrill.libvirtd": ("kubedrill.host.libvirtd",),
    "kubedrill.lifecycle": ("kubedrill.clusters.lifecycle",),
    "kubedrill.linearizability": ("kubedrill.results.linearizability",),
    "kubedrill.live": ("kubedrill.results.live",),
    "kubedrill.load": ("kubedrill.clusters.container_images.load",),
    "kubedrill.loadbalancer": ("kubedrill.kube.loadbalancer",),
    "kubedrill.locks": ("kubedrill.system.locks",),
    "kubedrill.logs": ("kubedrill.clusters.health.logs",),
    "kubedrill.machine_commands": ("kubedrill.cli.commands.host",),
    "kubedrill.marks": ("kubedrill.providers.metadata",),
    "kubedrill.matrix.command": ("kubedrill.cli.commands.matrix",),
    "kubedrill.matrix.table": ("kubedrill.matrix.config",),
    "kubedrill.network": ("kubedrill.kube.network",),
    "kubedrill.node_kinds": ("kubedrill.config.node_kinds",),
    "kubedrill.node_settings": ("kubedrill.config.node_settings",),
    "kubedrill.node_specs": ("kubedrill.bootstrap.node_specs",),
    "kubedrill.objects": ("kubedrill.kube.objects",),
    "kubedrill.operation_tasks": ("kubedrill.cli.tasks.operations",),
    "kubedrill.operations": ("kubedrill.cli.commands.operations",),
    "kubedrill.paths": ("kubedrill.system.paths",),
    "kubedrill.porcupine": ("kubedrill.results.porcupine",),
    "kubedrill.probes.cores": ("kubedrill.probes.cpu",),
    "kubedrill.probes.http1": ("kubedrill.probes.http",),
    "kubedrill.probes.inpod": ("kubedrill.probes.in_pod",),
    "kubedrill.probes.wire": ("kubedrill.probes.http",),
    "kubedrill.program": ("kubedrill.cli.main",),
    "kubedrill.program_name": ("kubedrill.terminal.program_name",),
    "kubedrill.providers.archive": ("kubedrill.providers.files",),
    "kubedrill.providers.docker_checkpoint": ("kubedrill.providers.docker.checkpoints",),
    "kubedrill.providers.docker_engine": ("kubedrill.providers.docker.engine",),
    "kubedrill.providers.docker_flags": ("kubedrill.providers.docker.isolation",),
    "kubedrill.providers.docker_metadata": ("kubedrill.providers.docker.labels",),
    "kubedrill.providers.docker_names": ("kubedrill.providers.docker.labels",),
    "kubedrill.providers.docker_shells": ("kubedrill.providers.docker.shells",),
    "kubedrill.providers.docker_stream": ("kubedrill.providers.docker.stream",),
    "kubedrill.providers.hypervisor": ("kubedrill.providers.vagrant.hypervisor",),
    "kubedrill.providers.offline": ("kubedrill.providers.vagrant.offline_disk",),
    "kubedrill.providers.places": ("kubedrill.providers.combined",),
    "kubedrill.providers.ssh": ("kubedrill.providers.vagrant.ssh",),
    "kubedrill.providers.vagrant_machines": ("kubedrill.providers.vagrant.vagrant_cli",),
    "kubedrill.providers.vagrant_node": ("kubedrill.providers.vagrant.node",),
    "kubedrill.providers.vagrant_spec": ("kubedrill.providers.vagrant.spec", "kubedrill.config.node_settings"),
    "kubedrill.providers.vagrant_state": ("kubedrill.providers.vagrant.state",),
    "kubedrill.providers.vbox": ("kubedrill.providers.vagrant.virtualbox",),
    "kubedrill.providers.virsh": ("kubedrill.providers.vagrant.virsh",),
    "kubedrill.pruning": ("kubedrill.images.prune",),
    "kubedrill.pytest_plugin": ("kubedrill.scenario.pytest_plugin",),
    "kubedrill.registries": ("kubedrill.clusters.container_images.registry",),
    "kubedrill.repairs": ("kubedrill.course",),
    "kubedrill.repairs.by_hand": ("kubedrill.course.by_hand",),
    "kubedrill.repairs.catalogue": ("kubedrill.course.catalogue",),
    "kubedrill.repairs.pages": ("kubedrill.course.pages",),
    "kubedrill.repairs.practice": ("kubedrill.course.practice",),
    "kubedrill.repairs.questions": ("kubedrill.course.questions",),
    "kubedrill.repairs.shop": ("kubedrill.course.shop",),
    "kubedrill.report.words": ("kubedrill.report.formatting",),
    "kubedrill.room": ("kubedrill.host.capacity",),
    "kubedrill.results.availability": _AVAILABILITY,
    "kubedrill.run_kubeadm": ("kubedrill.bootstrap.kubeadm",),
    "kubedrill.scaling": ("kubedrill.clusters.membership.scaling",),
    "kubedrill.scenario.back": ("kubedrill.scenario.checks.recovery",),
    "kubedrill.scenario.containers": ("kubedrill.scenario.checks.containers",),
    "kubedrill.scenario.demands": _LAB,
    "kubedrill.scenario.dns": ("kubedrill.scenario.checks.dns",),
    "kubedrill.scenario.elsewhere": ("kubedrill.scenario.other_clusters.elsewhere",),
    "kubedrill.scenario.engine_cores": ("kubedrill.scenario.sampling.engine_cores",),
    "kubedrill.scenario.etcd": ("kubedrill.kube.etcd",),
    "kubedrill.scenario.judge": _VERDICT,
    "kubedrill.scenario.lab_expectations": _LAB,
    "kubedrill.scenario.lab_requirements": _LAB,
    "kubedrill.scenario.mistakes": ("kubedrill.scenario.output.mistakes",),
    "kubedrill.scenario.monitor": ("kubedrill.scenario.sampling.monitor",),
    "kubedrill.scenario.narrator": ("kubedrill.scenario.output.narrator",),
    "kubedrill.scenario.node_lab": ("kubedrill.scenario.other_clusters.remote_lab",),
    "kubedrill.scenario.orders": ("kubedrill.kube.retry",),
    "kubedrill.scenario.pod_time": ("kubedrill.scenario.sampling.pod_time",),
    "kubedrill.scenario.recovery": ("kubedrill.scenario.checks.recovery",),
    "kubedrill.scenario.registry": ("kubedrill.scenario.discovery",),
    "kubedrill.scenario.rejudge": ("kubedrill.scenario.judging.rejudge",),
    "kubedrill.scenario.remote_lab": ("kubedrill.scenario.other_clusters.remote_lab",),
    "kubedrill.scenario.remote_monitor": ("kubedrill.scenario.other_clusters.remote_monitor",),
    "kubedrill.scenario.requirement_rules": _RULES,
    "kubedrill.scenario.requirements": _LAB,
    "kubedrill.scenario.resolving": ("kubedrill.scenario.checks.dns",),
    "kubedrill.scenario.rules": _RULES,
    "kubedrill.scenario.run_verdict": _VERDICT,
    "kubedrill.scenario.service_lanes": ("kubedrill.scenario.sampling.service_lanes",),
    "kubedrill.scenario.stop_when": ("kubedrill.scenario.safeguards.stop_when",),
    "kubedrill.scenario.trial": ("kubedrill.scenario.sampling.trial",),
    "kubedrill.scenario.verdict": _RULES,
    "kubedrill.scenario.watching": ("kubedrill.scenario.user_services.watching",),
    "kubedrill.selfhosting": ("kubedrill.faults.selfhosting_manifests",),
    "kubedrill.shell": ("kubedrill.system.shell",),
    "kubedrill.slowness": ("kubedrill.providers.speed", "kubedrill.bootstrap.slow_nodes"),
    "kubedrill.spec": ("kubedrill.config.spec",),
    "kubedrill.status": ("kubedrill.clusters.health.status",),
    "kubedrill.system_errors": ("kubedrill.system.system_errors",),
    "kubedrill.tasking": ("kubedrill.cli.invoke",),
    "kubedrill.there": ("kubedrill.bootstrap.existing",),
    "kubedrill.trends": (),
    "kubedrill.trends.command": ("kubedrill.cli.commands.drills",),
    "kubedrill.trends.noise": ("kubedrill.report.changes",),
    "kubedrill.trends.page": ("kubedrill.report.trends",),
    "kubedrill.trends.records": ("kubedrill.results.history",),
    "kubedrill.trends.sizes": ("kubedrill.matrix.durations",),
    "kubedrill.undertaking": ("kubedrill.bootstrap.context",),
    "kubedrill.upgrade": ("kubedrill.clusters.upgrades.upgrade",),
    "kubedrill.user_kubeconfig": ("kubedrill.kube.kubeconfig",),
    "kubedrill.value_types": ("kubedrill.config.value_types",),
    "kubedrill.versions": ("kubedrill.config.versions",),
    "kubedrill.vm_setup": ("kubedrill.host.setup_vms",),
    "kubedrill.wait": ("kubedrill.system.wait",),
    "kubedrill.ways_back": ("kubedrill.faults.whole_cluster",),
}

# What an old module called by another name.
RENAMED: dict[str, dict[str, str]] = {
    "kubedrill.anatomy": {"of": "components_of"},
    "kubedrill.anatomy.files": {"of": "files_of"},
    "kubedrill.bench.fresh": {"need_no_other": "require_no_other_cluster"},
    "kubedrill.checkpoints": {"take": "create"},
    "kubedrill.checkup.workloads": {"find": "find_workload", "read": "read_workloads"},
    "kubedrill.cluster": {"Lab": "Platform", "need_one_version": "require_no_unfinished_upgrade"},
    "kubedrill.cputime": {"Diary": "CpuLog"},
    "kubedrill.course.page": {"page": "lesson_page"},
    "kubedrill.crashes": {"need_none": "require_no_crash_loop"},
    "kubedrill.etcd_members": {"of": "etcd_nodes"},
    "kubedrill.first_plane": {"FirstPlane": "FirstControlPlane"},
    "kubedrill.images.address": {"of": "content_address"},
    "kubedrill.images.cargo": {"Cargo": "Bundle"},
    "kubedrill.journal_folders": {"of": "journal_folder"},
    "kubedrill.kubeadm": {"Machine": "NodeFacts"},
    "kubedrill.lifecycle": {"need_running": "require_running"},
    "kubedrill.marks": {"need_restored": "require_no_unfinished_restore"},
    "kubedrill.node_specs": {"Made": "NodeImages"},
    "kubedrill.operations": {"need_checkpoint": "require_checkpoint"},
    "kubedrill.providers.places": {"Places": "AllProviders"},
    "kubedrill.registries": {"found": "registries_on"},
    "kubedrill.scenario.demands": {"Demands": "Lab"},
    "kubedrill.scenario.node_lab": {"NodeCaretaker": "RemoteCaretaker", "NodeLab": "RemoteLab"},
    "kubedrill.scenario.orders": {"take": "retry_until_answered"},
    "kubedrill.status": {"of": "cluster_status"},
    "kubedrill.there": {"found": "find_existing"},
    "kubedrill.undertaking": {"Undertaking": "BringUpContext"},
    "kubedrill.ways_back": {"of": "cluster_undo"},
}


class _Moved:
    """Import an old module name as the module that replaced it. The base classes for that are slow to import."""

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python create the module."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        """Answer for old names alone."""
        # Some of them had modules below them, which Python looks for in packages only.
        return ModuleSpec(name, cast("Loader", self), is_package=True) if name in MOVED else None

    def exec_module(self, module: ModuleType) -> None:
        """Fill a module with what it held."""
        found = [import_module(name) for name in MOVED[module.__name__]]
        if len(found) == 1:
            # One module under both names: what a program changes in one, it changes in the other.
            sys.modules[module.__name__] = found[0]
        for replacement in found:
            module.__dict__.update({name: it for name, it in vars(replacement).items() if not name.startswith("__")})
        filled = found[0] if len(found) == 1 else module
        for old, new in RENAMED.get(module.__name__, {}).items():
            setattr(filled, old, getattr(filled, new))


def look_in(package: str, module: str, name: str) -> object:
    """Find a name that a package lacks in the module that had the package's name before.

    Raises:
        AttributeError: the name belongs to a submodule, or to nothing.
    """
    if name.startswith("__") or find_spec(f"{package}.{name}"):
        raise AttributeError(f"module {package!r} has no attribute {name!r}")
    return getattr(import_module(module), name)


def kept_in(module: str, **names: str) -> Callable[[str], object]:
    """Return a module's `__getattr__` for released names that another module now holds, each under the given name.

    The other module may import this one, so it is imported only when a program asks.
    """

    def find(name: str) -> object:
        if name not in names:
            raise AttributeError(name)
        return getattr(import_module(module), names[name])

    return find


def renamed_field(old: str, new: str) -> Callable[[_Class], _Class]:
    """Let a dataclass accept and show one of its fields under its released name, too."""

    def decorate(cls: _Class) -> _Class:
        create = vars(cls)["__init__"]

        @wraps(create)
        def init(self: object, *values: Any, **named: Any) -> None:
            if old in named:
                named[new] = named.pop(old)
            create(self, *values, **named)

        for name, member in (("__init__", init), (old, property(lambda self: getattr(self, new)))):
            setattr(cls, name, member)
        return cls

    return decorate


# First, or Python would find the old name of a submodule in its renamed package, and load it a second time.
sys.meta_path.insert(0, _Moved())
