"""No flag of `up` is accepted and ignored."""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from fake_provider import FakeProvider
from invoke.context import Context

from kubedrill.cli import tasks
from kubedrill.cli.commands import up as up_command
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.operate import cluster
from kubedrill.system.errors import InvalidSpec

Request = Callable[..., dict[str, Any]]


class Requested(Exception):
    """Ends `up` before it creates anything."""


@pytest.fixture
def request_of(monkeypatch: pytest.MonkeyPatch) -> Request:
    """Return a function that gives the spec and the options with which `up` would begin."""

    def stop(_place: object, spec: ClusterSpec, _console: object, **options: Any) -> None:
        raise Requested(options | {"spec": spec})

    place = cluster.Platform(None, FakeProvider(), frozenset())
    monkeypatch.setattr(cluster, "local_platform", lambda _: place)
    monkeypatch.setattr(up_command, "bring_up", stop)

    def request(**flags: Any) -> dict[str, Any]:
        with pytest.raises(Requested) as stopped:
            tasks.up(Context(), **flags)
        return stopped.value.args[0]

    return request


def test_without_flags_nothing_is_set(request_of: Request) -> None:
    """A flag with another default would override the user's file, and an existing cluster."""
    assert request_of()["spec"].model_fields_set == set()


@pytest.mark.parametrize(
    ("flag", "typed", "value"),
    [
        ("name", "shop", "shop"),
        ("control_planes", "3", 3),
        ("workers", "0", 0),
        ("hollow", "5", 5),
        ("zones", "2", 2),
        ("etcd", "external", "external"),
        ("ip_family", "dual", "dual"),
        ("load_balancer", True, True),
    ],
)
def test_a_flag_sets_the_key_of_its_name(
    flag: str, typed: Any, value: Any, request_of: Request
) -> None:
    spec = request_of(**{flag: typed})["spec"]
    assert spec.model_fields_set == {flag}
    assert getattr(spec, flag) == value


@pytest.mark.parametrize(
    ("flag", "value"),
    [("source", "modules"), ("keep", True), ("bare", True), ("delete_data", True)],
)
def test_an_option_reaches_the_bring_up(flag: str, value: Any, request_of: Request) -> None:
    assert request_of(**{flag: value}) == request_of() | {flag: value}


def test_context_and_image_describe_the_host_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    requests = []
    monkeypatch.setattr(
        up_command, "up", lambda _, config, flags, **options: requests.append(flags)
    )
    tasks.up(Context(), context="prod")
    tasks.up(Context(), image="nodes:1")
    assert requests == [
        {"host_cluster": {"context": "prod"}},
        {"host_cluster": {"image": "nodes:1"}},
    ]


def test_only_given_flags_override_the_file(request_of: Request, tmp_path: Path) -> None:
    file = tmp_path / "shop.yaml"
    file.write_text("{workers: 4, zones: 2, loadBalancer: true}")
    spec = request_of(config=str(file), zones="0")["spec"]
    assert (spec.workers, spec.zones, spec.load_balancer) == (4, 0, True)


@pytest.mark.parametrize("flag", ["control_planes", "workers", "hollow", "zones"])
def test_a_count_must_be_a_number(flag: str) -> None:
    problem = f"--{flag.replace('_', '-')}: 'many' is not a number"
    with pytest.raises(InvalidSpec, match=re.escape(problem)):
        up_command.convert_flags({flag: "many"})


def test_apply_runs_no_hook_for_deletion(
    request_of: Request, tmp_path: Path, capsys: pytest.CaptureFixture
) -> None:
    for hook in ("pre-install", "pre-delete"):
        metadata = f"{{name: {hook}, annotations: {{helm.sh/hook: {hook}}}}}"
        (tmp_path / f"{hook}.yaml").write_text(
            f"apiVersion: batch/v1\nkind: Job\nmetadata: {metadata}"
        )
    (manifest,) = request_of(apply=[str(tmp_path)])["manifests"]
    assert "pre-install" in manifest.text
    assert "Job pre-delete" in capsys.readouterr().out


def test_a_file_of_kubeadm_folds_what_holds_for_every_copy(
    request_of: Request, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "kubeadm.yaml"
    file.write_text(
        "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\ndns: {imageTag: v1}\n"
        "apiServer: {extraArgs: [{name: oidc-client-id, value: shop}]}\n"
    )
    request_of(config=str(file))
    brief = capsys.readouterr().out
    assert ("oidc-client-id" in brief, "imageTag" in brief) == (True, False)
    assert "left out 1 setting that kubedrill chooses" in brief
    request_of(config=str(file), verbose=True)
    assert "imageTag" in capsys.readouterr().out
