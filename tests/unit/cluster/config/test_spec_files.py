"""A file that says which cluster, and flags over it."""

import io
import sys
from pathlib import Path

import pytest

from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.loading.spec_loader import load
from kubedrill.system import shell
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.paths import repository


def test_a_file_with_flags_over_it(tmp_path: Path) -> None:
    config = tmp_path / "cluster.yaml"
    config.write_text("name: school\nworkers: 3\npodSubnet: 10.1.0.0/16\n")
    found = load(
        config, {"workers": 1, "name": None, "pod_subnet": "10.2.0.0/16", "controlPlanes": 3}
    )
    assert (found.name, found.workers, found.pod_subnet, found.control_planes) == (
        "school",
        1,
        "10.2.0.0/16",
        3,
    )


@pytest.mark.parametrize("written", ["controlPlanes", "control_planes"])
@pytest.mark.parametrize("flag", ["controlPlanes", "control_planes"])
def test_a_flag_wins_however_the_key_is_written(written: str, flag: str, tmp_path: Path) -> None:
    config = tmp_path / "cluster.yaml"
    config.write_text(f"{written}: 3\n")
    assert load(config, {}).control_planes == 3
    assert load(config, {flag: 5}).control_planes == 5


def test_defaults_without_a_file() -> None:
    assert load(None, {}) == ClusterSpec()
    assert load(None, {"workers": None}) == ClusterSpec()


def test_the_error_names_the_file_or_the_flags(tmp_path: Path) -> None:
    config = tmp_path / "cluster.yaml"
    config.write_text("workers: -1\n")
    with pytest.raises(InvalidSpec, match=str(config)):
        load(config, {})
    with pytest.raises(InvalidSpec, match=r"\(the flags\)"):
        load(None, {"workers": -1})
    with pytest.raises(InvalidSpec, match=rf"\({config}\)"):
        load(config, {"workers": None})
    with pytest.raises(InvalidSpec, match=rf"\({config} and the flags\)"):
        load(config, {"provider": "nosuch"})


@pytest.mark.parametrize(
    ("content", "words"),
    [
        ("- a\n- b\n", ["does not contain keys and values", "list"]),
        ("just words\n", ["does not contain keys and values", "str"]),
        ("workers: 1\nname: a\nworkers: 300\n", ["is not YAML", "the key 'workers' appears twice"]),
        (
            "nodes:\n  worker:\n    taints: []\n    taints: []\n",
            ["is not YAML", "'taints' appears twice", "line 3"],
        ),
        ("1: a\n", ["line 1: unknown key '1'"]),
        ("name: a\n---\nname: b\n", ["is not YAML", "line 3: a second configuration begins here"]),
        ("~: a\n", ["does not contain keys and values"]),
        (
            "name: lab\nworkers:3\n",
            ["is not YAML", "line 2: write a colon and a space: 'workers: 3'"],
        ),
        ("workers：3\n", ["does not contain", "line 1: write a colon and a space: 'workers: 3'"]),
        (
            "name: lab\n  workers: 3\n",
            ["is not YAML", "line 2: mapping values are not allowed in this context: workers: 3"],
        ),
        ("nodes:\n\tworker: {}\n", ["is not YAML", "line 2: indent with spaces, not with a tab"]),
        ("name: lab\nworkers: !!int x\n", ["is not YAML"]),
        ("[" * 1000, ["nested more than 100 levels deep"]),
        (
            "name: a\n# \0\n",
            ["is not YAML", "line 2: not YAML: the character U+0000 is not allowed"],
        ),
        ("workers: [\n", ["is not YAML", "line 2"]),
        ("workers:\n\t- 1\n", ["is not YAML", "line 2"]),
        ("!!python/object/apply:os.getcwd []\n", ["is not YAML", "python/object"]),
    ],
)
def test_a_file_without_keys_and_values(content: str, words: list[str], tmp_path: Path) -> None:
    config = tmp_path / "cluster.yaml"
    config.write_text(content)
    with pytest.raises(InvalidSpec) as caught:
        load(config, {})
    for word in [str(config), *words]:
        assert word in str(caught.value)


@pytest.mark.parametrize("content", ["", "# workers: 3\n", "---\n", "---\n{}\n---\n"])
def test_a_file_without_any_key_leaves_all_as_it_is(content: str, tmp_path: Path) -> None:
    config = tmp_path / "cluster.yaml"
    config.write_text(content)
    assert load(config, {}) == load(None, {})


def test_a_mapping_may_be_merged_and_something_of_it_replaced(tmp_path: Path) -> None:
    config = tmp_path / "cluster.yaml"
    config.write_text(
        "nodes:\n  worker-1: &one {labels: {a: b}}\n  worker-2: {<<: *one, labels: {c: d}}\n"
    )
    assert load(config, {}).settings("worker-2").labels == {"c": "d"}


def test_a_file_that_is_no_text(tmp_path: Path) -> None:
    config = tmp_path / "cluster.yaml"
    config.write_bytes("workers: 1\nname: 节点\n".encode("gbk"))
    with pytest.raises(InvalidSpec, match="line 2: this is not text in UTF-8") as caught:
        load(config, {})
    assert caught.value.todo == ("save the file as UTF-8 in your editor",)


@pytest.mark.parametrize(
    "encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"]
)
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_any_unicode_encoding_and_line_end(encoding: str, end: str, tmp_path: Path) -> None:
    config = tmp_path / "cluster.yaml"
    config.write_bytes(end.join(["name: school", "# 两个", "workers: 4", ""]).encode(encoding))
    found = load(config, {})
    assert (found.name, found.workers) == ("school", 4)


def test_values_stay_as_they_are_written(tmp_path: Path) -> None:
    """YAML has numbers, dates and truth values where Kubernetes has texts."""
    config = tmp_path / "cluster.yaml"
    config.write_text(
        "nodes: {worker: {labels: {a: 1.10, b: 0755, c: on, d: 2024-01-01, 5: 1e3}}}\n"
        "extraArgs: {apiserver: {--v: 010, x: [1.0, no]}}\n"
    )
    found = load(config, {})
    assert found.settings("worker-1").labels == {
        "a": "1.10",
        "b": "0755",
        "c": "on",
        "d": "2024-01-01",
        "5": "1e3",
    }
    assert found.extra_args == {"apiserver": {"v": "010", "x": ["1.0", "no"]}}


def test_a_version_without_quotes(tmp_path: Path) -> None:
    config = tmp_path / "cluster.yaml"
    config.write_text("kubernetes: 1.36\n")
    assert load(config, {}).kubernetes == "1.36"
    config.write_text("kubernetes: 1.20\n")
    with pytest.raises(InvalidSpec, match=r"line 1: kubernetes: Kubernetes 1\.20 is too old"):
        load(config, {})


def test_spaces_that_are_none(tmp_path: Path) -> None:
    """Text from web pages has no-break spaces, and that from Chinese keyboards wide ones."""
    config = tmp_path / "cluster.yaml"
    config.write_text(
        "workers:\u00a03\nname\u00a0: a\u00a0# b\n"
        "nodes:\n\u00a0 worker:\n\u00a0 \u00a0 labels:\u3000{a:\tb}\t\r\n"
        "    mounts: {hostPath: '/a:\u00a0b', nodePath: /a\u00a0b}\n"
    )
    found = load(config, {})
    assert (found.workers, found.name, found.settings("worker-1").labels) == (3, "a", {"a": "b"})
    assert [(one.host_path, one.node_path) for one in found.settings("worker-1").mounts] == [
        ("/a:\u00a0b", "/a\u00a0b")
    ]


def test_errors_name_the_line(tmp_path: Path) -> None:
    config = tmp_path / "cluster.yaml"
    config.write_text(
        "name: A\ncontrol-planes: 2\nworkers: 500\nextraArgs:\n  kubelet: {}\n  api: {}\n"
        "nodes:\n  worker:\n    taints:\n    - a:NoExecute\n    - b\n  master: {}\n"
    )
    with pytest.raises(InvalidSpec) as caught:
        load(config, {"workers": -1})
    found = [reason.partition(": ")[::2] for reason in caught.value.evidence]
    assert [where for where, _ in found] == ["line 1", "line 2", "workers", "line 6", "line 11"]
    assert [what.partition(":")[0] for _, what in found] == [
        "name",
        "controlPlanes",
        "-1 workers",
        "extraArgs",
        "nodes.worker.taints.1",
    ]
    config.write_text("nodes:\n  worker: {}\n  master: {}\n")
    with pytest.raises(InvalidSpec, match="line 3: nodes: 'master' is neither"):
        load(config, {})


def test_a_file_copied_from_a_page_in_markdown(tmp_path: Path) -> None:
    config = tmp_path / "cluster.yaml"
    config.write_text("```yaml\nworkers: ３\nproxyMode: ｎftables\n```\n")
    assert (load(config, {}).workers, load(config, {}).proxy_mode) == (3, "nftables")


def test_files_are_read_alike_in_any_locale(tmp_path: Path) -> None:
    """Python would decode them by the locale, which here has ASCII alone."""
    config = tmp_path / "cluster.yaml"
    config.write_text("workers: 5  # 五个\n", encoding="utf-8")
    program = (
        "import locale, pathlib, sys; from kubedrill.learn.course import syllabus\n"
        "from kubedrill.cluster.loading import spec_loader\n"
        "print(locale.getencoding(), spec_loader.load(pathlib.Path(sys.argv[1]), {}).workers, "
        "len(syllabus.load_lessons()) > 1)"
    )
    env = {
        "LC_ALL": "C",
        "PYTHONCOERCECLOCALE": "0",
        "PYTHONUTF8": "0",
        "PYTHONPATH": str(repository()),
    }
    output = shell.run([sys.executable, "-c", program, str(config)], env=env).stdout.split()
    assert output == ["ANSI_X3.4-1968", "5", "True"]


def test_a_file_from_standard_input(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"workers: 7\n")))
    assert load(Path("-"), {}).workers == 7


def test_a_file_that_cannot_be_read(tmp_path: Path) -> None:
    with pytest.raises(InvalidSpec, match="cannot read") as caught:
        load(tmp_path / "missing.yaml", {})
    assert str(tmp_path) in str(caught.value)
    assert caught.value.evidence


# --- nodes
