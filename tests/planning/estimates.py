"""Seconds that tests take on two idle cores. `pytest --durations=0` measures them."""

from collections.abc import Sequence

from kubedrill.learn.course import catalogue
from planning.names import matches

# Before the first planned test of a run: installation, unit tests and the first build.
PREPARATION = 10 * 60
# Each turn in tests/cluster brings up a cluster.
CLUSTER = 30

# What a turn builds first on a new machine. TESTS does not include that.
BUILDS = {
    "contract/*[vagrant": 480,
    "test_address_drill.py": 120,
    "test_ansible_versions.py": 120,
    "test_bench_peer.py": 120,
    "test_broken_first_run.py": 120,
    "test_containerd_store.py": 45,
    "test_course_commands.py*[upgrade: ": 180,
    "test_docker_29.py": 330,
    "test_external_etcd_upgrade.py": 180,
    "test_loading_playbooks.py": 60,
    "test_maintenance.py": 90,
    "test_minikube.py": 180,
    "test_network_plugin.py": 30,
    "test_newest_version.py": 900,
    "test_official_packages.py": 360,
    "test_podman.py": 150,
    "test_rehearse_applications.py": 120,
    "test_rehearse_operators.py": 240,
    "test_runbook_cuts.py": 90,
    "test_runbook_restores.py": 90,
    "test_runbook_restores.py*newest_etcd": 720,
    "test_runbook_upgrades.py": 180,
    "test_shop.py": 240,
    "test_stock_kernel.py": 45,
    "test_upgrade_": 180,
    **{f"test_repairs.py*[{lab.name}: ": 300 for lab in catalogue.load_labs() if lab.tools},
}


def _estimate_lab(lab: catalogue.CourseLab) -> float:
    needs_own_cluster = lab.checkpoint or lab.level == 4
    if needs_own_cluster:
        return 240
    return 60 + lab.settles / 2


_SHORT_DRILLS = (
    "hello",
    "drain",
    "ha-failover",
    "cold-restart",
    "images",
    "network-policy",
    "pod-network",
)

# For each test that the pattern matches; the mean if they differ. The first match counts.
TESTS: dict[str, float] = {
    "browser/": 4,
    "ci/": 0.5,
    "contract/*[docker": 1.5,
    "contract/*[kubernetes": 4,
    "contract/*[vagrant": 6,
    "contract/": 0.1,
    "packaging/*dependencies_alone": 75,
    "packaging/": 2,
    "test_applications.py": 30,
    "test_applied_application.py": 75,
    "test_apply_at_creation.py": 5,
    "test_broken_first_run.py": 60,
    "test_checker_in_container.py": 10,
    "test_checkup.py*nothing_old": 55,
    "test_checkup.py": 160,
    "test_checkup_charts.py": 2,
    "test_components_of_nodes.py": 8,
    "test_containerd_store.py": 90,
    "test_endpoints.py*the_drill_passes": 180,
    "test_endpoints.py*one_setting": 90,
    "test_endpoints.py*advice_leads": 220,
    "test_endpoints.py*a_stall": 120,
    "test_endpoints.py": 40,
    "test_control_plane_drills.py*[configuration-change": 420,
    "test_control_plane_drills.py": 240,
    "test_controller_drills.py*control_plane_lost": 760,
    "test_controller_drills.py": 380,
    "test_course_commands.py*kubedrill scenario hello": 40,
    "test_course_commands.py*kubedrill scenario pod-network": 40,
    "test_course_commands.py*kubedrill scenario": 230,
    "test_course_commands.py": 15,
    "test_dashboard_live.py": 20,
    "test_down.py": 4,
    "test_docker_29.py*ha_failover": 170,
    "test_docker_29.py*firewall": 270,
    "test_docker_29.py": 45,
    "test_docker_over_tls.py": 150,
    "test_copied_drills.py": 60,
    "test_drills.py*a_saved_run": 3,
    "test_drills.py*on_itself": 460,
    "test_drills.py*passes[ha-failover]": 150,
    "test_drills.py": 75,
    "test_exam_of_repairs.py": 240,
    "test_explore.py*sound_application": 220,
    "test_explore.py": 1100,
    "test_external_etcd_upgrade.py": 240,
    "test_failing_nodes.py*logind": 1,
    "test_failing_nodes.py": 190,
    "test_faults_on_nodes.py": 9,
    "test_first_light.py": 6,
    "test_frozen_leader.py": 300,
    "test_hardened_cluster.py*[selfhosting]": 620,
    "test_hardened_cluster.py*the_drill_passes": 150,
    "test_hardened_cluster.py*long_election": 170,
    "test_hardened_cluster.py": 15,
    "test_loaded_cluster.py": 180,
    "test_loaded_images.py": 25,
    "test_ansible_versions.py": 6,
    "test_loading_playbooks.py": 5,
    "test_long_pause.py": 270,
    "test_lost_members.py": 210,
    "test_maintenance.py*the_drill_passes": 400,
    "test_maintenance.py*the_guard": 160,
    "test_maintenance.py*not_checked": 60,
    "test_maintenance.py*leaves_a_scheduler": 60,
    "test_maintenance.py*blocked_connections": 120,
    "test_manual.py": 25,
    "test_minikube.py": 60,
    "test_planted_secrets.py": 100,
    "test_network_plugin.py*ha_failover": 300,
    "test_network_plugin.py*a_card": 30,
    "test_network_plugin.py*loopback": 60,
    "test_network_plugin.py": 160,
    "test_newer_nftables.py": 40,
    "test_node_ssh.py": 150,
    "test_official_packages.py": 40,
    "test_plain_kubeadm.py": 70,
    "test_probe_pod.py": 30,
    "test_small_night.py": 20,
    "test_production_cluster.py": 70,
    "test_reboots.py": 40,
    "test_refusals.py": 10,
    "test_refused_releases.py": 4,
    "test_confinement.py": 180,
    "test_rehearse.py*planted": 240,
    "test_rehearse.py": 145,
    "test_rehearse_applications.py": 107,
    "test_rehearse_charts.py*the_chart_itself": 150,
    "test_rehearse_charts.py*repeats_keys": 150,
    "test_rehearse_charts.py": 70,
    "test_rehearse_install.py": 70,
    "test_operator_shapes.py*frozen": 130,
    "test_operator_shapes.py": 390,
    "test_rehearse_operators.py": 420,
    "test_rehearse_release.py": 80,
    "test_rehearse_twin.py": 280,
    "test_rehearse_verdicts.py": 70,
    **{
        f"test_repairs.py::test_a_lab[{lab.name}: ": _estimate_lab(lab)
        for lab in catalogue.load_labs()
    },
    "test_repairs.py*an_exam": 480,
    "test_repairs.py": 30,
    "test_rolling_reboot.py*the_drill_passes": 360,
    "test_rolling_reboot.py*kill_9": 90,
    "test_podman.py*runbook": 300,
    "test_podman.py*ha_failover": 170,
    "test_podman.py": 45,
    "test_runbook_cuts.py*handler": 300,
    "test_runbook_cuts.py": 550,
    "test_runbook_restores.py*passes": 200,
    "test_public_twins.py": 27,
    "test_runbook_restores.py*breaks_off": 120,
    "test_runbook_restores.py": 200,
    "test_runbook_upgrades.py*example_passes": 900,
    "test_runbook_upgrades.py*external_etcd": 480,
    "test_runbook_upgrades.py*not_switched": 140,
    "test_runbook_upgrades.py": 520,
    "test_saved_builds.py": 8,
    "test_selfhosting_single.py": 420,
    "test_several_control_planes.py": 25,
    "test_shop.py": 45,
    "test_slow_disk.py*the_drill_passes": 180,
    "test_slow_disk.py": 60,
    "test_comparison.py": 150,
    "test_slow_drills.py": 400,
    "test_stock_kernel.py": 9,
    "test_stop_and_restore.py": 40,
    "test_tainted_worker.py": 90,
    "test_transcripts.py": 180,
    "test_twin.py": 560,
    "test_prediction.py": 90,
    "test_twin_shapes.py": 260,
    "test_upgrade_behind_balancer.py": 900,
    "test_upgrade_drill.py": 180,
    "test_used_cluster.py*a_clash": 25,
    "test_used_cluster.py*kill_9": 150,
    **{f"test_used_cluster.py*passes[{name}]": 100 for name in _SHORT_DRILLS},
    "test_used_cluster.py": 360,
    "test_without_workers.py*test_drain": 70,
    "test_without_workers.py*test_node_failure": 110,
    "test_without_workers.py*test_ha_failover": 170,
    "test_without_workers.py*fails[drain": 40,
    "test_without_workers.py*fails[node-failure": 100,
    "test_without_workers.py*fails[ha-failover": 80,
}
# For all other tests. Most of them are drills.
USUAL = 120


def estimate_turn(tests: Sequence[str]) -> dict[str, float]:
    """Return the seconds of each test of a turn. The first includes the cluster and the builds."""
    seconds = {test: _estimate_test(test) for test in tests}
    first_test = tests[0]
    # Only the short names of tests in tests/cluster have no directory.
    if first_test.startswith("test_"):
        seconds[first_test] += CLUSTER
    for pattern, build_seconds in BUILDS.items():
        if any(matches(test, [pattern]) for test in tests):
            seconds[first_test] += build_seconds
    return seconds


def _estimate_test(test: str) -> float:
    for pattern, seconds in TESTS.items():
        if matches(test, [pattern]):
            return seconds
    return USUAL
