"""With the real kustomize, the component changes its own fields alone, as `--with-fixes` does."""

import random
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from sound_files import APP, POD, SERVICE, SINGLE, Item, edit, make

from kubedrill.apps.checkup.fixes import component
from kubedrill.apps.rehearsal.plan.manifests import Manifests
from kubedrill.cluster.kube.network import to_yaml
from kubedrill.cluster.manifests import objects
from kubedrill.cluster.manifests.sources.files import ManifestFile
from kubedrill.system import shell
from kubedrill.system.errors import CommandFailed

pytestmark = pytest.mark.skipif(not shutil.which("kubectl"), reason="needs kubectl")
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
# The only values of the user's that a patch may replace, and the only fields that it may add.
REPLACED = {"replicas", "terminationGracePeriodSeconds", "maxUnavailable"}
ADDED = {*REPLACED, "readinessProbe", "preStop", PREFERRED, "strategy"}


def generate_pod(rng: random.Random) -> Item:
    """Return a pod with what kustomize likes to merge, move or drop."""
    http = {"name": "http", "containerPort": 8080}
    twins = [{**http, "name": "metrics"}, {**http, "name": "quic", "protocol": "UDP"}]
    server = {
        "name": "app",
        "image": "web",
        "ports": [http, *rng.sample(twins, rng.randrange(3))],
        "env": [
            {"name": rng.choice("AB"), "value": rng.choice(["no", "1", "$(A)"])} for _ in range(3)
        ],
        "lifecycle": rng.choice(
            [None, {}, {"preStop": None}, {"postStart": {"sleep": {"seconds": 1}}}]
        ),
    }
    containers = [
        server,
        *({"name": name, "image": name} for name in rng.sample("xyz", rng.randrange(3))),
    ]
    rng.shuffle(containers)
    term = {
        "weight": 1,
        "podAffinityTerm": {"topologyKey": "rack", "labelSelector": {"matchLabels": {"a": "b"}}},
    }
    optional = {
        "initContainers": None,
        "affinity": rng.choice(
            [None, {}, {"podAntiAffinity": {PREFERRED: rng.choice([None, [], [term]])}}]
        ),
        "terminationGracePeriodSeconds": rng.choice([0, 30, 600]),
    }
    return {"containers": containers, **dict(rng.sample(list(optional.items()), rng.randrange(4)))}


def generate_application(rng: random.Random) -> Iterator[Item]:
    """Names are patterns of each other, and are the same in several namespaces."""
    for namespace in (None, "a", "ab"):
        for name in ("web", "web.1", "web-1", "web-10"):
            labels = {"app": f"{namespace}-{name}"}
            identity = {"metadata.name": name, "metadata.namespace": namespace}
            allowed = rng.choice(["", "one-replica,all-at-once"])
            changes = {
                "metadata.annotations": {"kubedrill.io/allow": allowed},
                "spec.replicas": rng.choice([None, 1, 3]),
                "spec.strategy": rng.choice(
                    [None, {}, {"rollingUpdate": {"maxUnavailable": "100%"}}]
                ),
                "spec.selector.matchLabels": labels,
                "spec.template.metadata.labels": labels,
                POD: generate_pod(rng),
            }
            yield edit(SINGLE, identity | changes)
            yield edit(SERVICE, identity | {"spec.selector": labels})
    yield make("example.org/v1", "Deployment", replicas=1)


def write_fixes(directory: Path, items: list[Item]) -> Manifests:
    (directory / "a.yaml").write_text(to_yaml(items))
    manifests = Manifests(objects.read([str(directory / "a.yaml")]).objects)
    component.write(
        directory / "fixes", component.render_files(manifests.findings, manifests.inventory)
    )
    (directory / "kustomization.yaml").write_text("{resources: [a.yaml], components: [fixes]}")
    return manifests


def kustomize(directory: Path) -> list[Item]:
    return objects.objects(
        [ManifestFile("built", shell.run(["kubectl", "kustomize", str(directory)]).stdout)]
    )


def flatten(value: object, path: tuple) -> Iterator[tuple]:
    if isinstance(value, dict | list):
        for key, inner in value.items() if isinstance(value, dict) else enumerate(value):
            yield from flatten(inner, (*path, key))
    elif value is not None:
        yield path, value


def leaves(items: list[Item]) -> set[tuple]:
    """Return each value with its path, which has the index in each list."""
    found = set()
    for item in items:
        metadata = item["metadata"]
        found.update(
            flatten(item, (item["apiVersion"], metadata.get("namespace"), metadata["name"]))
        )
    return found


@pytest.mark.thorough
@pytest.mark.parametrize("seed", range(5))
def test_generated_pods(tmp_path: Path, seed: int) -> None:
    items = list(generate_application(random.Random(seed)))
    manifests = write_fixes(tmp_path, items)
    built = leaves(kustomize(tmp_path))
    assert built == leaves(manifests.with_fixes_applied().objects)
    assert {path[-1] for path, _ in leaves(items) - built} <= REPLACED
    added = [path for path, _ in built - leaves(items) if path[0] != "policy/v1"]
    assert added
    assert [path for path in added if ADDED.isdisjoint(path)] == []
    assert not manifests.with_fixes_applied().has_fixes


@pytest.mark.parametrize(
    "later",
    [
        {f"{APP}.name": "other"},
        {f"{APP}.lifecycle": {"postStart": {}}},
        {f"{POD}.terminationGracePeriodSeconds": 90},
    ],
)
def test_an_old_component_overwrites_no_later_edit(tmp_path: Path, later: Item) -> None:
    web = edit(SINGLE, {f"{APP}.lifecycle": None})
    write_fixes(tmp_path, [web, SERVICE])
    (tmp_path / "a.yaml").write_text(yaml.safe_dump(edit(web, later)))
    with pytest.raises(CommandFailed, match="test"):
        kustomize(tmp_path)
