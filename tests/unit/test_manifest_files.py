"""Manifests as people save them are read, and anything else is refused with its file and line."""

from __future__ import annotations

import io
import sys
from pathlib import Path

import pytest

from kubedrill import manifest_files
from kubedrill.errors import InvalidSpec

POD = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\n"


@pytest.fixture(autouse=True)
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_any_encoding_and_empty_documents(encoding: str) -> None:
    text = f"---\n# nothing\n---\n{POD}---\n".replace("\n", "\r\n")
    Path("a.yaml").write_bytes(text.encode(encoding))
    assert manifest_files.read(["a.yaml"]) == [manifest_files.Manifest("a.yaml", text)]


def test_directories_and_standard_input(monkeypatch: pytest.MonkeyPatch) -> None:
    Path("k8s/db/.git").mkdir(parents=True)
    Path("k8s/db/again").symlink_to("..")
    files = {"b.yml": POD, "db/a.json": '{\n\t"apiVersion": "v1",\n\t"kind": "Pod"}', "empty.yaml": ""}
    for name, text in {**files, "README.md": "text", "db/.git/x.yaml": "x"}.items():
        Path("k8s", name).write_text(text)
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(POD.encode())))
    assert [one.name for one in manifest_files.read(["k8s", "-"])] == ["k8s/b.yml", "k8s/db/a.json", "standard input"]


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (f"{POD}---\nreplicas: 2\n", "a.yaml, line 5: no Kubernetes object"),
        (f"{POD}spec: [\n", "a.yaml, line 5: not YAML"),
        (f"{POD}{{{{- if .Values.a }}}}\n", "helm template"),
        ("apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\n", "kubectl kustomize"),
        ("# nothing\n", "there is no Kubernetes object in a.yaml"),
        pytest.param("[" * 100_000, "nest", id="deep"),
        pytest.param(POD + "#" * (manifest_files.MAX_MIB << 20), "may have 16 MiB", id="large"),
    ],
)
def test_what_is_no_manifest(text: str, reason: str) -> None:
    Path("a.yaml").write_text(text)
    with pytest.raises(InvalidSpec) as caught:
        manifest_files.read(["a.yaml"])
    assert reason in str(caught.value)


@pytest.mark.parametrize("path", ["missing.yaml", "", "https://example.org/a.yaml"])
def test_a_path_that_cannot_be_read(path: str) -> None:
    with pytest.raises(InvalidSpec, match="cannot read the manifest"):
        manifest_files.read([path])
