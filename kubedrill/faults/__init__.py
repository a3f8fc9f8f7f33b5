"""Faults: changes that break a cluster on purpose, and that are undone whatever happens.

A fault is a frozen dataclass that runs nothing itself. It returns a `Plan`, whose *steps* are
*actions*, which change something, and *checks*, which only test. A *mark* is the random ID of one
injection.

Begin with model.py and injection.py. node/nodes.py has the simplest faults, and
docs/contributing.md explains how to add one.
"""

from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names

# Names that earlier releases exported here, with the module that defines each of them. The form
# "MODULE:NAME" means that the object has another name in that module.
_MOVED = {
    "BrokenJournal": "kubedrill.faults.errors",
    "ChangeConfigMap": "kubedrill.faults.control_plane.config",
    "Cordon": "kubedrill.faults.node.scheduling",
    "DisableUnit": "kubedrill.faults.node.processes",
    "Drain": "kubedrill.faults.node.scheduling",
    "DropForward": "kubedrill.faults.network",
    "EngineOff": "kubedrill.faults.node.nodes:StopDocker",
    "EtcdSnapshot": "kubedrill.faults.control_plane.etcd",
    "Fault": "kubedrill.faults.model",
    "FaultRefused": "kubedrill.faults.errors",
    "FillDisk": "kubedrill.faults.node.vms",
    "HealFailed": "kubedrill.faults.errors",
    "JoinToken": "kubedrill.faults.control_plane.certificates",
    "KernelPanic": "kubedrill.faults.node.vms",
    "KillNode": "kubedrill.faults.node.nodes",
    "KillPod": "kubedrill.faults.pods",
    "KillProcess": "kubedrill.faults.node.processes",
    "LeftOut": "kubedrill.faults.model:NotUndone",
    "LoseMember": "kubedrill.faults.control_plane.etcd",
    "LoseQuorum": "kubedrill.faults.control_plane.etcd",
    "ManageAddOns": "kubedrill.faults.control_plane.addons",
    "PacketLoss": "kubedrill.faults.network",
    "Partition": "kubedrill.faults.network",
    "PauseNode": "kubedrill.faults.node.nodes",
    "Plan": "kubedrill.faults.model",
    "PowerCut": "kubedrill.faults.node.vms",
    "PowerOff": "kubedrill.faults.node.nodes",
    "PutFolder": "kubedrill.faults.temporary",
    "Reconfigure": "kubedrill.faults.control_plane.config",
    "RemoveStaticPod": "kubedrill.faults.pods",
    "RenewCertificates": "kubedrill.faults.control_plane.certificates",
    "Scale": "kubedrill.faults.control_plane.config",
    "SelfHosted": "kubedrill.faults.control_plane.selfhosting",
    "ShortKubeletCertificate": "kubedrill.faults.control_plane.certificates",
    "SilenceHollowNodes": "kubedrill.faults.node.hollow_nodes",
    "SkewClock": "kubedrill.faults.node.vms",
    "StaticPod": "kubedrill.faults.pods",
    "StopNode": "kubedrill.faults.node.nodes",
    "StopUnit": "kubedrill.faults.node.processes",
    "Taint": "kubedrill.faults.node.scheduling",
    "Target": "kubedrill.faults.model",
    "VisitingImage": "kubedrill.faults.temporary",
    "VisitingRegistry": "kubedrill.faults.temporary",
    "heal": "kubedrill.faults.injection",
    "inject": "kubedrill.faults.injection",
}
# Import each name on first access. Type checkers must not see `__getattr__`, or they would accept
# any name.
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
    __all__ = list(_MOVED)
