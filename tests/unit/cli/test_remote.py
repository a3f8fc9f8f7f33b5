"""`measure` and `build --probe-image`: which cluster, which image, which status."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from kubedrill.cli.commands import remote
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.terminal.console import Console

FLAGS = {
    "name": "",
    "context": "",
    "kubeconfig": "",
    "seconds": "10m",
    "image": "",
    "pull_secret": "",
}


@pytest.fixture
def ran(monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """What was measured, and by which parts."""
    seen: list[Any] = []

    def run(
        drill: Any, cluster: Any, _: Console, parts: Any = None, **_more: Any
    ) -> tuple[Any, Path]:
        seen.append((cluster, parts))
        return SimpleNamespace(verdict="inconclusive"), Path()

    monkeypatch.setattr(remote.runner, "run", run)
    monkeypatch.setattr(
        remote.Login, "of", lambda context, file: f"{context} in {file or 'the usual files'}"
    )
    monkeypatch.setattr(remote.foreign, "attach", lambda *message: message)
    return seen


@pytest.mark.parametrize(
    ("flags", "cluster"),
    [
        ({}, ("kubedrill-lab in the usual files", "kubedrill.local/hello:1", "")),
        ({"name": "other"}, ("kubedrill-other in the usual files", "kubedrill.local/hello:1", "")),
        ({"context": "shop"}, ("shop in the usual files", "kubedrill.local/hello:1", "")),
        ({"kubeconfig": "f", "image": "r/x", "pull_secret": "s"}, (" in f", "r/x", "s")),
    ],
)
def test_which_cluster_is_measured(ran: list[Any], flags: dict[str, str], cluster: object) -> None:
    assert remote.measure(Console(), **{**FLAGS, **flags}) == 3
    assert ran == [(cluster, remote.remote_lab.PARTS)]


@pytest.mark.parametrize("wrong", [{"name": "lab", "context": "shop"}, {"seconds": "soon"}])
def test_mistakes_are_reported_before_anything_begins(
    ran: list[Any], wrong: dict[str, str]
) -> None:
    with pytest.raises(InvalidSpec):
        remote.measure(Console(), **{**FLAGS, **wrong})
    assert ran == []


@pytest.mark.parametrize("target", ["registry.example/tools/hello:2", "hello.tar"])
def test_the_image_goes_to_a_registry_or_a_file(
    target: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    built = tmp_path / "built"
    built.write_text("an archive")
    pushed: list[tuple[object, ...]] = []
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    place = SimpleNamespace(docker=None, missing=frozenset())
    monkeypatch.setattr(remote, "cluster", SimpleNamespace(local_platform=lambda _: place))
    bundle = SimpleNamespace(
        archive=lambda name, _: built if name == "kubedrill.local/hello:1" else None
    )
    monkeypatch.setattr(remote.build, "upgrade_bundle", lambda *_: (None, bundle))
    monkeypatch.setattr(
        remote.push, "push", lambda file, *message: pushed.append((file.read_text(), *message[:3]))
    )
    remote.export_probe_image(Console(), target, overwrite=True)
    if target.endswith(".tar"):
        assert (tmp_path / target).read_text() == "an archive"
        assert pushed == []
    else:
        assert pushed == [("an archive", "https://registry.example", "tools/hello", "2")]
