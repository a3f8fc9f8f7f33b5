"""`rehearse --from` releases with the real Helm or with kubectl, goes back, and leaves nothing."""

import shutil
from pathlib import Path

import pytest
from rehearsing import EXAMPLES, SAMPLES, list_traces, rehearse, row
from repositories import commit, write
from verdicts import demand

from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.run import rejudge, runner

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
SPEC = {"controlPlanes": 1, "workers": 2}
EVENTS = ("--event=release", "--event=rollback")
# As in many public charts, an upgrade keeps the password only if Helm can look it up.
PASSWORD = """\
{{- $stored := (lookup "v1" "Secret" .Release.Namespace "made-up").data }}
apiVersion: v1
kind: Secret
metadata: {name: made-up}
data: {word: {{ $stored.word | default (randAlpha 9 | b64enc) }}}
"""
# The password and the worker's pod stay, and the web server has the label of the version.
VERIFY = """\
set -e
state=$(kubectl get secret/made-up pod/worker-0 -o jsonpath='{.items[0].data}{.items[1].metadata.uid}')
[ -e state ] || echo "$state" >state
[ "$state" = "$(cat state)" ]
running=$(kubectl get pods -l version=2 --field-selector status.phase=Running -o name)
jobs=$(kubectl get jobs -l version=2 -o name)
echo $running $jobs | xargs -rn 1 | cut -d / -f 1 | sort -u | xargs >"$KUBEDRILL_EVENT-$KUBEDRILL_WHEN"
"""  # noqa: E501


def test_helm_upgrades_a_chart_with_its_hook_and_rolls_it_back(
    lab: Cluster, tmp_path: Path
) -> None:
    shop = shutil.copytree(SAMPLES / "production", tmp_path / "shop")
    commit(shop, {"chart/templates/password.yaml": PASSWORD})
    web, hook = (
        (shop / "chart" / "templates" / name).read_text() for name in ("web.yaml", "migration.yaml")
    )
    hook = hook.replace("pre-install}", "pre-upgrade}\n  labels: {version: '2'}")
    web = web.replace("labels: {app: web}", "labels: {app: web, version: '2'}")
    write(shop, {"chart/templates/web.yaml": web, "chart/templates/migration.yaml": hook})
    before = list_traces(lab)

    flags = ("--from=HEAD", *EVENTS, f"--verify={VERIFY}", f"--name={lab.spec.name}")
    run = rehearse(tmp_path / "out", *flags, cwd=shop)

    assert list_traces(lab) == before
    demand(run, "passed")
    for name in ("shop.example/", "default/web", "--verify"):
        assert [cell.state for cell in row(run.table.cells, name).values()] == ["ok", "ok"]
    seen = [
        (shop / name).read_text().strip()
        for name in ("release-before", "release-after", "rollback-after")
    ]
    assert seen == ["", "job.batch pod", "job.batch"]
    _, judged_again = rejudge.rejudge(max(runner.runs().glob("*-rehearse")))
    assert judged_again.table.cells == run.table.cells


def test_a_changed_selector_fails_with_the_reason_of_the_api(lab: Cluster, tmp_path: Path) -> None:
    old = EXAMPLES / "weak.yaml"
    (new := tmp_path / "new.yaml").write_text(old.read_text().replace("app: web", "app: shop"))
    run = rehearse(
        tmp_path / "out", f"--filename={new}", f"--from={old}", *EVENTS, f"--name={lab.spec.name}"
    )
    demand(run, "failed")
    refusal, *findings = row(run.table.cells, "the event ends")["release"].notes
    assert 'Deployment "web" is invalid: spec.selector: field is immutable' in refusal
    assert "immutable-field" in findings[0]
    web = row(run.table.cells, "default/web")
    assert (web["release"].state, web["rollback"].state) == ("failed", "not played")
    assert "early-switch" in web["release"].rules
