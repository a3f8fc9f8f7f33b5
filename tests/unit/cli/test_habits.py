"""Help, mistakes, the habits of other tools, and the cluster of a command without --name."""

import shlex
import signal
import sys
from collections.abc import Iterator
from typing import Any

import pytest
from invoke.collection import Collection

from kubedrill.cli import default_cluster, main, tasks
from kubedrill.cli.commands import up as up_command
from kubedrill.system import paths, shell
from kubedrill.system.terminal.console import Console

Capture = pytest.CaptureFixture[str]
Ran = list[tuple[str, dict[str, Any]]]
COMMANDS = Collection.from_module(tasks).tasks


@pytest.fixture
def ran(monkeypatch: pytest.MonkeyPatch) -> Iterator[Ran]:
    """The commands that ran, with their flags. None does anything."""
    calls: Ran = []
    for name, task in COMMANDS.items():

        def body(*words: Any, of: str = name, real: Any = task.body, **flags: Any) -> None:
            calls.append(
                (
                    of,
                    {
                        **dict(zip(real.__wrapped__.__code__.co_varnames, words, strict=False)),
                        **flags,
                    },
                )
            )

        body.__wrapped__ = task.body  # type: ignore[attr-defined]
        body.__name__, body.__doc__ = task.body.__name__, task.body.__doc__
        monkeypatch.setattr(task, "body", body)
    before = signal.getsignal(signal.SIGTERM)
    yield calls
    signal.signal(signal.SIGTERM, before)


def status_of(line: str) -> int:
    try:
        main.program().run(["kubedrill", *shlex.split(line)])
    except SystemExit as ended:
        return int(ended.code or 0)
    return 0


@pytest.mark.parametrize("line", ["", "--help", "-h", "help"])
def test_the_help_fits_a_screen_and_names_every_command(
    line: str, ran: Ran, capsys: Capture
) -> None:
    assert (status_of(line), ran) == (0, [])
    output = capsys.readouterr().out
    assert len(output.splitlines()) < 24
    assert max(map(len, output.splitlines())) <= 80
    assert set(COMMANDS) <= set(output.replace(",", " ").split())


@pytest.mark.parametrize("command", COMMANDS)
def test_each_example_runs_its_command(command: str, ran: Ran, capsys: Capture) -> None:
    assert status_of(f"help {command}") == 0
    output = capsys.readouterr().out
    assert "STRING" not in output
    examples = output.partition("Examples:\n")[2].splitlines()
    assert examples
    for example in examples:
        assert (
            status_of(example.partition("  #")[0].partition(" >")[0].partition(" kubedrill")[2])
            == 0
        )
    assert [name for name, _ in ran] == len(examples) * [command]


@pytest.mark.parametrize(
    ("line", "command", "flags"),
    [
        ("get clusters", "status", {"name": None}),
        ("list -o json", "status", {"json": True}),
        ("cluster list --output=json", "status", {"json": True}),
        ("status shop -ojson", "status", {"name": "shop", "json": True}),
        (
            "create cluster --name shop --config kind.yaml",
            "up",
            {"name": "shop", "config": "kind.yaml"},
        ),
        ("cluster create shop", "up", {"name": "shop"}),
        ("cluster create test", "up", {"name": "test"}),
        ("stop shop", "stop", {"name": "shop"}),
        ("ssh -n worker-1", "shell", {"node": "worker-1"}),
        ("ssh", "shell", {"node": "control-plane-1"}),
        ("ssh worker-1", "shell", {"node": "worker-1"}),
        ("load docker-image shop:1 --name shop", "load", {"image": "shop:1", "name": "shop"}),
        ("load docker-image", "load", {"image": "docker-image"}),
        ("get kubeconfig", "kubeconfig", {"merge": False}),
        ("course --list", "course", {"lesson": None, "list": True}),
        ("course list", "course", {"lesson": None, "list": True}),
        ("labs", "course", {"lesson": None, "list": True}),
        ("lab", "course", {"lesson": None, "list": True}),
        ("lab no-room", "course", {"lesson": "no-room", "break_": False}),
        ("hint --name cka", "course", {"hint": True, "name": "cka"}),
        ("course hint", "course", {"hint": True, "lesson": None}),
        (
            "course check --wait",
            "course",
            {"check": True, "wait": True, "exam": False, "lesson": None},
        ),
    ],
)
def test_a_habit_works(line: str, command: str, flags: dict[str, Any], ran: Ran) -> None:
    assert status_of(line) == 0
    ((name, given),) = ran
    assert name == command
    assert {flag: given[flag] for flag in flags} == flags


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("scenario maintenance --limit prod", '--arguments="--limit VALUE"'),
        ("delete cluster --name shop", "run: kubedrill down --name shop"),
        ("cluster delete shop", "run: kubedrill down --name shop"),
        ("delete --all", "run: kubedrill down --all"),
        ("exam", "to see the open one: kubedrill course --exam\n"),
        ("exam start --seed a", "kubedrill course --exam --seed a\n"),
        ("course exam check", "to hand in the exam: kubedrill course --exam --check\n"),
        ("check", "kubedrill course --check\n"),
        ("check", "kubedrill checkup\n"),
        ("course start pods-wait --name cka", "kubedrill course --break pods-wait --name cka\n"),
        ("lab start pods-wait", "kubedrill course --break pods-wait\n"),
        ("course undo", "kubedrill course --undo\n"),
        ("solution", "kubedrill course --solution\n"),
        ("create node", "for a cluster, see: kubedrill up --help"),
        ("stauts", "did you mean: kubedrill status"),
        ("--help stauts", "did you mean: kubedrill status"),
        ("up tset", "did you mean: kubedrill test"),
        ("status --nmae x", "did you mean: --name"),
        ("up --agents 3", "did you mean: --workers"),
        ("up --nodes 3", "--control-planes 1 --workers 2"),
        ("status -o yaml", "did you mean: --json"),
        ("stop --name shop web", "stop does not expect 'web'"),
        ("down shop", "to delete that cluster: kubedrill down --name shop"),
        ("down logs", "to delete a cluster of that name: kubedrill down --name logs"),
        ("status ''", "status does not expect ''"),
        ("delete -p=shop", "run: kubedrill down --name shop"),
        ("delete node worker-2 -p shop", "run: kubedrill remove-node worker-2 --name shop"),
        ("delete pod web", "for a cluster, see: kubedrill down --help"),
        ("create cluster --image kindest/node:v1.33.1", "write: --kubernetes 1.33"),
        ("start --nodes 2", "to create a cluster: kubedrill up"),
        ("stop shop --name web", "--name was given twice"),
        ("shell", "shell needs NODE"),
        ("checkpoint old --remove", "--remove needs a value: --remove CHECKPOINT"),
        ("bench --runs many", "--runs needs a value: --runs N"),
    ],
)
def test_a_mistake_runs_nothing_and_gets_advice(
    line: str, advice: str, ran: Ran, capsys: Capture
) -> None:
    assert (status_of(line), ran) == (2, [])
    assert advice in capsys.readouterr().err


@pytest.mark.parametrize(
    ("line", "variable", "there", "name"),
    [
        ("stop", "", ["shop"], "shop"),
        ("stop", "", ["lab", "shop"], "lab"),
        ("stop", "", ["shop", "web"], "lab"),
        ("stop", "web", ["lab"], "web"),
        ("stop --name lab", "web", ["shop"], "lab"),
        ("course --hint", "", ["shop"], "shop"),
        ("course down", "", ["shop"], "lab"),
        ("measure", "", ["shop"], "shop"),
        ("measure --context prod", "web", ["shop"], ""),
        ("scenario hello", "", ["shop"], ""),
        ("scenario --all", "web", ["shop"], "web"),
        ("scenario hello --fresh", "web", [], ""),
        ("status", "web", ["shop"], None),
        # These delete data.
        ("down", "", ["shop"], "lab"),
        ("restore old", "", ["shop"], "lab"),
        ("remove-node worker-2", "", ["shop"], "lab"),
        ("checkpoint --remove old", "", ["shop"], "lab"),
        ("checkpoint new --delete-data", "", ["shop"], "lab"),
        ("stop --delete-data", "", ["shop"], "lab"),
        ("stop shop --delete-data", "", ["shop"], "shop"),
        ("upgrade 1.35 --delete-data", "", ["shop"], "lab"),
        ("course --undo", "", ["shop"], "lab"),
        ("course --check --exam", "", ["shop"], "lab"),
        ("down", "web", ["lab", "web"], "web"),
        ("down --all", "web", ["web"], None),
    ],
)
def test_which_cluster(
    line: str,
    variable: str,
    there: list[str],
    name: str | None,
    ran: Ran,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("KUBEDRILL_NAME", variable)
    monkeypatch.setattr(default_cluster, "list_existing", lambda: there)
    assert status_of(line) == 0
    assert ran[0][1]["name"] == name


@pytest.mark.parametrize(("file", "name"), [("workers: 1", "web"), ("name: shop", "shop")])
def test_the_name_in_a_file_goes_before_the_variable(
    file: str, name: str, tmp_path: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    def bring_up(_place: object, asked: Any, *_: object, **__: object) -> None:
        raise LookupError(asked.name)

    monkeypatch.setenv("KUBEDRILL_NAME", "web")
    monkeypatch.setattr(up_command, "bring_up", bring_up)
    (tmp_path / "a.yaml").write_text(file)
    with pytest.raises(LookupError, match=f"^{name}$"):
        up_command.up(Console(), str(tmp_path / "a.yaml"), {}, source="auto", keep=False)


@pytest.mark.thorough
@pytest.mark.parametrize(
    "line", ["invoke --list", "kubedrill --list", "kubedrill --help", "invoke up --help"]
)
def test_no_traceback_if_nobody_reads_the_help(line: str) -> None:
    script = f"{{ sleep 0.2; {sys.executable} -m {line}; }} | true"
    assert shell.run(["sh", "-c", script], cwd=paths.repository(), timeout=60).stderr == ""
