"""The work of `checkup --from` grows as the files do. Calls are counted, since times vary."""

import contextlib
import cProfile
import json
import pstats
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from scripted_cluster import application
from sound_files import edit

import kubedrill
from kubedrill.cli.main import program

Item = dict[str, Any]
# Returns the old and the new objects of the application of this name.
Release = Callable[[str], tuple[list[Item], list[Item]]]
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
ENV = "spec.template.spec.containers.0.env"
FEW = 8


def of_kind(kind: str, name: str, version: str = "v1", **fields: object) -> Item:
    metadata = {"name": name, "namespace": "shop"}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def with_password(workload: Item, secret: str) -> Item:
    source = {"secretKeyRef": {"name": secret, "key": "password"}}
    return edit(workload, {ENV: [{"name": "PASSWORD", "valueFrom": source}]})


def job(name: str) -> Item:
    web, _ = application(f"{name}-job", 1)
    template = edit(with_password(web, name)["spec"]["template"], {"spec.restartPolicy": "Never"})
    return of_kind("Job", name, "batch/v1", spec={"template": template})


def route(name: str, service: str) -> Item:
    backend = {"service": {"name": service, "port": {"number": 80}}}
    rule = {"http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}}
    return of_kind("Ingress", name, "networking.k8s.io/v1", spec={"rules": [rule]})


def renamed(name: str) -> tuple[list[Item], list[Item]]:
    old = [*application(name, 2), route(name, name)]
    return old, [*application(f"{name}-new", 2), route(name, f"{name}-new")]


def other_selector(name: str) -> tuple[list[Item], list[Item]]:
    web, service = application(name, 2)
    return [web, service], [web, edit(service, {"spec.selector": {"role": name}})]


def one_service_for_all(name: str) -> tuple[list[Item], list[Item]]:
    web, service = application(name, 2)
    labels = {**web["spec"]["template"]["metadata"]["labels"], "tier": "web"}
    items = [edit(web, {"spec.template.metadata.labels": labels})]
    if name.endswith("-0"):
        items.append(edit(service, {"spec.selector": {"tier": "web"}}))
    return items, items


def other_claim(name: str) -> tuple[list[Item], list[Item]]:
    old, new = (of_kind("PersistentVolumeClaim", claim, spec=CLAIM) for claim in (name, f"{name}b"))
    return [*application(name, 2), old], [*application(name, 2), new]


def selectors_with_expressions(name: str) -> tuple[list[Item], list[Item]]:
    selector = {"matchExpressions": [{"key": "app", "operator": "In", "values": [name, "other"]}]}
    budget = {"selector": selector, "maxUnavailable": 1}
    policy = {"podSelector": selector, "ingress": [{"ports": [{"port": 1}]}]}
    items = [
        *application(name, 2),
        of_kind("PodDisruptionBudget", name, "policy/v1", spec=budget),
        of_kind("NetworkPolicy", name, "networking.k8s.io/v1", spec=policy),
        of_kind("Backup", name, "example.test/v1", spec={}),
    ]
    return items, items


def other_password(name: str) -> tuple[list[Item], list[Item]]:
    database, service = application(name, 1, "StatefulSet")
    claims = [{"metadata": {"name": "data"}, "spec": CLAIM}]
    database = edit(database, {"spec.volumeClaimTemplates": claims})
    old, new = (
        [
            with_password(database, key),
            service,
            of_kind("Secret", key, stringData={"password": key}),
        ]
        for key in (name, f"{name}-new")
    )
    return old, new


def lost_secret(name: str) -> tuple[list[Item], list[Item]]:
    web, service = application(name, 2)
    items = [with_password(web, name), service, job(f"{name}-other")]
    return [*items, of_kind("Secret", name, stringData={"password": "a"})], items


def missing_key_of_a_hook(name: str) -> tuple[list[Item], list[Item]]:
    hook = edit(job(name), {"metadata.annotations": {"helm.sh/hook": "pre-install,pre-upgrade"}})
    items = [
        *application(name, 2),
        hook,
        of_kind("Secret", name, stringData={"user": "a"}),
        of_kind("ExternalSecret", f"{name}-other", "example.test/v1", spec={}),
    ]
    return items, items


def own_webhook(name: str) -> tuple[list[Item], list[Item]]:
    webhook = {
        "name": f"{name}.example.test",
        "clientConfig": {"service": {"name": name, "namespace": "shop"}},
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
    }
    version = "admissionregistration.k8s.io/v1"
    configuration = of_kind("ValidatingWebhookConfiguration", name, version, webhooks=[webhook])
    items = [*application(name, 2), configuration]
    return items, items


def count_calls(release: Release, count: int, directory: Path) -> Counter[str]:
    """Return how often each function of kubedrill is called for so many applications."""
    files = [directory / "old.yaml", directory / "new.yaml"]
    releases = [release(f"app{count}-{number}") for number in range(count)]
    for file, versions in zip(files, zip(*releases, strict=True), strict=True):
        file.write_text("\n---\n".join(json.dumps(item) for items in versions for item in items))
    line = ["kubedrill", "checkup", "--from", str(files[0]), "--filename", str(files[1])]
    with cProfile.Profile() as profile, contextlib.suppress(SystemExit):
        program().run(line)
    calls: Counter[str] = Counter()
    for (path, _, function), (_, number, *_) in pstats.Stats(profile).stats.items():
        if path.startswith(kubedrill.__path__[0]):
            calls[f"{Path(path).name}: {function}"] += number
    return calls


@pytest.mark.thorough
@pytest.mark.parametrize(
    "release",
    [
        renamed,
        other_selector,
        one_service_for_all,
        other_claim,
        selectors_with_expressions,
        other_password,
        lost_secret,
        missing_key_of_a_hook,
        own_webhook,
    ],
)
def test_no_function_is_called_for_each_pair_of_objects(
    release: Release, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    few = count_calls(release, FEW, tmp_path)
    many = count_calls(release, 3 * FEW, tmp_path)
    assert "compared " in capsys.readouterr().out
    assert {name: calls for name, calls in many.items() if calls > 3.5 * few[name] + FEW} == {}
