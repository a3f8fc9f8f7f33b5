"""Users' documents are parsed in `system/documents` alone, which limits what they may cost.

ruff's banned-api cannot say this: an exception for a file would lift its other bans, too.
"""

import re

from kubedrill.system import paths

PARSER = re.compile(
    r"yaml\.((safe_|full_|unsafe_)?load|compose|parse|scan)(_all)?\("
    r"|from yaml import .*[Ll]oad|(from|import) ruamel|stdin\.buffer\.read|detect_encoding"
)
# These parse only what kubedrill, kubeadm or the API server has written, or what has been measured.
TRUSTED = {
    "cluster/kubeadm/component_flags.py",
    "cluster/kubeadm/control_plane_flags.py",
    "cluster/kubeadm/kubeadm_config.py",
    "cluster/operate/add_ons/addon_manager.py",
    "cluster/operate/add_ons/applications.py",
    "cluster/operate/add_ons/deferred_manifests.py",
    "cluster/operate/container_images/registry.py",
    "cluster/operate/membership/endpoint.py",
    "cluster/operate/upgrades/feature_gates.py",
    "cluster/operate/upgrades/upgrade_parts.py",
    "learn/course/tools.py",
    "drill/faults/control_plane/selfhosting_manifests.py",
    "drill/faults/undo/merge.py",
    "drill/faults/undo/steps.py",
    "learn/inspect/parse.py",
    "cluster/kube/access/certificate_login.py",
    "cluster/kube/access/credentials.py",
    "cluster/kube/access/kubeconfig.py",
    "cluster/kube/access/kubeconfig_round_trip.py",
    "cluster/kube/components/metallb.py",
    "cluster/kube/components/static_manifest.py",
    "cluster/kube/yaml_text.py",
    "production/shared/faults.py",
    "cluster/kube/access/login.py",
    "production/runbook/manifests.py",
    "production/runbook/upgrades/images.py",
    "drill/run/sampling/service_probes.py",
    "cluster/twin/running/edited_files.py",
    "system/generated_yaml.py",  # PARSER finds its callers, too
}


def test_no_other_module_parses_yaml() -> None:
    package = paths.repository() / "kubedrill"
    parsers = set()
    for file in package.rglob("*.py"):
        if file.parent.name != "documents" and PARSER.search(file.read_text()):
            parsers.add(file.relative_to(package).as_posix())
    assert parsers - TRUSTED == set(), "read it with kubedrill.system.documents"
