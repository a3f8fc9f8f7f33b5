"""Invoke's own flags do no harm: `--dry` changes nothing, and `-h` is help, wherever they stand."""

import getpass
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from command_lines import COMMANDS
from invoke.collection import Collection
from invoke.program import Program

from kubedrill.cli import default_cluster, main, tasks
from kubedrill.system import dry_run, paths

Ran = list[tuple[str, dict[str, Any]]]
WORDS = {
    "exec": ["worker-1", "rm -r /data"],
    "load": ["shop:1"],
    "remove-node": ["worker-2"],
    "restore": ["before"],
    "shell": ["worker-1"],
    "upgrade": ["1.35"],
}
ONLY_READ = {"checkup", "components", "course", "kubeconfig", "matrix", "prune", "status"}


@pytest.fixture
def ran(monkeypatch: pytest.MonkeyPatch) -> Iterator[Ran]:
    """The commands that ran, with their flags. None does anything."""
    calls: Ran = []
    for name, task in Collection.from_module(tasks).tasks.items():

        def body(*words: Any, of: str = name, real: Any = task.body, **flags: Any) -> None:
            dry_run.stop_before_change()
            names = real.__wrapped__.__code__.co_varnames
            calls.append((of, {**dict(zip(names, words, strict=False)), **flags}))

        body.__wrapped__ = task.body  # type: ignore[attr-defined]
        body.__name__, body.__doc__ = task.body.__name__, task.body.__doc__
        monkeypatch.setattr(task, "body", body)
    before = signal.getsignal(signal.SIGTERM)
    yield calls
    signal.signal(signal.SIGTERM, before)


def status_of(*typed: str) -> int:
    try:
        main.program().run(["kubedrill", *typed])
    except SystemExit as ended:
        return int(ended.code or 0)
    return 0


@pytest.mark.parametrize("command", sorted(COMMANDS))
def test_dry_runs_only_what_reads(
    command: str, ran: Ran, capsys: pytest.CaptureFixture[str]
) -> None:
    assert status_of(command, "--dry-run", *WORDS.get(command, ())) == 0
    assert [name for name, _ in ran] == ([command] if command in ONLY_READ else [])
    assert ("nothing was changed: this would" in capsys.readouterr().out) is (
        command not in ONLY_READ
    )


@pytest.mark.parametrize(
    ("typed", "message"),
    [
        ("--dry down", "remove cluster 'lab' with"),
        ("-R down --name shop", "remove cluster 'shop' with"),
        ("down --all -R", "remove all clusters"),
        ("stop down --dry", "stop cluster 'lab'"),
        ("remove-node --dry --node worker-2", "drain node worker-2"),
        ("remove-node worker-2 -R", "drain node worker-2"),
        ("exec -R worker-1 echo {name}", "echo '{name}'"),
        ("-R kubeconfig --merge", "to your kubeconfig"),
        (
            "-R checkup --context prod --prove shop/cart",
            "context 'prod', and evict the pods of shop/cart",
        ),
        ("-R checkup --patch fixes.yaml", "write fixes.yaml"),
        ("-R checkpoint --list --remove old", "remove the checkpoint 'old'"),
        ("-R course --hint", "spend a hint"),
        ("-R build --save class.tar", "save them to class.tar"),
        ("build --load class.tar --dry", "check the saved build class.tar"),
        ("-R matrix --run", "run drills"),
    ],
)
def test_dry_names_the_change(
    typed: str, message: str, ran: Ran, capsys: pytest.CaptureFixture[str]
) -> None:
    assert (status_of(*typed.split()), ran) == (0, [])
    assert message in capsys.readouterr().out


def test_dry_from_the_environment(ran: Ran, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("INVOKE_RUN_DRY", "1")
    assert status_of("down", "prune", "--all") == 0
    assert [(name, flags["dry_run"], flags["all"]) for name, flags in ran] == [
        ("prune", True, True)
    ]


@pytest.mark.parametrize(
    "typed",
    [
        *(f"{command} -h" for command in sorted(COMMANDS)),
        *(
            "up --name x -h",
            "up --name -h",
            "up -Rh",
            "remove-node -h worker-2",
            "exec worker-1 -h",
            "down up -h",
        ),
        "-h down --name x",
    ],
)
def test_h_is_help(typed: str, ran: Ran, capsys: pytest.CaptureFixture[str]) -> None:
    assert (status_of(*typed.split()), ran) == (0, [])
    output = capsys.readouterr().out
    assert output.startswith("Usage: kubedrill ")
    assert "-h" not in output.replace(",", " ").split()


@pytest.mark.parametrize(
    "typed",
    [
        "down -f FILE",
        "down --config FILE",
        "-f FILE up",
        "down -f shop",
        "down -F shop",
        "down --hide shop",
        "down -- shop",
        "down -- --dry",
        "down --name --dry",
        "restore --dry",
        "down test",
    ],
)
def test_a_line_that_would_hit_another_cluster_is_refused(
    typed: str, ran: Ran, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (file := tmp_path / "shop.yaml").write_text("name: shop\n")
    monkeypatch.setattr(default_cluster, "list_existing", lambda: ["lab", "test"])
    assert (status_of(*(str(file) if word == "FILE" else word for word in typed.split())), ran) == (
        2,
        [],
    )


@pytest.mark.parametrize("typed", ["down -c shop", "down -r shop"])
def test_flags_that_only_the_program_invoke_has(typed: str, ran: Ran) -> None:
    with pytest.raises(SystemExit) as ended:
        Program().run(["invoke", "--search-root", str(paths.repository()), *typed.split()])
    assert (ended.value.code, ran) == (2, [])


@pytest.mark.parametrize(
    "typed", ["down --version", "remove-node --version worker-2", "-V remove-node worker-2"]
)
def test_a_question_runs_no_command(typed: str, ran: Ran) -> None:
    assert (status_of(*typed.split()), ran) == (0, [])


def test_lines_that_keep_working(ran: Ran, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(default_cluster, "list_existing", lambda: ["lab"])
    (file := tmp_path / "invoke.yaml").write_text("run: {pty: true}\n")
    assert status_of("-f", str(file), "-e", "down", "up", "--keep", "-nshop", "--workers=3") == 0
    (first, _), (_, flags) = ran
    assert (first, flags["name"], flags["keep"], flags["workers"]) == ("down", "shop", True, "3")
    assert flags["show_commands"]


@pytest.mark.parametrize("flag", ["-T 5", "--hide out", "--prompt-for-sudo-password", "-p", "-w"])
def test_a_flag_without_effect_says_so(
    flag: str, ran: Ran, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(getpass, "getpass", lambda _: pytest.fail("nothing needs a password"))
    assert (status_of(*flag.split(), "status"), len(ran)) == (0, 1)
    assert "has no effect" in capsys.readouterr().err


def test_the_help_promises_only_what_holds(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        main.program().run(["kubedrill", "remove-node", "--help"])
    output = capsys.readouterr().out
    assert "change nothing" in output
    assert not any(
        flag in output for flag in ("--warn-only", "--command-timeout", "sudo", "--config")
    )


@pytest.mark.parametrize(
    "typed",
    [
        *(
            f"down {flag}"
            for flag in ("--pty", "--warn-only", "--write-pyc", "-T 5", "-V", "--list")
        ),
        "up --keep=false",
        "up shop --name other",
        "shell worker-1 --node worker-2",
        "scenario drain --url",
        "scenario drain --url --keep",
        "scenario drain --url=--keep",
        "exec worker-1 --wrong ls -h",
    ],
)
def test_what_invoke_would_misread_is_refused(
    typed: str, ran: Ran, capsys: pytest.CaptureFixture[str]
) -> None:
    assert (status_of(*typed.split()), ran) == (2, [])
    assert "nothing was changed" in capsys.readouterr().err


@pytest.mark.parametrize(("typed", "host"), [("--host arm64", "arm64"), ("--host --more", True)])
def test_a_value_may_be_optional(typed: str, host: object, ran: Ran) -> None:
    assert status_of("test", *typed.split()) == 0
    assert ran[0][1]["host"] == host
