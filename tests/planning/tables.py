"""What each CI run runs, what a change runs, and which files are split into several turns.

A turn is a group of tests that run together. A pattern (names.py) that matches one selects them
all.
"""

from known_applications import TRUTH

from kubedrill.learn.course import catalogue

# Three of the four main drills, and a negative control. They share one cluster. The test of
# ha-failover makes the checks of `hello`, too.
MISSION = (
    "test_drills.py*passes[drain]",
    "test_drills.py*passes[node-failure]",
    "test_drills.py*passes[ha-failover]",
    "test_drills.py*fails[ha-failover",
)
# The fourth. With three control planes it takes twice as long, and five times that on busy cores.
_SELFHOSTING = "test_selfhosting_single.py*the_drill_passes"
# First in each run. The run fails if one of these tests is skipped.
ALWAYS = (*MISSION, _SELFHOSTING, "test_rehearse_verdicts.py")

# One kernel and one Docker can hide a fault of the build. So if one of these paths changed, the
# tests of the builder follow, and must not be skipped either.
BUILDER_PATHS = (
    "images/",
    "kubedrill/cluster/images/",
    "kubedrill/cluster/host/docker/base_images.py",
    "tests/cluster/builds/",
    "tests/cluster/fake_hosts/",
)
BUILDER = ("test_stock_kernel.py", "test_containerd_store.py")

# These get the time that the slice and the changed paths leave.
BASICS = (
    "test_first_light.py",
    "test_down.py",
    "test_faults_on_nodes.py",
    "test_stop_and_restore.py",
    "test_checkup.py*[one-replica]",
    "contract/*[docker",
    "contract/*[fake",
    "contract/test_kept_open.py",
    "browser/",
    "ci/",
    "packaging/",
)

_LABS = [lab.name for lab in catalogue.load_labs()]
_LESSON = "test_course_commands.py*[{}: "
_LAB = "test_repairs.py*[{}: "
_WEBHOOK = "test_rehearse_applications.py*a_webhook"
_APPLICATION = "test_rehearse_applications.py*[{}-"
_SILENT_CONNECTIONS = "test_controller_drills.py*[silent-connections]"
_HELM = "test_rehearse_charts.py*the_chart_itself"
_KOPF = "test_rehearse_operators.py*kopf"
_USED = "test_used_cluster.py*passes[{}]"
# Drills on a cluster that somebody has been using. Each group shares a cluster.
_USED_GROUPS = (
    ("etcd-disaster", "etcd-restore"),
    ("access", "configuration-change"),
    ("api-outage", "silent-connections"),
    ("control-plane-lost", "frozen-leader"),
    ("selfhosting", "addon-manager"),
    ("certificates", "dns"),
    ("static-pods", "scale"),
    ("hello", "drain", "ha-failover", "cold-restart", "images"),
    ("network-policy", "partition", "pod-network", "slow-network"),
    ("endpoint-failover", "slow-disk"),
    ("sick-node", "lost-heartbeats"),
    ("rolling-reboot",),
)
_HARDENED = "test_hardened_cluster.py*{}"
_GUARD = "test_endpoints.py*the_guard"
_RUNBOOK_GUARD = "test_maintenance.py*the_guard"
_UPGRADES = "test_runbook_upgrades.py*{}"
_RESTORES = "test_runbook_restores.py*{}"
_CUTS = "test_runbook_cuts.py*{}"
_ANSIBLE = ("test_ansible_versions.py",)
_PLUGIN = "test_network_plugin.py*{}"
_LOST = "test_controller_drills.py*control_plane_lost"

# The start of a changed path, and the tests that it asks for; the most important first. After
# these, a changed drill asks for DRILL_TESTS, and a changed test file for its own tests.
CHANGES: dict[str, tuple[str, ...]] = {
    "kubedrill/cluster/firewall/": (
        "test_confinement.py",
        _RUNBOOK_GUARD,
        _GUARD,
        "test_newer_nftables.py",
    ),
    "kubedrill/production/endpoint/": (_GUARD,),
    "kubedrill/production/runbook/ansible_image.py": _ANSIBLE,
    "kubedrill/production/runbook/assets/ansible.toml": _ANSIBLE,
    "kubedrill/production/runbook/assets/callback.py": _ANSIBLE,
    "kubedrill/production/runbook/assets/install_ansible.sh": _ANSIBLE,
    "kubedrill/production/runbook/assets/load.py": _ANSIBLE,
    "kubedrill/production/runbook/": (
        "test_loading_playbooks.py",
        "test_newer_nftables.py",
        _RUNBOOK_GUARD,
        _CUTS.format("handler"),
        _UPGRADES.format("not_switched"),
        _RESTORES.format("example_passes"),
    ),
    "kubedrill/drill/faults/": ("test_faults_on_nodes.py", "test_used_cluster.py*kill_9"),
    "kubedrill/cluster/kube/components/static_manifest.py": ("test_used_cluster.py*kill_9",),
    "kubedrill/cluster/operate/container_images/": ("test_loaded_images.py",),
    "kubedrill/cluster/images/formats/plain_layers.py": ("test_loaded_images.py",),
    "kubedrill/cluster/nodes/docker/node.py": ("contract/*[docker",),
    "kubedrill/cluster/operate/network_plugin/": (
        _PLUGIN.format("a_chart"),
        "test_network_plugin.py",
    ),
    "kubedrill/cluster/kubeadm/": (
        "test_first_light.py",
        "test_plain_kubeadm.py",
        "test_several_control_planes.py",
    ),
    "tests/cluster/support/allowed_differences.py": ("test_plain_kubeadm.py",),
    "kubedrill/cluster/operate/": (
        "test_stop_and_restore.py",
        "test_applications.py",
        "test_down.py",
    ),
    "kubedrill/drill/run/controllers/": ("test_operator_shapes.py", _SILENT_CONNECTIONS, _KOPF),
    "kubedrill/drill/run/fitting/": ("test_tainted_worker.py", "test_without_workers.py"),
    "kubedrill/cluster/kube/scheduling.py": ("test_tainted_worker.py",),
    "kubedrill/drill/run/": ("test_probe_pod.py", "test_copied_drills.py"),
    "kubedrill/drill/results/": ("test_checker_in_container.py",),
    "kubedrill/drill/judge/": ("test_drills.py*fails[drain", "test_copied_drills.py"),
    "kubedrill/api.py": ("test_copied_drills.py",),
    "kubedrill/drill/probes/": ("test_probe_pod.py",),
    "kubedrill/apps/rehearsal/in_drills/": ("test_applied_application.py",),
    "kubedrill/apps/rehearsal/play/webhook_": (_WEBHOOK,),
    "kubedrill/apps/rehearsal/play/shelter.py": ("test_rehearse_twin.py",),
    "kubedrill/apps/rehearsal/": (
        *(_APPLICATION.format(name) for name in ("orders", "mailer")),
        "test_rehearse_release.py",
        _HELM,
        "test_rehearse_install.py",
        "test_rehearse.py*a_named_cluster",
        "test_rehearse.py",
    ),
    "kubedrill/apps/checkup/prediction.py": ("test_prediction.py",),
    "kubedrill/cli/drill_runs/source_workloads.py": ("test_prediction.py",),
    "kubedrill/apps/checkup/": (
        "test_checkup_charts.py",
        "test_refused_releases.py",
        "test_checkup.py*nothing_old",
        "test_checkup.py",
    ),
    "kubedrill/cluster/manifests/": (
        "test_checkup_charts.py",
        "test_refusals.py",
        "test_rehearse.py",
        "test_checkup.py",
        "test_apply_at_creation.py",
    ),
    "kubedrill/cli/": ("test_manual.py", "test_transcripts.py"),
    "kubedrill/cluster/images/": (
        "test_broken_first_run.py",
        "test_saved_builds.py",
        "test_base_image.py",
    ),
    "images/files/": ("test_reboots.py",),
    "images/": ("test_broken_first_run.py", "test_official_packages.py"),
    "kubedrill/cluster/twin/saved/": ("test_twin_shapes.py*kept_twin[no-workers]",),
    "kubedrill/cluster/twin/": (
        "test_twin.py*names_the_lost",
        "test_twin.py",
        "test_public_twins.py",
    ),
    "kubedrill/production/survey/": ("test_twin.py*names_the_lost", "test_twin.py"),
    "kubedrill/cluster/loading/": (_HARDENED.format("unreadable"), "test_production_cluster.py"),
    "kubedrill/cluster/config/adapting/": ("test_public_twins.py", _HARDENED.format("unreadable")),
    "kubedrill/cluster/operate/upgrades/": ("test_upgrade_drill.py",),
    "kubedrill/cluster/operate/membership/": ("test_scale_drill.py", "test_lost_members.py"),
    "kubedrill/cluster/operate/add_ons/node_": ("test_node_ssh.py",),
    "kubedrill/cluster/operate/add_ons/hollow_": ("test_many_nodes_drill.py",),
    "kubedrill/cluster/config/": (_HARDENED.format("unreadable"), "test_production_cluster.py"),
    "kubedrill/cluster/kube/": (
        "test_applications.py",
        _HARDENED.format("long_election"),
        "test_used_cluster.py*kill_9",
    ),
    "kubedrill/cluster/host/docker/podman.py": ("test_podman.py",),
    "kubedrill/cluster/host/": ("test_slow_host.py",),
    "kubedrill/drill/comparison/": ("test_comparison.py",),
    "kubedrill/drill/search/": ("test_explore.py",),
    "kubedrill/system/masking/masks.py": ("test_planted_secrets.py",),
    "kubedrill/system/": ("test_down.py",),
    "kubedrill/system/terminal/": ("test_manual.py",),
    "kubedrill/drill/report/": ("browser/test_page.py",),
    "kubedrill/production/shared/": ("test_minikube.py",),
    "kubedrill/cluster/nodes/docker/": (
        "contract/*[docker",
        "test_other_host.py",
        "test_docker_over_tls.py",
    ),
    "kubedrill/cluster/nodes/tls_proxy.py": ("test_in_pods.py", "test_docker_over_tls.py"),
    "kubedrill/cluster/nodes/kubernetes/": ("test_in_pods.py", "contract/*[kubernetes"),
    "kubedrill/cluster/nodes/vagrant/": ("contract/*[vagrant",),
    "kubedrill/learn/inspect/": ("test_components_of_nodes.py",),
    "kubedrill/learn/dashboard/": ("test_dashboard_live.py",),
    "kubedrill/learn/addons/": ("test_addon_drill.py",),
    "kubedrill/drill/faults/control_plane/addons.py": ("test_addon_drill.py",),
    "kubedrill/bench/": ("test_bench_peer.py",),
    "kubedrill/cli/own_night/": ("test_small_night.py",),
    "kubedrill/drill/nightly/": ("ci/test_nightly.py", "ci/test_nightly_scripts.py"),
    "kubedrill/drill/report/night/": ("ci/test_action_night.py", "ci/test_workflow_scripts.py"),
    "kubedrill/learn/course/": (
        "test_repairs.py*an_exam",
        "test_exam_of_repairs.py",
        _LESSON.format("up"),
    ),
    "README.md": ("test_transcripts.py*[readme]",),
    "docs/start/first-drill.md": ("test_transcripts.py*[quick-start]",),
    "scenarios/addon_manager.py": ("test_addon_drill.py",),
    "scenarios/cold_restart.py": ("test_stop_and_restore.py", "test_docker_restart_drill.py"),
    "scenarios/control_plane_lost.py": (_LOST,),
    "scenarios/drain.py": ("test_tainted_worker.py",),
    "scenarios/endpoint_failover.py": ("test_endpoints.py*the_drill_passes",),
    "scenarios/ha_failover.py": ("test_drills.py*slow_load_balancer", "test_external_etcd.py"),
    "scenarios/node_failure.py": ("test_slow_drills.py",),
    "scenarios/selfhosting.py": ("test_drills.py*on_itself",),
    **{f"kubedrill/learn/course/labs/{lab}.toml": (_LAB.format(lab),) for lab in _LABS},
}
# The tests of a drill, found by its module (`slow_disk`) or its name (`slow-disk`).
DRILL_TESTS = (
    "test_{module}",
    "test_*without_its_remedy_it_fails[{name}",
    "test_*drills.py::test_the_drill_passes[{name}]",
)


def _match_lessons(*lessons: str) -> tuple[str, ...]:
    return tuple(_LESSON.format(lesson) for lesson in lessons)


# The tests of a file share a cluster, and may depend on one another: they are one turn. These
# parts of long files need no other test, and are turns of their own. The rest of a file is one.
PARTS: dict[str, tuple[str, ...]] = {
    "the drills of the mission": (*MISSION, "test_drills.py*a_saved_run"),
    "a slow load balancer": ("test_drills.py*slow_load_balancer",),
    "the guard of endpoints": (_GUARD,),
    "the guard of runbooks": (_RUNBOOK_GUARD,),
    "maintenance": ("test_maintenance.py*the_drill_passes", "test_maintenance.py*its_remedy"),
    "unchecked work of runbooks": (
        "test_maintenance.py*not_checked",
        "test_maintenance.py*a_session_ends",
    ),
    "a handler that a cut loses": (_CUTS.format("handler"),),
    "a cordon that a cut leaves": (_CUTS.format("cordon"),),
    "a sound upgrade by a runbook": (_UPGRADES.format("example_passes"),),
    "an upgrade of all nodes at once": (_UPGRADES.format("at_once"),),
    "an upgrade from the old source": (_UPGRADES.format("not_switched"),),
    "an upgrade that loses a hand edit": (_UPGRADES.format("hand_edit"),),
    "a sound restore by a runbook": (_RESTORES.format("example_passes"),),
    "restores with the newest etcd": (_RESTORES.format("newest_etcd"),),
    "restores of one member": (_RESTORES.format("outdated"), _RESTORES.format("unused")),
    "endpoint-failover": ("test_endpoints.py*the_drill_passes",),
    "advice on endpoints": ("test_endpoints.py*advice_leads",),
    "endpoints before a slow etcd": ("test_endpoints.py*a_stall",),
    "settings of endpoints": ("test_endpoints.py*one_setting",),
    "cold-restart of 3+2": ("test_drills.py*[cold-restart]",),
    "selfhosting": ("test_drills.py*on_itself",),
    "a hardened ha-failover": (
        _HARDENED.format("[ha-failover]"),
        _HARDENED.format("[node-failure]"),
    ),
    "a hardened selfhosting": (_HARDENED.format("[selfhosting]"),),
    "a long election": (_HARDENED.format("long_election"), _HARDENED.format("misspelt")),
    "agents that know one control plane": (_PLUGIN.format("ha_failover"),),
    "selfhosting-single": (_SELFHOSTING,),
    "a rehearsal on a named cluster": ("test_rehearse.py*a_named_cluster",),
    "a rehearsal on a twin without workers": ("test_rehearse_twin.py",),
    "a rehearsal of planted weaknesses": ("test_rehearse.py*planted",),
    "the README's transcripts": ("test_transcripts.py*[readme]",),
    "the quick start": ("test_transcripts.py*[quick-start]",),
    "one patch of checkup": ("test_checkup.py*[one-replica]",),
    "checkup's patches after a release": ("test_checkup.py*nothing_old",),
    "checkup's rules of budgets": (
        "test_checkup.py*[never-evicted]",
        "test_checkup.py*[no-budget]",
    ),
    "configuration-change": ("test_control_plane_drills.py*[configuration-change",),
    "sick-node": ("test_failing_nodes.py*[sick-node]",),
    "lost-heartbeats": ("test_failing_nodes.py*[lost-heartbeats]",),
    "dns": ("test_control_plane_drills.py*[dns",),
    "static-pods": ("test_control_plane_drills.py*[static-pods",),
    "silent-connections": (_SILENT_CONNECTIONS,),
    "api-outage": ("test_controller_drills.py*[api-outage]",),
    "control-plane-lost": (_LOST,),
    "operators on kopf": (_KOPF,),
    "Helm releases a chart": (_HELM,),
    "webhook-failure": (_WEBHOOK,),
    "a frozen operator": ("test_rehearse_operators.py*frozen",),
    "a fake provider": ("contract/*[fake",),
    "the provider docker": ("contract/*[docker",),
    "the provider kubernetes": ("contract/*[kubernetes",),
    "the provider vagrant": ("contract/*[vagrant",),
    "lessons from static-pods": _match_lessons("static-pods", "dns", "add-ons", "dashboard"),
    "lessons from ha-up": _match_lessons("ha-up", "ha-failover", "selfhosting"),
    "lessons from scale": _match_lessons("scale", "drain", "node-failure", "configuration-change"),
    "lessons from api": _match_lessons(
        "api",
        "images",
        "access",
        "grow",
        "upgrade",
        "etcd",
        "logs",
        "down",
    ),
    **{f"{group[0]} on a used cluster": tuple(map(_USED.format, group)) for group in _USED_GROUPS},
    **{f"application {name}": (_APPLICATION.format(name),) for name in TRUTH},
    **{f"lab {lab}": (_LAB.format(lab),) for lab in _LABS},
}
