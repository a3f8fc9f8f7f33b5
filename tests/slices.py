"""The slow tests that CI runs in turn, since together they take hours: some with each commit count. Pure.

The nightly workflow runs every slice. Tests of the build also run whenever the builder has changed.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.repairs import catalogue


@dataclass(frozen=True)
class Turn:
    """A drill, and the test that runs it.

    Args:
        drill: its name, or what else the test tries.
        test: file and name of the test, or a file alone for all its tests; `*` at the end stands for the rest of a
            name. They need the mark `slow`.
        minutes: that it may take on a busy machine, with its cluster and with what it builds.
    """

    drill: str
    test: str
    minutes: float

    def means(self, file: str, name: str) -> bool:
        """Whether this turn runs a test."""
        if self.test.endswith("*"):
            return f"{file}::{name}".startswith(self.test[:-1])
        return self.test in (file, f"{file}::{name}")


_PASSES = "test_the_drill_passes"
# These run each time: no quick test upgrades a cluster.
EACH = (Turn("upgrade", f"test_upgrade_drill.py::{_PASSES}_and_leaves_the_cluster_as_it_was", 10),)
_CONFIGURATION = Turn("configuration-change", f"test_control_plane_drills.py::{_PASSES}[configuration-change]", 12)
_STATIC_PODS = Turn("static-pods", f"test_control_plane_drills.py::{_PASSES}[static-pods]", 8)
_DNS = Turn("dns", f"test_control_plane_drills.py::{_PASSES}[dns]", 8)
_ETCD = (
    Turn("etcd-disaster", f"test_etcd_drills.py::{_PASSES}[etcd-disaster]", 6),
    Turn("partition", f"test_etcd_drills.py::{_PASSES}[partition]", 5),
)
_OPERATIONS = (
    Turn("access", f"test_operations_drills.py::{_PASSES}[access]", 6),
    Turn("certificates", f"test_operations_drills.py::{_PASSES}[certificates]", 5),
    # Builds the program of a registry as well.
    Turn("images", f"test_operations_drills.py::{_PASSES}[images]", 6),
)
_SIZES = (
    Turn("many-nodes", f"test_many_nodes_drill.py::{_PASSES}", 6),
    Turn("addon-manager", f"test_addon_drill.py::{_PASSES}_and_leaves_the_cluster_as_it_was", 5),
    Turn("scale", f"test_scale_drill.py::{_PASSES}_and_leaves_the_cluster_as_it_was", 5),
)
# Compiles etcd, fetches minikube, and runs three drills there.
_MINIKUBE = Turn("minikube", "test_minikube.py", 9)
_APPLICATIONS = (
    Turn("network-policy", f"test_application_drills.py::{_PASSES}[network-policy]", 3),
    Turn("database-node", f"test_application_drills.py::{_PASSES}[database-node]", 4),
    # Compiles MetalLB.
    Turn("addresses of Services", f"test_address_drill.py::{_PASSES}", 5),
)
# Builds its images, and runs on two clusters.
_SHOP = Turn("a shop behind an Ingress", "test_shop.py", 12)
_PRODUCTION = "test_production_cluster.py"
_ZONES_AND_SIZES = (
    Turn("zones, sizes and an older kubelet", f"{_PRODUCTION}::test_nodes_are_what_the_configuration_says", 4),
    Turn("dual stack", f"{_PRODUCTION}::test_pods_services_names_and_policies_in_both_families", 3),
    Turn("memory-pressure", f"{_PRODUCTION}::{_PASSES}[memory-pressure]", 3),
    Turn("zone-failure", f"{_PRODUCTION}::{_PASSES}[zone-failure]", 5),
)
_REHEARSE = Turn("rehearsals", "test_rehearse.py", 20)
_APPLY = Turn("manifests at creation", "test_apply_at_creation.py", 2)
_SLOW_NETWORK = Turn("slow-network", f"test_slow_network.py::{_PASSES}", 6)
_STOCK_KERNEL = Turn("build scripts in a stock kernel", "test_stock_kernel.py", 5)
_CONTAINERD_STORE = Turn("the containerd image store", "test_containerd_store.py", 6)
_BROKEN_FIRST_RUN = Turn("a broken first run", "test_broken_first_run.py", 12)
_ENGINE = Turn("cold-restart-engine", f"test_engine_drill.py::{_PASSES}", 5)
# Less than half an hour each, on a machine that is not busy, so most drills have two turns in four. Drills in VMs have
# none: emulated, one takes up to half an hour. Drills that share a cluster stand together; what compiles comes first,
# and what stops Docker's engine last.
_SLICES = (
    (
        Turn("the newest version, compiled", "test_newest_version.py", 22),
        # Compiles kwok, the registry and MetalLB, to serve them as official ones.
        Turn("official packages", "test_official_packages.py", 15),
        Turn("check-ups", "test_checkup.py", 20),
        *_ETCD,
        _ENGINE,
    ),
    (
        _MINIKUBE,
        _STOCK_KERNEL,
        _REHEARSE,
        _APPLY,
        _SLOW_NETWORK,
        _CONFIGURATION,
        _STATIC_PODS,
        _DNS,
        *_SIZES,
    ),
    (
        Turn("selfhosting-single", f"test_selfhosting_single.py::{_PASSES}_and_leaves_static_pods", 10),
        Turn("node-failure-default", "test_slow_drills.py::test_node_failure_with_the_defaults", 9),
        *_OPERATIONS,
        # Serves its image with the registry that was built for the drill before.
        Turn("nodes from a distribution's image", "test_base_image.py", 6),
        _BROKEN_FIRST_RUN,
        *_APPLICATIONS,
        Turn("the lines of guides", "test_by_hand.py::test_the_lines_of_guides_and_a_second_installation[1+1]", 4),
        *_ETCD,
    ),
    (
        Turn("the quick start", "test_quick_start.py", 5),
        _CONTAINERD_STORE,
        *_ZONES_AND_SIZES,
        _CONFIGURATION,
        _DNS,
        Turn("another network plugin", "test_own_network.py", 5),
        Turn("ha-failover from another machine", "test_other_computer.py::test_ha_failover", 6),
        Turn("a saved build", "test_loaded_cluster.py::test_from_a_file_with_docker_elsewhere", 8),
        Turn("a cluster in pods", "test_in_pods.py::test_its_nodes_are_computers", 6),
        _SHOP,
        *_SIZES,
        _ENGINE,
    ),
)

# These guard repair, compatibility and the course. Each has one turn in eight, at the beginning of its slice.
_RARE = (
    Turn("lost members of etcd", "test_lost_members.py", 8),
    Turn("released drills", "test_released_drills.py", 8),
    Turn("a long pause", "test_long_pause.py", 5),
    Turn("an external etcd", "test_external_etcd.py", 18),
    Turn("an upgrade with an external etcd", "test_external_etcd_upgrade.py", 10),
    Turn("an upgrade behind the load balancer", "test_upgrade_behind_balancer.py", 22),
    Turn("kind in turn", "test_bench_peer.py", 10),
    # Its commands depend on one another, and run most drills: `invoke test --all` runs them all.
    Turn("the first lessons", "test_course_commands.py::test_the_command_does_what_the_lesson_says[up: *", 3),
)


def _lab(one: catalogue.Repair) -> Turn:
    """Most take a minute. Some wait for a control plane, need a cluster of their own, or compile a tool."""
    long = one.checkpoint or one.level == 4 or {"metrics-server", "metallb"} & {*one.tools}
    return Turn(f"lab {one.name}", f"test_repairs.py::test_a_lab[{one.name}: *", 15 if long else 4 + one.settles / 30)


# Each lab has one turn in eight, before the time may run out.
_EXAM = Turn("an exam", "test_repairs.py::test_the_tasks_of_an_exam_do_not_disturb_each_other", 12)
_IN_THE_WAY = Turn("files in a lab's way", "test_repairs.py::test_a_lab_keeps_what_is_in_its_way*", 3)
_LABS = (*map(_lab, catalogue.repairs()), _EXAM, _IN_THE_WAY)
SLICES = tuple(
    (rare, part[0], *_LABS[number::8], *part[1:])
    for number, (rare, part) in enumerate(zip(_RARE, 2 * _SLICES, strict=True))
)

# Variable in which .ci/run names a file with the history for `changed_lately`.
HISTORY = "KUBEDRILL_TESTS_HISTORY"
# If the builder has changed, these run before all other tests of clusters, and must not be skipped.
REQUIRED = (_STOCK_KERNEL, _CONTAINERD_STORE)
# The builder, and its tests with their own modules: the beginnings of their paths.
BUILDER = (
    "images/",
    "kubedrill/images/",
    "kubedrill/host/base_images.py",
    "tests/cluster/debian_13.py",
    "tests/cluster/second_docker.py",
    "tests/cluster/stock_kernel",
    "tests/cluster/tiny_inputs.py",
    *(f"tests/cluster/{turn.test}" for turn in (*REQUIRED, _BROKEN_FIRST_RUN)),
)
_DAY = 24 * 60 * 60


def of(number: int, *, builder_changed: bool = False) -> tuple[Turn, ...]:
    """The turns at a number, such as a commit count: numbers that follow one another give all slices."""
    regular = SLICES[number % len(SLICES)]
    if not builder_changed:
        return (*EACH, *regular)
    first = (*REQUIRED, *EACH, _BROKEN_FIRST_RUN)
    return (*first, *(turn for turn in regular if turn not in first))


def changed_lately(history: str, prefixes: Sequence[str] = BUILDER) -> bool:
    """Return whether a commit of the 24 hours before HEAD changed a path with one of the prefixes.

    CI gets many new commits at once, and is not told which those are.

    Args:
        history: the output of `git log --format=%x00%ct --name-only`. If it is empty, as for a
            shallow clone, every file counts as changed.
    """
    commits = [commit.splitlines() for commit in history.split("\0")[1:]]
    if not commits:
        return True
    since = int(commits[0][0]) - _DAY
    recent = []
    for committed, *files in commits:
        if int(committed) >= since:
            recent += files
    return any(file.startswith(tuple(prefixes)) for file in recent)
