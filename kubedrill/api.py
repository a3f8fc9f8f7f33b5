"""The public API, for users' own drills and other programs. All other module paths may change.

The names in `__all__` are stable. Of those that are modules, only the members that the manual shows
or a shipped drill uses are stable.
"""

__all__ = [  # noqa: RUF022 (sorted by purpose)
    # --- Start here ---
    # Declare a drill, run its application, and choose its targets
    "scenario",
    "Lab",
    "workload",
    "targets",
    "Node",
    "PodSnapshot",
    "Result",
    "CommandFailed",
    # Wait and judge
    "checks",
    "CheckResult",
    "recovery",
    "Timers",
    "FaultPeriod",
    "NODE_PORT_PROBE",
    "POD_SERVICE_PROBE",
    # The most common faults
    "Drain",
    "KillNode",
    "StopNode",
    "PauseNode",
    "StopUnit",
    "KillPod",
    "FreezePod",
    "FillMemory",
    "Partition",
    "SlowNetwork",
    "SlowService",
    "ServiceDown",
    # Write a fault of your own
    "OnNode",
    "Plan",
    "Command",
    "Text",
    "ANY_CONTROL_PLANE",
    # --- For special cases ---
    # More faults of nodes and their processes
    "Cordon",
    "DisableUnit",
    "FillDisk",
    "FreezeProcess",
    "KernelPanic",
    "KillProcess",
    "PowerCut",
    "PowerOff",
    "SilenceHollowNodes",
    "SkewClock",
    "StopDocker",
    "Taint",
    # More faults of the network
    "Direction",
    "DropForward",
    "PacketLoss",
    "SilenceConnections",
    # Faults of etcd and the control plane
    "EtcdSnapshot",
    "JoinToken",
    "LoseMember",
    "LoseQuorum",
    "ManageAddOns",
    "Reconfigure",
    "RemoveStaticPod",
    "RenewCertificates",
    "RestoreSnapshot",
    "SelfHosted",
    "ShortKubeletCertificate",
    "SlowDisk",
    # Changes that are undone like faults
    "ChangeConfigMap",
    "ChangeFile",
    "ChangeObject",
    "Objects",
    "PutFolder",
    "Scale",
    "Script",
    "StaticPod",
    "VisitingImage",
    "VisitingRegistry",
    # More parts of faults and their undos
    "ClusterView",
    "Fault",
    "NotUndone",
    "PutBack",
    "ShrinkBack",
    "Target",
    "require_no_clash",
    "static_manifest",
    # Test controllers
    "check_controllers",
    "ControllerProbes",
    "Interruption",
    "Leader",
    "Leaders",
    "Reaction",
    # Checks that span a whole drill
    "AgentsCheck",
    "ComebackCheck",
    "DiskCheck",
    "FailoverCheck",
    "Harm",
    "RestoreCheck",
    "Restored",
    "Runbook",
    "RunbookCheck",
    "SearchRound",
    "SettingsCheck",
    "Window",
    # Errors
    "ApiUnavailable",
    "InvalidSpec",
    "KubedrillError",
    "MissingPrerequisite",
    "Unmet",
    # --- For copies of shipped drills ---
    # Read a cluster
    "API_PORT",
    "Cluster",
    "Container",
    "HOLLOW_LABEL",
    "NODE_GRACE",
    "NodeSnapshot",
    "WorkloadSnapshot",
    "ZONE",
    "bystanders",
    "containers",
    "dns_placement",
    "etcd",
    "inspect",
    "is_users",
    "ledger",
    "loadbalancer",
    "logs",
    "metallb",
    "names",
    "network",
    "pem_of",
    "retry",
    "status",
    "usage",
    # Change a cluster
    "Console",
    "File",
    "addon_manager",
    "addon_manifests",
    "checkpoints",
    "cluster",
    "kubeadm_config",
    "lifecycle",
    "metrics_server",
    "scaling",
    "to_yaml",
    "upgrades",
    "versions",
    "EXAMPLE_RUNBOOK",
    # Images and Docker
    "Docker",
    "HELLO_IMAGE",
    "Registry",
    "build",
    "dockerd",
    "listed_image",
    "load",
    "oci",
    "push",
    "registry",
    # Helpers of faults
    "certificate_faults",
    "config_faults",
    "etcd_faults",
    "perform",
    "pod_faults",
    "selfhosting_manifests",
    "user_data",
    "whole_cluster",
]

from kubedrill.cluster.config import versions
from kubedrill.cluster.config.node_grace import NODE_GRACE
from kubedrill.cluster.config.node_settings import ZONE
from kubedrill.cluster.host.docker import dockerd
from kubedrill.cluster.images import build
from kubedrill.cluster.images.formats import oci, push
from kubedrill.cluster.images.nodes.store import HELLO as HELLO_IMAGE
from kubedrill.cluster.kube import checks, network, retry
from kubedrill.cluster.kube.access.kubeconfig import pem_of
from kubedrill.cluster.kube.client import HOLLOW as HOLLOW_LABEL
from kubedrill.cluster.kube.client import (
    ApiUnavailable,
    NodeSnapshot,
    PodSnapshot,
    WorkloadSnapshot,
)
from kubedrill.cluster.kube.components import etcd, loadbalancer, metallb, static_manifest
from kubedrill.cluster.kube.network import API_PORT, to_yaml
from kubedrill.cluster.kube.timers import Timers
from kubedrill.cluster.kubeadm import kubeadm_config
from kubedrill.cluster.nodes.base import File, Node
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.cluster.operate import checkpoints, cluster, lifecycle
from kubedrill.cluster.operate.add_ons import addon_manifests, metrics_server
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.cluster.operate.container_images import load, registry
from kubedrill.cluster.operate.container_images.registry import Registry
from kubedrill.cluster.operate.health import logs, status, usage
from kubedrill.cluster.operate.membership import scaling
from kubedrill.cluster.operate.upgrades import upgrade as upgrades
from kubedrill.drill.faults import perform, targets, user_data
from kubedrill.drill.faults import pods as pod_faults
from kubedrill.drill.faults.changes import ChangeFile, ChangeObject, Objects, Script
from kubedrill.drill.faults.control_plane import certificates as certificate_faults
from kubedrill.drill.faults.control_plane import config as config_faults
from kubedrill.drill.faults.control_plane import etcd as etcd_faults
from kubedrill.drill.faults.control_plane import selfhosting_manifests
from kubedrill.drill.faults.control_plane.addons import ManageAddOns
from kubedrill.drill.faults.control_plane.certificates import (
    JoinToken,
    RenewCertificates,
    ShortKubeletCertificate,
)
from kubedrill.drill.faults.control_plane.config import ChangeConfigMap, Reconfigure, Scale
from kubedrill.drill.faults.control_plane.etcd import (
    EtcdSnapshot,
    LoseMember,
    LoseQuorum,
    RestoreSnapshot,
)
from kubedrill.drill.faults.control_plane.selfhosting import SelfHosted
from kubedrill.drill.faults.control_plane.slow_disk import SlowDisk
from kubedrill.drill.faults.delay import SlowNetwork, SlowService
from kubedrill.drill.faults.injection import require_no_clash
from kubedrill.drill.faults.model import (
    ANY_CONTROL_PLANE,
    ClusterView,
    Command,
    Fault,
    NotUndone,
    OnNode,
    Plan,
    PutBack,
    ShrinkBack,
    Target,
    Text,
)
from kubedrill.drill.faults.network import (
    Direction,
    DropForward,
    PacketLoss,
    Partition,
    SilenceConnections,
)
from kubedrill.drill.faults.node.hollow_nodes import SilenceHollowNodes
from kubedrill.drill.faults.node.memory import FillMemory
from kubedrill.drill.faults.node.nodes import KillNode, PauseNode, PowerOff, StopDocker, StopNode
from kubedrill.drill.faults.node.processes import DisableUnit, FreezeProcess, KillProcess, StopUnit
from kubedrill.drill.faults.node.scheduling import Cordon, Drain, Taint
from kubedrill.drill.faults.node.vms import FillDisk, KernelPanic, PowerCut, SkewClock
from kubedrill.drill.faults.pods import FreezePod, KillPod, RemoveStaticPod, StaticPod
from kubedrill.drill.faults.service_down import ServiceDown
from kubedrill.drill.faults.temporary import PutFolder, VisitingImage, VisitingRegistry
from kubedrill.drill.faults.temporary import listed as listed_image
from kubedrill.drill.faults.undo import whole_cluster
from kubedrill.drill.judge.verdict import Unmet
from kubedrill.drill.probes.write import ledger
from kubedrill.drill.results.run import Restored, Window
from kubedrill.drill.run import scenario, workload
from kubedrill.drill.run.checks import recovery
from kubedrill.drill.run.checks.agents_check import AgentsCheck
from kubedrill.drill.run.checks.containers import Container, containers
from kubedrill.drill.run.checks.disk_check import DiskCheck
from kubedrill.drill.run.controllers import dns_placement
from kubedrill.drill.run.controllers.controller_check import check_controllers
from kubedrill.drill.run.controllers.demands import Reaction
from kubedrill.drill.run.controllers.leaders import Leader, Leaders
from kubedrill.drill.run.controllers.watches import Interruption
from kubedrill.drill.run.controllers.workloads import is_users
from kubedrill.drill.run.lab import Lab, names
from kubedrill.drill.run.probe_limits import NODE_PORT_PROBE, POD_SERVICE_PROBE
from kubedrill.drill.run.recording.periods import FaultPeriod
from kubedrill.drill.run.safeguards import bystanders
from kubedrill.drill.run.sampling.controller_probes import ControllerProbes
from kubedrill.drill.search.comeback import ComebackCheck
from kubedrill.drill.search.rounds import SearchRound
from kubedrill.learn import inspect
from kubedrill.learn.addons import manager as addon_manager
from kubedrill.production.endpoint.causes import Harm
from kubedrill.production.endpoint.failover_check import FailoverCheck
from kubedrill.production.runbook.checks.restore_check import RestoreCheck
from kubedrill.production.runbook.checks.runbook_check import RunbookCheck
from kubedrill.production.runbook.checks.settings_check import SettingsCheck
from kubedrill.production.runbook.runbook import EXAMPLE as EXAMPLE_RUNBOOK
from kubedrill.production.runbook.runbook import Runbook
from kubedrill.system.errors import (
    CommandFailed,
    InvalidSpec,
    KubedrillError,
    MissingPrerequisite,
)
from kubedrill.system.shell import Result
from kubedrill.system.terminal.console import Console
from kubedrill.system.wait import CheckResult
