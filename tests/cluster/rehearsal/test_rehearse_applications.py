"""Twelve applications in four languages get their right verdicts,
and each broken one its true cause.

With --update-golden, the evidence of each run is recorded for the unit tests.
"""

import base64
import json
import shutil
from pathlib import Path

import minimal_images
import pytest
import shop
from known_applications import FOLDER, FORMS, Form
from rehearsing import rehearse
from scripted_cluster import webhook
from verdicts import demand
from workload import kubectl

from kubedrill.apps.rehearsal.plan.cluster_needs import SHORT_TIMINGS
from kubedrill.cli.commands import operations
from kubedrill.cluster.host import cache
from kubedrill.cluster.host.go import go_toolchain
from kubedrill.cluster.images import digest
from kubedrill.cluster.images.nodes import rootfs
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.run import runner
from kubedrill.system import paths, shell
from kubedrill.system.terminal.console import Console

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
SPEC = {"controlPlanes": 1, "workers": 3, "extraArgs": SHORT_TIMINGS}
PACKAGES = ("nodejs", "python3-redis", "ruby-redis", "ruby-webrick", "redis-server")
WEBHOOK = FOLDER.with_name("webhook")
NOT_IN_SHOP = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["shop"]}
ON_EVERYTHING = {"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"]}
PROGRAMS = ("Dockerfile", "server.go", "*/*.js", "*/*.py", "*/*.rb")


def build_images() -> Path:
    """Return an archive with all images. Build them if the cache lacks it."""
    texts = [file.read_text() for pattern in PROGRAMS for file in sorted(FOLDER.glob(pattern))]

    def build(target: Path) -> None:
        context = shutil.copytree(FOLDER, target.parent / "context")
        go, environment = go_toolchain.go_command()
        shell.run([*go, "build", "server.go"], cwd=context, env={**environment, "CGO_ENABLED": "0"})
        key = digest.content_address(rootfs.DEBIAN_SUITE, *PACKAGES)
        base = paths.cache() / "rootfs" / f"languages-{key}.tar"
        files = cache.ensure(base, lambda file: minimal_images.bootstrap(file, PACKAGES))
        shop.build_stages(files, context, target)

    key = digest.content_address(rootfs.DEBIAN_SUITE, *PACKAGES, *texts)
    return cache.ensure(paths.cache() / "rootfs" / f"applications-{key}.tar", build)


@pytest.fixture(scope="module")
def loaded(lab: Cluster) -> Cluster:
    operations.load(Console(), lab.spec.name, str(build_images()), registry=False)
    return lab


@pytest.mark.parametrize("form", FORMS, ids=str)
def test_an_application(
    loaded: Cluster, form: Form, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    config = form.write(tmp_path)
    run = rehearse(tmp_path / "out", f"--name={loaded.spec.name}", cwd=config.parent)
    if request.config.getoption("update_golden"):
        form.record(max(runner.runs().glob("*-rehearse")))
    demand(run, form.verdict)
    form.check_cause(run)
    published = [file for file in (tmp_path / "out").rglob("*") if file.is_file()]
    assert not [file for file in published if b"opensesame" in file.read_bytes()]


def write_webhook(directory: Path, **fields: object) -> list[str]:
    """Write an application that registers its webhook at run time.

    Return the flags that name it.
    """
    key, certificate = directory / "tls.key", directory / "tls.crt"
    names = ["-subj", "/CN=guard", "-addext", "subjectAltName=DNS:guard.shop.svc"]
    shell.run(
        ["openssl", "req", "-x509", "-nodes", *names, "-keyout", str(key), "-out", str(certificate)]
    )
    configuration = webhook("guard", **fields)
    configuration["webhooks"][0]["clientConfig"]["caBundle"] = base64.b64encode(
        certificate.read_bytes()
    ).decode()
    files = {file.name: file.read_text() for file in (key, certificate, WEBHOOK / "guard.py")}
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "guard", "namespace": "shop"},
    }
    secret["stringData"] = {**files, "configuration.json": json.dumps(configuration)}
    (directory / "secret.json").write_text(json.dumps(secret))
    return [f"--filename={directory / 'secret.json'}", f"--filename={WEBHOOK / 'app.yaml'}"]


@pytest.mark.parametrize(
    ("fields", "problems"),
    [
        pytest.param({}, ["deadlock"], id="on all pods"),
        pytest.param({"namespaceSelector": {"matchExpressions": [NOT_IN_SHOP]}}, [], id="exempted"),
        pytest.param({"rules": [ON_EVERYTHING]}, ["deadlock"], id="on everything"),
    ],
)
def test_a_webhook(
    loaded: Cluster, tmp_path: Path, fields: dict[str, object], problems: list[str]
) -> None:
    flags = [*write_webhook(tmp_path, **fields), f"--name={loaded.spec.name}", "--timeout=45s"]
    run = rehearse(tmp_path / "out", *flags, "--event=webhook-failure")
    demand(run, "failed" if problems else "passed")
    assert [cell.problem for cell in run.table.cells if cell.problem] == problems
    left = kubectl(
        loaded, "get", "validatingwebhookconfigurations,namespaces", "--output=name"
    ).stdout
    assert ("guard" in left, "shop" in left) == (False, False)


def test_two_images_with_a_common_base_come_from_docker(tmp_path: Path) -> None:
    lines = shell.run(["docker", "load", f"--input={build_images()}"]).stdout.splitlines()
    try:
        config = Form("mailer", is_broken=False).write(tmp_path)
        demand(rehearse(tmp_path / "out", "--workers=2", cwd=config.parent), "passed")
    finally:
        shell.run(["docker", "image", "rm", *(line.split()[-1] for line in lines)])
