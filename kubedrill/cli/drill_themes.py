"""The built-in drills in the order of `scenario --list`, with theme and typical duration."""

from collections.abc import Mapping

# The events of `rehearse`, for its help and completion. Importing them would take 0.7 s.
EVENT_NAMES = (
    "release",
    "rollback",
    "rollout",
    "drain",
    "node-failure",
    "zone-failure",
    "dependency",
    "webhook-failure",
)
# The drills that a newcomer should run, in this order.
DRILLS_FOR_NEWCOMERS = ("drain", "node-failure", "ha-failover", "selfhosting")
# Maps each theme to its drills, and each drill to the seconds that one passed run took.
# The runs were on an idle machine with 2 cores, and leave out the creation of the cluster. Those in
# VMs were emulated. The seconds of `explore` are its default of --minutes.
DRILL_SECONDS_BY_THEME: Mapping[str, Mapping[str, int]] = {
    "Workers and their pods": {
        "hello": 24,
        "drain": 49,
        "node-failure": 49,
        "node-failure-default": 398,
        "sick-node": 168,
        "lost-heartbeats": 227,
        "database-node": 52,
        "zone-failure": 98,
        "memory-pressure": 45,
        "images": 70,
    },
    "The control plane and etcd": {
        "ha-failover": 114,
        "endpoint-failover": 98,
        "partition": 140,
        "slow-disk": 126,
        "etcd-disaster": 193,
        "cold-restart": 94,
        "cold-restart-engine": 117,
    },
    "Controllers after a failure of the control plane": {
        "silent-connections": 66,
        "api-outage": 355,
        "control-plane-lost": 116,
        "frozen-leader": 63,
        "etcd-restore": 55,
    },
    "The network": {
        "dns": 216,
        "network-policy": 28,
        "pod-network": 21,
        "slow-network": 89,
    },
    "Maintenance of a cluster": {
        "rolling-reboot": 340,
        "maintenance": 345,
        "upgrade": 417,
        "scale": 156,
        "certificates": 136,
        "configuration-change": 428,
        "many-nodes": 166,
    },
    "How Kubernetes works inside": {
        "access": 183,
        "static-pods": 183,
        "addon-manager": 280,
        "selfhosting": 438,
        "selfhosting-single": 194,
    },
    "A search for unknown failures": {"explore": 1800},
    "Faults that need a VM": {
        "power-cut": 349,
        "kernel-panic": 338,
        "full-disk": 343,
        "clock-skew": 216,
    },
}
