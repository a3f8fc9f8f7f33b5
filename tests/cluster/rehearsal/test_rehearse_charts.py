"""The real Helm 3 and 4 install, upgrade and roll back the user's own chart."""

from pathlib import Path

import helms
import pytest
from helms import CRD, KEPT, RANDOM, WEB, WEB_WITH_LOGIN, job, write_chart
from rehearsing import list_traces, rehearse
from verdicts import demand

from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.results.run import Run

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
SPEC = {"controlPlanes": 1, "workers": 2}
OTHER_NODES = "      nodeSelector: {kubernetes.io/arch: s390x}\n"
# All that production has, and this cluster lacks.
DEMANDING = {
    "web": WEB_WITH_LOGIN + "          resources: {requests: {cpu: 64}}\n" + OTHER_NODES,
    "login": KEPT,
    "namespace": "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}",
    "class": (
        "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: gp3}, provisioner: "
        "ebs.csi.aws.com}"
    ),
    "monitor": (
        "{apiVersion: monitoring.coreos.com/v1, kind: ServiceMonitor, metadata: {name: "
        "web}, spec: {}}"
    ),
    "policy": (
        "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: a}, spec: "
        "{podSelector: {}}}"
    ),
    "job": job("seed-{{ .Release.Revision }}"),
    "hook": "{{ if .Release.IsUpgrade }}\n" + job("migrate", "pre-upgrade") + "{{ end }}",
}
# The chart's objects are as it wrote them, and Helm knows the release.
VERIFY = """\
set -e
[ "$(kubectl get --namespace shop deployment/web -o jsonpath='{..requests.cpu} {..nodeSelector.*}')" = '64 s390x' ]
[ "$(kubectl get storageclass/gp3 -o jsonpath='{.provisioner}')" = rancher.io/local-path ]
helm list --namespace shop --output json | grep -o '"revision":"[0-9]"\\|"chart":"[^"]*"' | xargs >>seen
"""  # noqa: E501

# Objects of the user's beside the application. The second is a pod of the Deployment web-api.
OTHERS = """\
---
{apiVersion: v1, kind: Pod, metadata: {name: other}, spec: {containers: [{name: a, image: a}]}}
---
apiVersion: v1
kind: Pod
metadata:
  name: web-api-1
  labels: {app: web, pod-template-hash: abc}
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: web-api-abc, uid: a}]
spec: {containers: [{name: a, image: a}]}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: others}, provisioner: a.b/c}
"""
LIST_ADAPTED = """\
set -e
helm status shop
about='jsonpath={.metadata.name} {.metadata.annotations.kubedrill\\.io/adapted} '
kubectl create --dry-run=server --filename others.yaml --output "$about" >others
marked='jsonpath={.items[?(@.metadata.annotations.kubedrill\\.io/adapted)].metadata.name}'
kubectl get pods --output "$marked" >adapted
"""


def release(
    lab: Cluster, directory: Path, old: dict[str, str], new: dict[str, str], *flags: str
) -> Run:
    write_chart(directory / "old", old)
    write_chart(directory / "new", new, "version: 2.0.0")
    before = list_traces(lab)
    arguments = ("--chart=new", "--from=old", "--event=release", f"--name={lab.spec.name}", *flags)
    run = rehearse(directory / "out", *arguments, cwd=directory)
    assert list_traces(lab) == before
    return run


@pytest.mark.parametrize("version", helms.VERSIONS)
def test_helm_releases_the_chart_itself(
    lab: Cluster, tmp_path: Path, version: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    helms.use(version, monkeypatch)
    new = {**DEMANDING, "web": DEMANDING["web"].replace("periodSeconds: 1", "periodSeconds: 2")}
    run = release(
        lab, tmp_path, DEMANDING, new, "--event=rollback", "--namespace=shop", f"--verify={VERIFY}"
    )
    demand(run, "passed")
    seen = list(dict.fromkeys((tmp_path / "seen").read_text().splitlines()))
    assert seen == [
        "revision:1 chart:shop-1.0.0",
        "revision:2 chart:shop-2.0.0",
        "revision:3 chart:shop-1.0.0",
    ]
    assert any(note.startswith(f"Helm {version} makes the release shop, by ") for note in run.notes)


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        pytest.param(
            {"crd": CRD},
            {"crds/crd.yaml": CRD, "job": job("seed")},
            "the CustomResourceDefinition meters.a.example is gone",
            id="a CRD moves to crds",
        ),
        pytest.param(
            {"web": WEB_WITH_LOGIN, "login": RANDOM},
            {"web": WEB_WITH_LOGIN, "login": RANDOM},
            "password of the Secret default/login changed, while the pod web-",
            id="a new password",
        ),
        pytest.param(
            {},
            {
                "login": KEPT,
                "job": job("migrate", "pre-upgrade", "envFrom: [{secretRef: {name: login}}]"),
            },
            "the hook Job default/migrate cannot start without the Secret login",
            id="a hook needs what comes later",
        ),
    ],
)
def test_a_harmful_release_fails(
    lab: Cluster, tmp_path: Path, old: dict[str, str], new: dict[str, str], words: str
) -> None:
    run = release(lab, tmp_path, old, new)
    demand(run, "failed")
    assert words in sentences.headline(run)


def test_only_the_applications_pods_are_adapted(
    lab: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    helms.use(helms.VERSIONS[-1], monkeypatch)
    monkeypatch.setenv("HELM_KUBECONTEXT", "production")
    monkeypatch.setenv("HELM_NAMESPACE", "live")
    templates = {
        "web": WEB + "          resources: {requests: {cpu: 64}}\n",
        "job": job("seed"),
        "hook": job("x", "pre-install").replace("name: 'x'", "generateName: migrate-"),
    }
    write_chart(tmp_path / "shop", templates)
    (tmp_path / "others.yaml").write_text(OTHERS)
    flags = ("--chart=shop", "--event=rollout", "--within=all 60s", f"--verify={LIST_ADAPTED}")
    demand(rehearse(tmp_path / "out", *flags, f"--name={lab.spec.name}", cwd=tmp_path), "passed")
    assert (tmp_path / "others").read_text().split() == ["other", "web-api-1", "others"]
    adapted = {name.partition("-")[0] for name in (tmp_path / "adapted").read_text().split()}
    assert adapted == {"web", "seed", "migrate"}


def test_a_claim_can_grow(lab: Cluster, tmp_path: Path) -> None:
    claim = (
        "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: "
        "[ReadWriteOnce],"
    )
    claim += " resources: {requests: {storage: %s}}}}"
    web = WEB + "          volumeMounts: [{name: data, mountPath: /data}]\n"
    web += "      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]\n"
    demand(
        release(
            lab,
            tmp_path,
            {"web": web, "claim": claim % "1Gi"},
            {"web": web, "claim": claim % "2Gi"},
        ),
        "passed",
    )


def test_pods_miss_a_hook_that_helm_deletes(lab: Cluster, tmp_path: Path) -> None:
    hook = (
        "annotations: {helm.sh/hook: pre-install, helm.sh/hook-delete-policy: "
        "hook-succeeded}, name: login"
    )
    write_chart(
        tmp_path / "shop", {"web": WEB_WITH_LOGIN, "login": KEPT.replace("name: login", hook)}
    )
    run = rehearse(
        tmp_path / "out", "--chart=shop", "--event=rollout", f"--name={lab.spec.name}", cwd=tmp_path
    )
    demand(run, "failed")
    assert "without the Secret login, although your files have it" in run.reason


@pytest.mark.parametrize("version", helms.VERSIONS)
def test_the_fixes_go_through_helm(
    lab: Cluster, tmp_path: Path, version: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    helms.use(version, monkeypatch)
    service, _, deployment = WEB.split("---\n")
    write_chart(tmp_path / "shop", {"web": f"{service}---\n{deployment}"})
    verify = "helm get manifest shop | grep -c 'kind: PodDisruptionBudget' >>seen; true"
    flags = (
        "--chart=shop",
        "--event=rollout",
        "--with-fixes",
        f"--verify={verify}",
        f"--name={lab.spec.name}",
    )
    assert rehearse(tmp_path / "out", *flags, cwd=tmp_path).table.with_fixes
    assert (tmp_path / "seen").read_text().split() == ["0", "0", "1", "1"]


def test_a_pod_that_repeats_keys_is_adapted(
    lab: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    helms.use(helms.VERSIONS[0], monkeypatch)  # Helm 4 refuses such a chart
    web = WEB.replace("{containerPort: 8080}", "{containerPort: 8080}, {containerPort: 8080}")
    web += "          env: [{name: A}, {name: A}]\n          resources: {requests: {cpu: 64}}\n"
    write_chart(tmp_path / "shop", {"web": web})
    flags = ("--chart=shop", "--event=rollout", "--within=all 60s", f"--name={lab.spec.name}")
    demand(rehearse(tmp_path / "out", *flags, cwd=tmp_path), "passed")
