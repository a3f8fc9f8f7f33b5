"""The public API, for users' own drills and other programs. All other module paths may change.

The names in `__all__` are stable. Of those that are modules, only the members that the manual shows
or a shipped drill uses are stable.
"""

from __future__ import annotations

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
    "DiskCheck",
    "FailoverCheck",
    "Harm",
    "RestoreCheck",
    "Restored",
    "Runbook",
    "RunbookCheck",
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

from kubedrill import inspect
from kubedrill.addons import manager as addon_manager
from kubedrill.bootstrap import kubeadm_config
from kubedrill.bootstrap.slow_nodes import NODE_GRACE
from kubedrill.clusters import checkpoints, cluster, lifecycle
from kubedrill.clusters.add_ons import addon_manifests, metrics_server
from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.container_images import load, registry
from kubedrill.clusters.container_images.registry import Registry
from kubedrill.clusters.health import logs, status, usage
from kubedrill.clusters.membership import scaling
from kubedrill.clusters.upgrades import upgrade as upgrades
from kubedrill.config import versions
from kubedrill.config.node_settings import ZONE
from kubedrill.endpoints.causes import Harm
from kubedrill.errors import (
    CommandFailed,
    InvalidSpec,
    KubedrillError,
    MissingPrerequisite,
)
from kubedrill.faults import perform, targets, user_data
from kubedrill.faults import pods as pod_faults
from kubedrill.faults.changes import ChangeFile, ChangeObject, Objects, Script
from kubedrill.faults.control_plane import certificates as certificate_faults
from kubedrill.faults.control_plane import config as config_faults
from kubedrill.faults.control_plane import etcd as etcd_faults
from kubedrill.faults.control_plane import selfhosting_manifests
from kubedrill.faults.control_plane.addons import ManageAddOns
from kubedrill.faults.control_plane.certificates import (
    JoinToken,
    RenewCertificates,
    ShortKubeletCertificate,
)
from kubedrill.faults.control_plane.config import ChangeConfigMap, Reconfigure, Scale
from kubedrill.faults.control_plane.etcd import (
    EtcdSnapshot,
    LoseMember,
    LoseQuorum,
    RestoreSnapshot,
)
from kubedrill.faults.control_plane.selfhosting import SelfHosted
from kubedrill.faults.control_plane.slow_disk import SlowDisk
from kubedrill.faults.delay import SlowNetwork, SlowService
from kubedrill.faults.injection import require_no_clash
from kubedrill.faults.model import (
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
from kubedrill.faults.network import (
    Direction,
    DropForward,
    PacketLoss,
    Partition,
    SilenceConnections,
)
from kubedrill.faults.node.hollow_nodes import SilenceHollowNodes
from kubedrill.faults.node.memory import FillMemory
from kubedrill.faults.node.nodes import KillNode, PauseNode, PowerOff, StopDocker, StopNode
from kubedrill.faults.node.processes import DisableUnit, FreezeProcess, KillProcess, StopUnit
from kubedrill.faults.node.scheduling import Cordon, Drain, Taint
from kubedrill.faults.node.vms import FillDisk, KernelPanic, PowerCut, SkewClock
from kubedrill.faults.pods import FreezePod, KillPod, RemoveStaticPod, StaticPod
from kubedrill.faults.service_down import ServiceDown
from kubedrill.faults.temporary import PutFolder, VisitingImage, VisitingRegistry
from kubedrill.faults.temporary import listed as listed_image
from kubedrill.faults.undo import whole_cluster
from kubedrill.host.docker import dockerd
from kubedrill.images import build
from kubedrill.images.formats import oci, push
from kubedrill.images.nodes.store import HELLO as HELLO_IMAGE
from kubedrill.judge.verdict import Unmet
from kubedrill.kube import checks, network, retry
from kubedrill.kube.access.kubeconfig import pem_of
from kubedrill.kube.client import HOLLOW as HOLLOW_LABEL
from kubedrill.kube.client import ApiUnavailable, NodeSnapshot, PodSnapshot, WorkloadSnapshot
from kubedrill.kube.components import etcd, loadbalancer, metallb, static_manifest
from kubedrill.kube.network import API_PORT, to_yaml
from kubedrill.kube.timers import Timers
from kubedrill.probes.write import ledger
from kubedrill.providers.base import File, Node
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.results.run import Restored, Window
from kubedrill.runbooks.runbook import EXAMPLE as EXAMPLE_RUNBOOK
from kubedrill.runbooks.runbook import Runbook
from kubedrill.scenario import scenario, workload
from kubedrill.scenario.checks import recovery
from kubedrill.scenario.checks.agents_check import AgentsCheck
from kubedrill.scenario.checks.containers import Container, containers
from kubedrill.scenario.checks.disk_check import DiskCheck
from kubedrill.scenario.checks.failover_check import FailoverCheck
from kubedrill.scenario.checks.restore_check import RestoreCheck
from kubedrill.scenario.checks.runbook_check import RunbookCheck
from kubedrill.scenario.checks.settings_check import SettingsCheck
from kubedrill.scenario.controllers import dns_placement
from kubedrill.scenario.controllers.controller_check import check_controllers
from kubedrill.scenario.controllers.demands import Reaction
from kubedrill.scenario.controllers.leaders import Leader, Leaders
from kubedrill.scenario.controllers.watches import Interruption
from kubedrill.scenario.controllers.workloads import is_users
from kubedrill.scenario.lab import Lab, names
from kubedrill.scenario.probe_limits import NODE_PORT_PROBE, POD_SERVICE_PROBE
from kubedrill.scenario.recording.periods import FaultPeriod
from kubedrill.scenario.safeguards import bystanders
from kubedrill.scenario.sampling.controller_probes import ControllerProbes
from kubedrill.system.shell import Result
from kubedrill.system.wait import CheckResult
from kubedrill.terminal.console import Console
