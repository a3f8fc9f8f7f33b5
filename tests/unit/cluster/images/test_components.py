"""Components are built as their folder says, and again only with cause."""

import shutil
from pathlib import Path

import pytest

from kubedrill.cluster.config import versions
from kubedrill.cluster.host import facts
from kubedrill.cluster.host.go import go_toolchain
from kubedrill.cluster.images.compiled import components
from kubedrill.system import shell
from kubedrill.system.errors import BuildFailed, CommandFailed

GO = "go version go1.26.8 linux/amd64"


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A component of its own, in a folder of components of its own."""
    found = tmp_path / "components" / "thing"
    (found / "cmd").mkdir(parents=True)
    (found / "go.mod").write_text("module x\n\nrequire example.test/thing v1.36.5\n")
    (found / "go.sum").write_text("example.test/thing v1.36.5 h1:x\n")
    (found / "cmd" / "main.go").write_text("package main\n")
    (found / "build.toml").write_text(
        'version-of = "example.test/thing"\nldflags = """-X a={version}\n'
        '-X b={major} -X c={minor}"""\n'
        'tags = ["netgo", "osusergo"]\ncgo = true\npackages = ["./cmd/..."]\n'
        'rename = { thing = "thingd" }\n'
    )
    monkeypatch.setattr(versions, "components_dir", lambda: found.parent)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(go_toolchain, "go_command", lambda *_: (["go"], {"GOTOOLCHAIN": "local"}))
    return found


class TestLoad:
    def test_all_settings(self, folder: Path) -> None:
        found = components.load("thing")
        assert (found.version, found.packages, found.tags, found.cgo) == (
            "v1.36.5",
            ("./cmd/...",),
            ("netgo", "osusergo"),
            True,
        )
        assert found.ldflags == "-X a=v1.36.5 -X b=1 -X c=36"
        assert found.rename == (("thing", "thingd"),)

    def test_no_settings(self, folder: Path) -> None:
        (folder / "build.toml").write_text("")
        found = components.load("thing")
        assert (
            found.version,
            found.packages,
            found.tags,
            found.cgo,
            found.ldflags,
            found.rename,
        ) == (
            "",
            ("tool",),
            (),
            False,
            "",
            (),
        )

    @pytest.mark.parametrize(
        "name", sorted(path.name for path in versions.components_dir().iterdir() if path.is_dir())
    )
    def test_the_real_ones(self, name: str) -> None:
        """Every folder can be read, and says which version it builds."""
        found = components.load(name)
        assert "{" not in found.ldflags
        assert found.version.startswith("v") or found.packages == ("./cmd/...",)
        if found.packages == ("tool",):
            assert "tool " in (found.folder / "go.mod").read_text()


class TestCommand:
    def test_with_cgo_and_tags(self, folder: Path) -> None:
        command = components.load("thing").command(["env", "go"], Path("/out"))
        assert command[:3] == ["env", "go", "build"]
        assert command[command.index("-tags") + 1] == "netgo,osusergo"
        linker = command[command.index("-ldflags") + 1]
        assert linker == "-s -w -X a=v1.36.5 -X b=1 -X c=36 -extldflags -static"
        assert command[-3:] == ["-o", "/out/", "./cmd/..."]
        assert {"-trimpath", "-mod=readonly", "-buildvcs=false"} <= set(command)

    @pytest.mark.parametrize(
        ("name", "inlined"), [("kubernetes-1.37", True), ("etcd-3.5", True), ("coredns", False)]
    )
    def test_only_busy_servers_are_worth_inlining(self, name: str, inlined: bool) -> None:
        command = components.load(name).command(["go"], Path("/out"))
        assert ("-gcflags=all=-dwarf=false -l" not in command) == inlined

    def test_without(self, folder: Path) -> None:
        (folder / "build.toml").write_text("")
        command = components.load("thing").command(["go"], Path("/out"))
        assert "-tags" not in command
        assert command[command.index("-ldflags") + 1] == "-s -w"
        assert command[-1] == "tool"


class TestApart:
    """A program of a component that few need."""

    def test_it_is_built_alone(self, folder: Path) -> None:
        (folder / "build.toml").write_text(
            'packages = ["a", "b"]\napart = { rare = "example.test/rare" }\n'
        )
        assert components.load("thing").packages == ("a", "b")
        assert components.load("thing+rare").packages == ("example.test/rare",)
        assert components.load("thing+rare").folder == folder


class TestKey:
    @pytest.mark.parametrize("file", ["go.mod", "go.sum", "build.toml", "cmd/main.go"])
    def test_it_changes_with_each_file(self, folder: Path, file: str) -> None:
        before = components.key(components.load("thing"), GO)
        (folder / file).write_text((folder / file).read_text() + "\n")
        assert components.key(components.load("thing"), GO) != before

    def test_it_changes_with_the_compiler_and_the_machine(self, folder: Path) -> None:
        keys = {
            components.key(components.load("thing"), text)
            for text in (GO, "go version go1.26.9 linux/amd64", "go version go1.26.8 linux/arm64")
        }
        assert len(keys) == 3

    def test_it_does_not_change_with_the_place(self, folder: Path) -> None:
        before = components.key(components.load("thing"), GO)
        shutil.copytree(folder, folder.parent / "copy")
        assert components.key(components.load("copy"), GO) == before


class TestBuild:
    def test_once(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        runs: list[dict[str, str]] = []

        def run(
            argv: list[str], *, cwd: Path, env: dict[str, str], log: Path | None = None, **_: object
        ) -> shell.Result:
            assert cwd == folder
            if argv[1] == "list":
                return shell.Result(0, "example.test/thing 5\n", "")
            runs.append(env)
            (Path(argv[argv.index("-o") + 1]) / "thing").write_text("a program")
            return shell.Result(0, "", "")

        monkeypatch.setattr(shell, "run", run)
        messages: list[str] = []
        built = components.build("thing", GO, messages.append)
        assert components.build("thing", GO, messages.append) == built
        assert [path.name for path in built.iterdir()] == ["thingd"]
        assert built.stat().st_mode & 0o777 == 0o755
        [env] = runs
        assert (env["CGO_ENABLED"], env["GOTOOLCHAIN"], env["GOWORK"]) == ("1", "local", "off")
        assert env["GOFLAGS"] in ("", f"-p={facts.cores()}"), "none of the user's"
        assert "thing v1.36.5" in messages[0]

    def test_a_failure_leaves_nothing_and_says_what_go_printed(
        self, folder: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        def run(argv: list[str], **_: object) -> shell.Result:
            if argv[1] == "list":
                return shell.Result(1, "", "no module")
            (Path(argv[argv.index("-o") + 1]) / "half").write_text("x")
            output = "flag\nundefined: x\n" + "os/signal\n" * 30  # Go goes on with other packages
            raise CommandFailed("go build", 1, output, "this machine")

        monkeypatch.setattr(shell, "run", run)
        with pytest.raises(BuildFailed) as caught:
            components.build("thing", GO, lambda _: None)
        assert list(caught.value.evidence) == ["$ go build", "undefined: x"]
        assert "build-thing.log" in str(caught.value)
        kept = [path for path in (folder.parent.parent / "cache").rglob("*") if path.is_file()]
        assert [path for path in kept if path.suffix != ".lock"] == []
