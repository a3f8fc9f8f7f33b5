"""Saved builds: their locations, the checks of a file, and which loaded build a command takes."""

import errno
import os
import tarfile
from collections.abc import Callable
from dataclasses import make_dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any, NoReturn

import pytest
import saved_builds
from command_lines import status_of
from tars import tar_of_texts

from kubedrill.cli.commands import host
from kubedrill.cluster.config import versions
from kubedrill.cluster.host import processor
from kubedrill.cluster.host.go import go_toolchain
from kubedrill.cluster.images import build
from kubedrill.cluster.images.formats import archives, push
from kubedrill.cluster.images.nodes import metallb, store
from kubedrill.cluster.images.saved import loaded, loading, new_file, saved_build, saved_location
from kubedrill.cluster.images.saved.saved_location import BuildFile, InRegistry
from kubedrill.cluster.operate.add_ons import upstream
from kubedrill.system import paths
from kubedrill.system.errors import InvalidSpec, KubedrillError

DIGEST = f"sha256:{'ab' * 32}"
# Any call to Docker fails.
NO_DOCKER: Any = None


@pytest.fixture(autouse=True)
def _own_places(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(processor, "node_architecture", lambda: "amd64")
    monkeypatch.chdir(tmp_path)


def never(*_: object, **__: object) -> NoReturn:
    raise AssertionError("this must not be needed")


class TestLocations:
    @pytest.mark.parametrize(
        "text", ["build.tra", "builds.d/lab", "ghcr.io/me/kubedrill:1", "localhost/build", ""]
    )
    def test_without_the_scheme_nothing_is_a_registry(self, text: str) -> None:
        with pytest.raises(InvalidSpec, match="there is no file"):
            saved_location.parse_origin(text, versions.DEFAULT)
        with pytest.raises(InvalidSpec, match=r"does not end with \.tar"):
            saved_location.parse_target(text, versions.DEFAULT)

    @pytest.mark.parametrize(
        "text",
        [
            "oci://build.tar",
            "oci://me/build",
            "oci://",
            "oci://r.example/a b",
            "https://r.example/b.tar",
            "b.tar@sha256:1",
        ],
    )
    def test_invalid(self, text: str) -> None:
        with pytest.raises(InvalidSpec):
            saved_location.parse_target(text, versions.DEFAULT)

    def test_a_password_is_not_repeated(self) -> None:
        with pytest.raises(InvalidSpec) as raised:
            saved_location.parse_origin("oci://me:hunter2@r.example/b", versions.DEFAULT)
        assert "hunter2" not in str(raised.value)

    @pytest.mark.parametrize(
        ("text", "message"),
        [
            (f"b.tar@{'ab' * 32}", f"write: b.tar@{DIGEST}"),
            (".", "is a directory"),
            ("", "there is no file ''"),
        ],
    )
    def test_usual_mistakes_are_named(self, text: str, message: str) -> None:
        with pytest.raises(InvalidSpec, match=message):
            saved_location.parse_origin(text, versions.DEFAULT)

    def test_digests(self) -> None:
        Path("a@b").touch()
        assert (
            saved_location.parse_origin(f"a@b@sha256:{'AB' * 32}", versions.DEFAULT).digest
            == DIGEST
        )
        assert saved_location.parse_origin(f"a@b@{DIGEST}", versions.DEFAULT) == BuildFile(
            Path("a@b"), DIGEST
        )
        found = saved_location.parse_origin(
            f"oci://r.example:5000/Me/Builds:V1@{DIGEST}", versions.DEFAULT
        )
        assert found == InRegistry("r.example:5000/me/builds", "V1", DIGEST)
        with pytest.raises(InvalidSpec, match="takes no digest"):
            saved_location.parse_target(f"b.tar@{DIGEST}", versions.DEFAULT)

    @pytest.mark.parametrize(("kubernetes", "prefix"), [(versions.DEFAULT, ""), ("1.35", "1.35-")])
    def test_the_usual_tag_fits_checkout_and_architecture(
        self, kubernetes: str, prefix: str
    ) -> None:
        found = saved_location.parse_origin("oci://r.example/builds", kubernetes)
        assert str(found) == f"oci://r.example/builds:{prefix}{saved_build.hash_recipes()}-amd64"


class TestRefusals:
    """Each comes before the first call to Docker, and leaves nothing in the cache."""

    def refusal(self, file: Path, digest: str = "", kubernetes: str = versions.DEFAULT) -> str:
        with pytest.raises(KubedrillError, match="nothing was changed") as raised:
            loading.load(NO_DOCKER, BuildFile(file, digest), kubernetes, print)
        assert list(paths.cache().iterdir()) == []
        return str(raised.value)

    @pytest.fixture
    def file(self) -> Path:
        return saved_builds.write(Path("build.tar"), saved_builds.description())

    def test_a_good_file_gets_as_far_as_docker(self, file: Path) -> None:
        with pytest.raises(AttributeError, match="has_image"):
            loading.load(NO_DOCKER, BuildFile(file), "1.34", print)

    def test_cut_off_anywhere(self, file: Path) -> None:
        whole = file.read_bytes()
        for length in range(600, len(whole.rstrip(b"\0")), 700):
            file.write_bytes(whole[:length])
            assert "is damaged" in self.refusal(file)

    @pytest.mark.parametrize(
        "text", [b"of node.tar", b"of store.tar", b"of programs.tar", b"flannel:1"]
    )
    def test_altered(self, file: Path, text: bytes) -> None:
        file.write_bytes(file.read_bytes().replace(text, text.upper(), 1))
        assert "does not match its checksum" in self.refusal(file)

    def test_another_digest(self, file: Path) -> None:
        assert "does not have the digest" in self.refusal(file, DIGEST)

    def test_another_kubernetes(self, file: Path) -> None:
        assert "holds Kubernetes v1.34.3, not 1.33" in self.refusal(file, kubernetes="1.33")

    @pytest.mark.parametrize(
        "content", [b"", b"<html>Not Found</html>", tar_of_texts({"manifest.json": "[]"})]
    )
    def test_foreign(self, file: Path, content: bytes) -> None:
        file.write_bytes(content)
        assert "is not a saved build" in self.refusal(file)

    def test_a_link_in_place_of_a_file(self, file: Path) -> None:
        with tarfile.open(file, "a") as tar:
            link = tarfile.TarInfo(f"{saved_build.DIRECTORY}/{saved_build.STORE}")
            link.type, link.linkname = tarfile.SYMTYPE, "node.tar.gz"
            tar.addfile(link)
        assert "not a regular file" in self.refusal(file)

    @pytest.mark.parametrize(
        ("fields", "message"),
        [
            ({"architecture": "arm64"}, "is for arm64, but Docker runs on amd64"),
            ({"recipes": "0123"}, "saved by another version of kubedrill"),
            ({"format": 2, "kubernetes": "new"}, "it has format 2"),
            ({"kubernetes": "v1.34.3/../../x"}, "description.json is invalid"),
            ({"kubernetes": "v1.35.0"}, "is not a saved build"),
            ({"built": {}}, "is not a saved build"),
        ],
    )
    def test_descriptions(self, fields: dict[str, Any], message: str) -> None:
        assert message in self.refusal(
            saved_builds.write(Path("build.tar"), saved_builds.description(**fields))
        )


def test_only_real_changes_make_another_version(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(paths, "repository", lambda: tmp_path)
    Path("images/files").mkdir(parents=True)
    before = saved_build.hash_recipes()
    Path("images/files/.DS_Store").touch()
    assert saved_build.hash_recipes() == before
    Path("images/files/script").touch()
    assert saved_build.hash_recipes() != before


@pytest.mark.parametrize(
    "flags", ["--load a.tar --save b.tar", "--load a.tar --box", "--save a.tar --probe-image b.tar"]
)
def test_no_flag_is_silently_ignored(flags: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert status_of(f"build {flags}") == 1
    assert "cannot be combined" in capsys.readouterr().err


def test_names_come_from_the_contents_and_not_from_the_description() -> None:
    described = saved_builds.description(saved_builds.built("postgres:17", "users-data"))
    first, second = (
        loading._with_local_names(described, {saved_build.STORE: digit * 64}, "") for digit in "01"
    )
    assert first.node_image.startswith("kubedrill/node:")
    assert first.store.volume.startswith("kubedrill-store-v1.34.3-")
    assert first.store.volume != second.store.volume


def test_a_loaded_node_image_gets_all_settings_of_the_dockerfile() -> None:
    lines = (paths.repository() / "images" / "Dockerfile").read_text().splitlines()
    words = {line.split()[0] for line in lines if line[:1].isupper()}
    assert words <= {"ARG", "FROM", "COPY", "RUN", "ENV", "STOPSIGNAL", "ENTRYPOINT"}, (
        "see loading.read_image_config"
    )
    assert "container=docker" in loading.read_image_config()["Env"]


def test_each_import_of_a_node_image_gives_the_same_image() -> None:
    """Otherwise an import that Docker finishes after Ctrl-C would stay, without a name."""
    Path("layer").touch()
    archive = b"".join(loading._node_archive(saved_builds.description(), "a:1", Path("layer")))
    assert b'"created": "1970-01-01T00:00:00Z"' in archive


def test_the_command_for_images_names_the_one_for_saved_builds() -> None:
    file = saved_builds.write(Path("my class.tar"), saved_builds.description())
    with pytest.raises(InvalidSpec, match=r"kubedrill build --load 'my class\.tar'"):
        archives.convert_with_digests(file, Path("converted.tar"), "linux/amd64")


class TestLoaded:
    @pytest.fixture(autouse=True)
    def _without_go(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(store, "is_finished", lambda *_: True)
        monkeypatch.setattr(go_toolchain, "go_command", never)
        monkeypatch.setattr(go_toolchain, "compiler", never)

    def add(self, name: str, kubernetes: str = "v1.34.3", **fields: object) -> Path:
        described = saved_builds.description(saved_builds.built(name, name, kubernetes), **fields)
        return saved_builds.record(paths.cache(), f"{kubernetes}-{name}", described)

    def found(self, wanted: str, source: str = "auto") -> str | None:
        built = loaded.find(NO_DOCKER, wanted, source)
        return built and built.node_image

    def test_it_comes_before_go_and_sites(self) -> None:
        self.add("a")
        assert build.is_built(NO_DOCKER, versions.DEFAULT)
        assert (
            build.ensure(NO_DOCKER, "1.34", frozenset(), print, reachable=never).node_image == "a"
        )

    def test_prune_all_keeps_it_for_a_cluster(self) -> None:
        used = self.add(f"store-{'1' * 16}")
        self.add(f"store-{'2' * 16}", "v1.33.4")
        assert loaded.list_directories_in_use({"1" * 16, "3" * 16}) == [used.name]

    def test_versions_and_sources(self) -> None:
        self.add("a", "v1.34.1")
        self.add("b", "v1.34.2")
        assert [self.found(wanted) for wanted in ("1.34.1", "~1.34.1", "1.34")] == ["a", "a", "b"]
        assert [self.found(wanted) for wanted in (versions.DEFAULT, "1.34.3", "1.33")] == [
            None,
            None,
            None,
        ]
        assert [self.found("1.34", source) for source in ("modules", "packages")] == ["b", None]

    def test_the_last_loaded_counts_and_prune_keeps_only_that(self) -> None:
        self.add("a")
        os.utime(self.add("b") / saved_build.DESCRIPTION, (0, 0))
        assert self.found(versions.DEFAULT) == "a"
        assert set(loaded.names()) == {"v1.34.3-a", "a"}

    @pytest.mark.parametrize(
        "fields", [{"recipes": "0123"}, {"architecture": "arm64"}, {"format": 2}]
    )
    def test_one_that_does_not_fit_is_left_out(self, fields: dict[str, Any]) -> None:
        self.add("a", programs=("kwok",), **fields)
        assert self.found(versions.DEFAULT) is None
        assert loaded.find_binaries("kwok") is None

    def test_an_outdated_build_is_named_before_another_is_made(
        self, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        self.add("a", recipes="0123")
        monkeypatch.setattr(
            build.Attempts, "try_builders", lambda *_: saved_builds.built("own", "own")
        )
        for wanted, count in (("1.34", 1), ("1.33", 0)):
            messages: list[str] = []
            build.ensure(NO_DOCKER, wanted, frozenset(), messages.append)
            assert "".join(messages).count("images/ has changed") == count

    @pytest.mark.parametrize(("own_is_built", "taken"), [(True, "own"), (False, "a")])
    def test_a_cluster_of_another_source_keeps_its_own_build(
        self, own_is_built: bool, taken: str, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        self.add("a")
        monkeypatch.setattr(build.AvailableSources, "built", lambda *_: own_is_built)
        monkeypatch.setattr(
            build.Attempts, "try_builders", lambda *_: saved_builds.built("own", "own")
        )
        assert (
            build.ensure(NO_DOCKER, "1.34.3", frozenset(), print, prefer="packages").node_image
            == taken
        )

    def test_official_nodes_ask_no_site_for_what_was_loaded(
        self, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        self.add("a", programs=("kwok", "metallb"))
        official: Any = SimpleNamespace(pulls=True)
        monkeypatch.setattr(upstream, "official_downloads", None)
        assert not upstream.metallb_manifest(official, never)
        assert not upstream.fetch_binary(official, "kwok", never)

    def test_setup_installs_nothing_for_a_build(self, monkeypatch: pytest.MonkeyPatch) -> None:
        machine = make_dataclass("Machine", ["packages"])(("mmdebstrap", "uidmap", "curl"))
        monkeypatch.setattr(host.install, "inspect_machine", lambda _: machine)
        monkeypatch.setattr(
            host.install,
            "setup",
            lambda look=host.install.inspect_machine: list(look(never).packages),
        )
        assert host.set_up_containers() == ["mmdebstrap", "uidmap", "curl"]
        self.add("a")
        assert host.set_up_containers() == ["curl"]

    def test_programs(self, monkeypatch: pytest.MonkeyPatch) -> None:
        directory = self.add("a", programs=("metallb", "registry"))
        (directory / "metallb").mkdir()
        (directory / "metallb" / metallb.MANIFEST).write_text("kind: Namespace")
        monkeypatch.setattr(processor, "can_run_node_binaries", lambda: False)
        assert metallb.published_manifest() == "kind: Namespace"
        assert push.program("registry", print) == directory / "registry" / "registry"
        for compiled in (
            lambda: push.program("crane", print),
            lambda: loaded.ensure_binaries("kwok", print),
        ):
            with pytest.raises(AssertionError, match="must not be needed"):
                compiled()


class TestNewFile:
    def deliver(self, write: Callable[[Path], object], *, overwrite: bool = False) -> None:
        with new_file.writing(Path("out/image.tar"), overwrite=overwrite) as file:
            write(file)

    @pytest.fixture(autouse=True, params=["with hard links", "on a USB stick"])
    def _directory(self, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
        def refuse(*_: object) -> None:
            raise OSError(errno.EPERM, "no links")

        Path("out").mkdir()
        if request.param == "on a USB stick":
            monkeypatch.setattr(os, "link", refuse)

    def contents(self) -> dict[str, str]:
        return {file.name: file.read_text() for file in Path("out").iterdir()}

    def test_a_file_is_replaced_only_if_asked(self) -> None:
        self.deliver(lambda file: file.write_text("first"))
        with pytest.raises(InvalidSpec, match="already exists"):
            self.deliver(never)
        assert self.contents() == {"image.tar": "first"}
        self.deliver(lambda file: file.write_text("second"), overwrite=True)
        assert self.contents() == {"image.tar": "second"}

    def test_build_image_replaces_a_file_only_if_asked(self) -> None:
        Path("out/image.tar").write_text("the user's")
        with pytest.raises(InvalidSpec, match="already exists"):
            push.deliver("out/image.tar", never, print, overwrite=False)
        assert self.contents() == {"image.tar": "the user's"}
        push.deliver("out/image.tar", lambda file: file.write_text("second"), print, overwrite=True)
        assert self.contents() == {"image.tar": "second"}

    def test_a_file_that_appears_meanwhile_stays(self) -> None:
        with pytest.raises(InvalidSpec, match="already exists"):
            self.deliver(
                lambda file: (file.write_text("mine"), Path("out/image.tar").write_text("theirs"))
            )
        assert self.contents() == {"image.tar": "theirs"}

    def test_ctrl_c_keeps_the_old_file(self) -> None:
        def interrupted(file: Path) -> None:
            file.write_text("ha")
            raise KeyboardInterrupt

        Path("out/image.tar").write_text("old")
        with pytest.raises(KeyboardInterrupt):
            self.deliver(interrupted, overwrite=True)
        assert self.contents() == {"image.tar": "old"}

    @pytest.mark.parametrize("name", ["out", "missing/image.tar"])
    def test_no_place_for_a_file(self, name: str) -> None:
        with pytest.raises(InvalidSpec):
            new_file.require_free(Path(name), overwrite=True)
