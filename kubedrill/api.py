"""Stable names for drills to import. Everything else in kubedrill may move."""

from __future__ import annotations

from kubedrill.addons.fault import ManageAddOns
from kubedrill.errors import CommandFailed, KubedrillError, NotFound
from kubedrill.faults import targets
from kubedrill.faults.certificates import JoinToken, RenewCertificates, ShortKubeletCertificate
from kubedrill.faults.changes import ChangeFile, ChangeObject, Objects, Script
from kubedrill.faults.config import ChangeConfigMap, Reconfigure, Scale
from kubedrill.faults.errors import BrokenJournal, FaultRefused, HealFailed
from kubedrill.faults.etcd import EtcdSnapshot, LoseMember, LoseQuorum
from kubedrill.faults.hollow_nodes import SilenceHollowNodes
from kubedrill.faults.injection import heal, inject
from kubedrill.faults.model import (
    ANY_CONTROL_PLANE,
    Command,
    Fault,
    LeftOut,
    Map,
    OnNode,
    Plan,
    Target,
    Text,
    node_name,
)
from kubedrill.faults.network import DropForward, PacketLoss, Partition
from kubedrill.faults.nodes import EngineOff, KillNode, PauseNode, PowerOff, StopNode
from kubedrill.faults.pods import KillPod, RemoveStaticPod, StaticPod
from kubedrill.faults.processes import DisableUnit, KillProcess, StopUnit
from kubedrill.faults.scheduling import Cordon, Drain, Taint
from kubedrill.faults.selfhosting import SelfHosted
from kubedrill.faults.temporary import PutFolder, VisitingImage, VisitingRegistry
from kubedrill.faults.vms import FillDisk, KernelPanic, PowerCut, SkewClock
from kubedrill.kube import checks, etcd
from kubedrill.kube.client import ApiUnavailable, NodeSnapshot, PodSnapshot, WorkloadSnapshot
from kubedrill.providers.base import File, Node
from kubedrill.results.availability import Restored
from kubedrill.scenario import bystanders, recovery, scenario, workload
from kubedrill.scenario.lab import Lab, names
from kubedrill.scenario.run_verdict import Unmet
from kubedrill.shell import Result
from kubedrill.wait import CheckResult, until

__all__ = [
    "ANY_CONTROL_PLANE",
    "ApiUnavailable",
    "BrokenJournal",
    "ChangeConfigMap",
    "ChangeFile",
    "ChangeObject",
    "CheckResult",
    "Command",
    "CommandFailed",
    "Cordon",
    "DisableUnit",
    "Drain",
    "DropForward",
    "EngineOff",
    "EtcdSnapshot",
    "Fault",
    "FaultRefused",
    "File",
    "FillDisk",
    "HealFailed",
    "JoinToken",
    "KernelPanic",
    "KillNode",
    "KillPod",
    "KillProcess",
    "KubedrillError",
    "Lab",
    "LeftOut",
    "LoseMember",
    "LoseQuorum",
    "ManageAddOns",
    "Map",
    "Node",
    "NodeSnapshot",
    "NotFound",
    "Objects",
    "OnNode",
    "PacketLoss",
    "Partition",
    "PauseNode",
    "Plan",
    "PodSnapshot",
    "PowerCut",
    "PowerOff",
    "PutFolder",
    "Reconfigure",
    "RemoveStaticPod",
    "RenewCertificates",
    "Restored",
    "Result",
    "Scale",
    "Script",
    "SelfHosted",
    "ShortKubeletCertificate",
    "SilenceHollowNodes",
    "SkewClock",
    "StaticPod",
    "StopNode",
    "StopUnit",
    "Taint",
    "Target",
    "Text",
    "Unmet",
    "VisitingImage",
    "VisitingRegistry",
    "WorkloadSnapshot",
    "bystanders",
    "checks",
    "etcd",
    "heal",
    "inject",
    "names",
    "node_name",
    "recovery",
    "scenario",
    "targets",
    "until",
    "workload",
]
