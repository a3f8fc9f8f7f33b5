"""Users' documents are parsed in `system/documents` alone, which limits what they may cost.

ruff's banned-api cannot say this: an exception for a file would lift its other bans, too.
"""

from __future__ import annotations

import re

from kubedrill.system import paths

PARSER = re.compile(
    r"yaml\.((safe_|full_|unsafe_)?load|compose|parse|scan)(_all)?\("
    r"|from yaml import .*[Ll]oad|(from|import) ruamel|stdin\.buffer\.read|detect_encoding"
)
# These parse only what kubedrill, kubeadm or the API server has written, or what has been measured.
TRUSTED = {
    "bootstrap/component_flags.py",
    "bootstrap/control_plane_flags.py",
    "bootstrap/kubeadm_config.py",
    "clusters/add_ons/addon_manager.py",
    "clusters/add_ons/applications.py",
    "clusters/add_ons/deferred_manifests.py",
    "clusters/container_images/registry.py",
    "clusters/membership/endpoint.py",
    "clusters/upgrades/feature_gates.py",
    "clusters/upgrades/upgrade_parts.py",
    "course/tools.py",
    "faults/control_plane/selfhosting_manifests.py",
    "faults/undo/merge.py",
    "faults/undo/steps.py",
    "inspect/parse.py",
    "kube/access/certificate_login.py",
    "kube/access/credentials.py",
    "kube/access/kubeconfig.py",
    "kube/access/kubeconfig_round_trip.py",
    "kube/components/metallb.py",
    "kube/components/static_manifest.py",
    "kube/yaml_text.py",
    "remote/faults.py",
    "remote/login.py",
    "runbooks/manifests.py",
    "runbooks/upgrades/images.py",
    "scenario/sampling/service_probes.py",
    "twin/running/edited_files.py",
}


def test_no_other_module_parses_yaml() -> None:
    package = paths.repository() / "kubedrill"
    parsers = set()
    for file in package.rglob("*.py"):
        if file.parent.name != "documents" and PARSER.search(file.read_text()):
            parsers.add(file.relative_to(package).as_posix())
    assert parsers - TRUSTED == set(), "read it with kubedrill.system.documents"
