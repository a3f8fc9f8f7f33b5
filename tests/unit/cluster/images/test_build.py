"""Which source nodes are made from, and that what is there is not built again."""

import threading
from collections.abc import Callable, Collection
from types import SimpleNamespace

import pytest
from build_world import GO, SUITE, Machine, record

from kubedrill.cli.commands import host
from kubedrill.cluster.config import versions
from kubedrill.cluster.config.versions import DEFAULT, PREVIOUS
from kubedrill.cluster.host.go import go_toolchain
from kubedrill.cluster.images import build
from kubedrill.cluster.images.builder import Builder
from kubedrill.cluster.images.compiled import components
from kubedrill.cluster.images.nodes import node_image, rootfs
from kubedrill.cluster.images.selection import choices, sources
from kubedrill.drill.run import discovery
from kubedrill.system import paths
from kubedrill.system.errors import BuildFailed, InvalidSpec, KubedrillError, MissingPrerequisite
from kubedrill.system.terminal.console import Console


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch) -> Machine:
    return Machine(monkeypatch)


CHOICES = [
    # source, reachable, built -> name, why
    ("modules", True, (), "modules", "as requested"),
    ("modules", True, ("packages",), "modules", "as requested"),
    ("packages", False, ("modules",), "packages", "as requested"),
    ("auto", True, (), "packages", "reached the official sites"),
    ("auto", False, (), "modules", "no response from the official sites"),
    ("auto", True, ("modules",), "modules", "built already"),
    ("auto", False, ("modules",), "modules", "built already"),
    ("auto", False, ("packages",), "packages", "built already"),
    ("auto", True, ("packages", "modules"), "packages", "built already"),
]


@pytest.mark.parametrize(("source", "reachable", "built", "name", "why"), CHOICES)
def test_choose(source: str, reachable: bool, built: Collection[str], name: str, why: str) -> None:
    assert choices.choose(source, reachable, built) == build.Choice(name, why)


@pytest.mark.parametrize("source", ["", "module", "Packages", "hub"])
def test_unknown_source_names_the_known_ones(source: str) -> None:
    with pytest.raises(KubedrillError) as caught:
        choices.choose(source, True, ())
    assert f"'{source}'" in str(caught.value)
    assert "auto, packages, conda-forge, modules" in str(caught.value)


def test_unknown_source_is_an_error_before_anything_is_looked_at(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rootfs, "choose", lambda: pytest.fail("looked for a distribution"))
    with pytest.raises(KubedrillError, match="no source 'hub'"):
        machine.ensure("1.37", "hub")


@pytest.mark.parametrize(
    ("wanted", "source", "sites", "chosen", "version"),
    [
        (DEFAULT, "auto", True, "packages", "v1.34.3"),
        (DEFAULT, "auto", False, "conda-forge", "v1.35.1"),
        (DEFAULT, "modules", None, "modules", versions.kubernetes_version("1.37")),
        (PREVIOUS, "auto", True, "packages", "v1.33.4"),
        (PREVIOUS, "auto", False, "conda-forge", "v1.33.4"),
        (PREVIOUS, "modules", None, "modules", versions.kubernetes_version("1.36")),
        ("1.34", "auto", False, "conda-forge", "v1.34.9"),
        ("1.34.0", "auto", False, "conda-forge", "v1.34.0"),
        ("~1.33.9", "auto", False, "conda-forge", "v1.33.4"),
        ("1.37", "auto", False, "modules", versions.kubernetes_version("1.37")),
        ("1.37", "packages", None, "packages", versions.kubernetes_version("1.37")),
    ],
)
def test_the_quickest_source_that_has_the_version_is_taken(
    machine: Machine, wanted: str, source: str, sites: bool | None, chosen: str, version: str
) -> None:
    machine.conda = ["1.34.0", "1.34.9", "1.35.1"]
    built = machine.ensure(wanted, source, sites=sites)
    assert (built.source, built.store.kubernetes) == (chosen, version)


def test_an_untested_version_of_a_file_gets_the_nearest_but_that_of_a_flag_does_not(
    machine: Machine,
) -> None:
    machine.conda = ["1.34.9", "1.37.1"]
    assert machine.ensure("~1.99.1", "conda-forge", sites=False).store.kubernetes == "v1.37.1"
    assert machine.messages[0].startswith("warning: kubedrill is tested with")
    with pytest.raises(InvalidSpec, match="not available"):
        machine.ensure("1.99.1", "conda-forge", sites=False)


def test_a_version_that_nobody_has_is_refused(machine: Machine) -> None:
    with pytest.raises(
        InvalidSpec, match=r"Kubernetes 1\.32 is not available here(.|\n)*kubedrill build --list"
    ):
        machine.ensure("1.32", sites=False)


def test_arm64_without_the_official_sites_compiles_and_says_so(machine: Machine) -> None:
    machine.architecture = "arm64"
    assert machine.ensure(DEFAULT, sites=False).source == "modules"
    assert machine.messages[-1].startswith("the first time, compiling Kubernetes 1.37 takes about")


@pytest.mark.parametrize(
    ("wanted", "source"), [(DEFAULT, "packages"), ("1.34", "conda-forge"), ("1.34.3", "modules")]
)
def test_what_is_built_is_found_without_go_or_a_request(
    machine: Machine, wanted: str, source: str
) -> None:
    assert not build.is_built(machine.docker, wanted)
    before = machine.ensure("1.34.3", source)
    machine.go, machine.conda = False, None
    assert build.is_built(machine.docker, wanted)
    assert build.is_built(machine.docker, wanted, "modules") == (source == "modules")
    assert machine.ensure(wanted) == before
    assert (machine.got, machine.messages[0]) == (
        [],
        f"the nodes' software comes from {source}: built already",
    )
    assert before.store.volume in build.wanted(machine.docker, None), (
        "so `kubedrill prune` keeps it"
    )


def test_a_store_without_its_node_image_is_not_built(machine: Machine) -> None:
    machine.ensure(DEFAULT, "conda-forge")
    machine.images.clear()
    assert not build.is_built(machine.docker, DEFAULT)


def test_an_existing_cluster_keeps_its_source(machine: Machine) -> None:
    machine.ensure(DEFAULT, "packages")
    assert machine.ensure("1.34.3", prefer="conda-forge").source == "conda-forge"
    assert machine.ensure("1.37", prefer="conda-forge", sites=True).source == "packages", (
        "conda-forge lacks it"
    )


@pytest.mark.parametrize("source", ["packages", "conda-forge", "modules"])
def test_the_base_and_the_node_image_are_built_while_the_compiler_works(
    machine: Machine, monkeypatch: pytest.MonkeyPatch, source: str
) -> None:
    """Two steps that meet here can only end if they run at the same time."""

    def meet(owner: object, name: str, place: threading.Barrier, only: str = "") -> None:
        step: Callable[..., object] = getattr(owner, name)

        def waiting(first: object, *others: object) -> object:
            if only in ("", first):
                place.wait(timeout=20)
            return step(first, *others)

        monkeypatch.setattr(owner, name, waiting)

    early, late = threading.Barrier(2), threading.Barrier(2)
    meet(node_image, "ensure_rootfs", early)
    meet(components, "build", early, only="entrance")
    meet(node_image, "assemble", late)
    meet(components, "build", late, only="kubedrill")
    monkeypatch.setattr(Builder, "image_store", lambda builder: record(builder.store_name))
    assert machine.ensure("1.34.3", source).node_image in machine.images


@pytest.mark.parametrize(
    ("official", "conda", "version"),
    [
        ({"1.36": "1.36.8", "1.37": "1.37.3"}, [], "v1.36.8"),
        ({"1.35": "1.35.12", "1.36": "1.36.8"}, [], "v1.35.12"),
        ({}, ["1.35.1", "1.36.1", "1.37.1"], "v1.36.1"),
        ({}, ["1.35.1", "1.36.1"], "v1.35.1"),
        ({}, ["1.35.1"], "v1.33.4"),
    ],
)
def test_previous_is_supported_if_the_source_has_such_a_version_and_its_next(
    machine: Machine, official: dict[str, str], conda: list[str], version: str
) -> None:
    machine.official, machine.conda = official, conda
    built = machine.ensure(PREVIOUS, sites=bool(official))
    assert built.store.kubernetes == version
    assert machine.ensure(PREVIOUS) == built


def test_an_official_previous_that_is_out_of_support_is_replaced(machine: Machine) -> None:
    machine.ensure("1.33.4", "packages")
    machine.official = {"1.36": "1.36.8", "1.37": "1.37.3"}
    assert machine.ensure(PREVIOUS, sites=True).store.kubernetes == "v1.36.8"


def test_if_the_only_base_fails_no_source_is_tried(machine: Machine) -> None:
    machine.fails = {"base"}
    with pytest.raises(BuildFailed, match="base failed"):
        machine.ensure(DEFAULT, sites=True)
    assert machine.got.count("base") == 1
    assert not [step for step in machine.got if step.startswith(("official", "conda-forge"))]


@pytest.mark.parametrize("failing", ["official containerd", "store of official"])
def test_auto_takes_the_next_source_and_says_why(machine: Machine, failing: str) -> None:
    machine.fails = {failing}
    assert machine.ensure(DEFAULT, sites=True).source == "conda-forge"
    assert machine.messages[1].startswith(
        f"the nodes' software comes from conda-forge instead: {failing} failed: 404 (log: "
    )
    with pytest.raises(BuildFailed, match=f"{failing} failed"):
        machine.ensure("1.37", "packages")


def test_an_upgrade_takes_the_next_source_too(machine: Machine) -> None:
    machine.fails = {"official kubernetes"}
    made, _ = build.upgrade_bundle(
        machine.docker, "1.37", frozenset(), lambda _: None, reachable=lambda: True
    )
    assert made.source == "modules"


def test_a_part_that_all_sources_share_fails_once(machine: Machine) -> None:
    machine.fails = {"compiled coredns"}
    with pytest.raises(BuildFailed, match="coredns failed"):
        machine.ensure(DEFAULT, sites=False)
    compiled = [step for step in machine.got if step.startswith("compiled")]
    assert compiled[compiled.index("compiled coredns") :] == ["compiled coredns"]


def test_a_package_that_debian_has_removed_is_compiled(machine: Machine) -> None:
    machine.fails = {"debian containerd"}
    built = machine.ensure(PREVIOUS, "conda-forge")
    origins = {part.name: part.origin for part in built.store.parts}
    assert (origins["containerd"], origins["etcd"]) == ("compiled", "debian")
    assert machine.messages[1].startswith(
        "the nodes' software comes from conda-forge with containerd 2."
    )
    assert "(compiled) instead: debian containerd failed: 404" in machine.messages[1]
    assert machine.ensure(PREVIOUS) == built
    assert machine.got == []


@pytest.mark.parametrize("wanted", [PREVIOUS, DEFAULT])
def test_both_fixed_versions_outlive_all_packages_of_debian(machine: Machine, wanted: str) -> None:
    machine.fails = {"debian etcd", "debian containerd", "debian cni-plugins"}
    built = machine.ensure(wanted, sites=False)
    assert (built.source, built.store.kubernetes) == ("conda-forge", f"v{versions.FIXED[wanted]}")
    assert "compiled etcd-3.5" in machine.got
    machine.go, machine.conda = False, None
    assert (machine.ensure(wanted), machine.got) == (built, []), (
        "found again without Go or a request"
    )


def test_without_a_c_compiler_modules_take_the_runc_of_conda_forge(machine: Machine) -> None:
    machine.fails = {"compiled runc"}
    machine.ensure("1.37", "modules")
    assert "comes from modules with runc 1.4.1 (conda-forge) instead" in machine.messages[-1]


def test_modules_need_no_conda_forge_and_say_what_that_costs(machine: Machine) -> None:
    machine.fails = {"compiled runc", "conda-forge runc"}
    machine.ensure("1.37", "modules")
    assert (
        machine.messages[-1]
        == "nodes have the runc of their distribution: pods with `hostUsers: false` may not start"
    )


class TestWithoutGo:
    def test_packages_say_why_and_what_is_missing_each_time(self, machine: Machine) -> None:
        machine.go = False
        built = machine.ensure("1.37", sites=True)
        assert machine.messages[1].startswith(
            "the nodes' software comes from packages without the compiled parts instead: no Go: ref"
        )
        assert "compiled" not in {part.origin for part in built.store.parts}
        assert machine.ensure("1.37") == built
        assert "nodes lack kubedrill: drills and add-ons do not run" in machine.messages
        machine.go = True
        assert machine.ensure("1.37", sites=True) != built

    def test_so_they_do_if_go_gets_no_modules(self, machine: Machine) -> None:
        machine.fails = {"compiled network-policies"}
        assert machine.ensure("1.37", sites=True).source == "packages"
        assert "nodes lack network-policies: NetworkPolicies have no effect" in machine.messages

    @pytest.mark.parametrize("source", ["auto", "conda-forge", "modules"])
    def test_the_other_sources_fail_with_the_reason(self, machine: Machine, source: str) -> None:
        machine.go = False
        with pytest.raises(MissingPrerequisite, match="no Go"):
            machine.ensure(DEFAULT, source, sites=False)
        assert (
            sum(line.startswith("the nodes' software comes from") for line in machine.messages) == 1
        )


class TestTask:
    """`kubedrill build`, which CI keeps in a cache: what drills use besides is in it, too."""

    @pytest.fixture
    def built(self, monkeypatch: pytest.MonkeyPatch) -> list[str]:
        made: list[str] = []
        lab = SimpleNamespace(docker="it", missing=frozenset())
        monkeypatch.setattr(host.cluster, "local_platform", lambda _: lab)
        monkeypatch.setattr(
            build, "ensure", lambda *_, **__: build.Built("node-image", record("store"))
        )
        monkeypatch.setattr(components, "build", lambda name, compiler, say: made.append(name))
        return made

    def test_whatever_code_builds_when_it_needs_it_is_there(
        self, built: list[str], monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(components, "go_version", lambda: GO)
        host.build(Console(), "1.36", "modules", box=False)
        assert built == ["porcupine", "registry", "kwok"]
        drills = discovery.drills(paths.repository() / "scenarios")
        assert {name for drill in drills for name in drill.builds} <= {*built}

    def test_without_go_there_is_what_packages_give(
        self, built: list[str], monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(go_toolchain, "is_at_hand", lambda: False)
        host.build(Console(), None, "packages", box=False)
        assert built == []


def test_a_node_image_alone_compiles_no_kubernetes(machine: Machine) -> None:
    minor = versions.newest_minor()
    usual = sources.choose_usual_parts(sources.MODULES, minor, SUITE)
    listed = tuple(part for part in usual if part.name in (*node_image.BINARIES, node_image.CNI))
    builder = Builder(machine.docker, minor, SUITE, listed, frozenset(), print, GO)
    assert builder.node_image() == node_image.name(SUITE, GO)
    compiled = {one.removeprefix("compiled ") for one in machine.got if one.startswith("compiled ")}
    assert compiled == {"containerd", "runc", "cri-tools", "cni-plugins", "entrance"}
