"""The public API, for users' own drills and other programs. All other module paths may change.

The names in `__all__` are stable. Some of them are modules. In these modules, only the members that
a built-in drill uses are stable.
"""

from __future__ import annotations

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
    NotFound,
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
from kubedrill.faults.errors import BrokenJournal, FaultRefused, HealFailed
from kubedrill.faults.injection import heal, inject, require_no_clash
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
    node_name,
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
from kubedrill.scenario.controllers.controller_check import ControllerCheck, check_controllers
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
from kubedrill.system.wait import CheckResult, until
from kubedrill.terminal.console import Console

__all__ = [
    "ANY_CONTROL_PLANE",
    "API_PORT",
    "EXAMPLE_RUNBOOK",
    "HELLO_IMAGE",
    "HOLLOW_LABEL",
    "NODE_GRACE",
    "NODE_PORT_PROBE",
    "POD_SERVICE_PROBE",
    "ZONE",
    "AgentsCheck",
    "ApiUnavailable",
    "BrokenJournal",
    "ChangeConfigMap",
    "ChangeFile",
    "ChangeObject",
    "CheckResult",
    "Cluster",
    "ClusterView",
    "Command",
    "CommandFailed",
    "Console",
    "Container",
    "ControllerCheck",
    "ControllerProbes",
    "Cordon",
    "Direction",
    "DisableUnit",
    "DiskCheck",
    "Docker",
    "Drain",
    "DropForward",
    "EtcdSnapshot",
    "FailoverCheck",
    "Fault",
    "FaultPeriod",
    "FaultRefused",
    "File",
    "FillDisk",
    "FillMemory",
    "FreezePod",
    "FreezeProcess",
    "Harm",
    "HealFailed",
    "Interruption",
    "InvalidSpec",
    "JoinToken",
    "KernelPanic",
    "KillNode",
    "KillPod",
    "KillProcess",
    "KubedrillError",
    "Lab",
    "Leader",
    "Leaders",
    "LoseMember",
    "LoseQuorum",
    "ManageAddOns",
    "MissingPrerequisite",
    "Node",
    "NodeSnapshot",
    "NotFound",
    "NotUndone",
    "Objects",
    "OnNode",
    "PacketLoss",
    "Partition",
    "PauseNode",
    "Plan",
    "PodSnapshot",
    "PowerCut",
    "PowerOff",
    "PutBack",
    "PutFolder",
    "Reaction",
    "Reconfigure",
    "Registry",
    "RemoveStaticPod",
    "RenewCertificates",
    "RestoreCheck",
    "RestoreSnapshot",
    "Restored",
    "Result",
    "Runbook",
    "RunbookCheck",
    "Scale",
    "Script",
    "SelfHosted",
    "ServiceDown",
    "SettingsCheck",
    "ShortKubeletCertificate",
    "ShrinkBack",
    "SilenceConnections",
    "SilenceHollowNodes",
    "SkewClock",
    "SlowDisk",
    "SlowNetwork",
    "SlowService",
    "StaticPod",
    "StopDocker",
    "StopNode",
    "StopUnit",
    "Taint",
    "Target",
    "Text",
    "Timers",
    "Unmet",
    "VisitingImage",
    "VisitingRegistry",
    "Window",
    "WorkloadSnapshot",
    "addon_manager",
    "addon_manifests",
    "build",
    "bystanders",
    "certificate_faults",
    "check_controllers",
    "checkpoints",
    "checks",
    "cluster",
    "config_faults",
    "containers",
    "dns_placement",
    "dockerd",
    "etcd",
    "etcd_faults",
    "heal",
    "inject",
    "inspect",
    "is_users",
    "kubeadm_config",
    "ledger",
    "lifecycle",
    "listed_image",
    "load",
    "loadbalancer",
    "logs",
    "metallb",
    "metrics_server",
    "names",
    "network",
    "node_name",
    "oci",
    "pem_of",
    "perform",
    "pod_faults",
    "push",
    "recovery",
    "registry",
    "require_no_clash",
    "retry",
    "scaling",
    "scenario",
    "selfhosting_manifests",
    "static_manifest",
    "status",
    "targets",
    "to_yaml",
    "until",
    "upgrades",
    "usage",
    "user_data",
    "versions",
    "whole_cluster",
    "workload",
]
