"""`kubedrill.api` grows only by names that the manual shows."""

import re

from documented import DOCS

from kubedrill import api

PAGES = ("guides/write-a-drill.md", "reference/drill-api.md")
# Users have copies of the shipped drills that use these names. Add none.
ONLY_IN_DRILLS = """
    API_PORT AgentsCheck ApiUnavailable CheckResult Cluster Console Container Direction Docker
    EXAMPLE_RUNBOOK Fault File HELLO_IMAGE HOLLOW_LABEL InvalidSpec KubedrillError Leader Leaders
    MissingPrerequisite NODE_GRACE Node NodeSnapshot NotUndone PodSnapshot PutBack Registry
    RestoreCheck Restored Runbook RunbookCheck SettingsCheck ShrinkBack Target Unmet
    WorkloadSnapshot ZONE addon_manager addon_manifests build bystanders certificate_faults
    checkpoints cluster config_faults containers dns_placement dockerd etcd_faults inspect is_users
    kubeadm_config ledger lifecycle listed_image load loadbalancer logs metallb metrics_server names
    network oci pem_of perform pod_faults push registry retry scaling selfhosting_manifests to_yaml
    upgrades usage user_data versions whole_cluster
"""


def test_the_manual_shows_every_other_name() -> None:
    text = "".join((DOCS / page).read_text() for page in PAGES)
    code = " ".join(re.findall(r"(?s)```python.*?```|`[^`\n]+`", text))
    # A name after a dot is a member, and one before a colon is a parameter.
    shown = re.findall(r"(?<![\w./-])\w+(?![\w/:-])", code)
    assert set(api.__all__) - set(shown) == set(ONLY_IN_DRILLS.split())
