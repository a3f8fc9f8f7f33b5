"""What all tests share: golden files, and an end in time."""

import contextlib
import difflib
import os
import re
import signal
import time
from collections.abc import Callable, Generator
from pathlib import Path

import annotations
import counts
import deadline
import pytest
from calm_host import CalmHost
from host.processors import PROCESSORS
from planning import plugin as planning

from kubedrill.system import endings
from kubedrill.system.masking import masks
from kubedrill.system.terminal.hints import CLUSTER_VARIABLE

GOLDEN = Path(__file__).parent / "data" / "golden"
_CALM_HOST = pytest.StashKey[CalmHost]()
_LATE_FILES = pytest.StashKey[dict[Path, str]]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--update-golden",
        action="store_true",
        help="write the golden files anew from what the code renders now",
    )
    parser.addoption(
        "--on",
        metavar="CLUSTER",
        default="",
        help=(
            "run the tests of one module of tests/cluster on this cluster instead of one of their "
            "own, and leave it"
        ),
    )
    planning.add_options(parser)
    counts.add_options(parser)
    parser.addoption(
        "--host-processor",
        choices=PROCESSORS,
        default="amd64",
        help="of the host that `-m host` emulates",
    )


def pytest_configure(config: pytest.Config) -> None:
    """The default cluster is `lab`, whatever the developer has set."""
    os.environ.pop(CLUSTER_VARIABLE, None)
    planning.register(config)
    counts.register(config)
    config.stash[_CALM_HOST] = CalmHost()


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave out VMs, emulated hosts and Cilium unless `-m` asks for them, and sort.

    A plan does both itself.
    """
    if config.getoption("slice") is not None or config.getoption("plan"):
        return
    asked = re.sub(r"not +\w+", "", str(config.getoption("markexpr")))
    unasked = [mark for mark in ("vagrant", "host", "cilium") if mark not in asked]
    kept = [item for item in items if not any(map(item.get_closest_marker, unasked))]
    # Time may run out: drills first, then the quick tests without a cluster.
    kept.sort(
        key=lambda item: (
            item.path.name != "test_drills.py",
            item.nodeid.startswith("tests/cluster/"),
        )
    )
    left = set(items) - set(kept)
    config.hook.pytest_deselected(items=[item for item in items if item in left])
    items[:] = kept


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup(item: pytest.Item) -> Generator[None]:
    """Decide whether a test begins. As a wrapper, this comes before pytest reads `skipif`."""
    if item.get_closest_marker("root") and os.geteuid() != 0:
        pytest.skip("needs root; to run it: sudo .venv/bin/python -m pytest -m root")
    if os.environ.get("GITHUB_ACTIONS") == "true":
        _fail_instead_of_skipping(item)
    _skip_if_late(item)
    return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    """Let a required test, whose cluster runs by now, wait for a calm host."""
    if planning.REQUIRED in item.stash:
        item.config.stash[_CALM_HOST].await_calm()
    return (yield)


def _fail_instead_of_skipping(item: pytest.Item) -> None:
    """Fail a test whose `skipif` holds: the workflows must give each test what it needs."""
    for mark in item.iter_markers("skipif"):
        if any(mark.args):
            reason = mark.kwargs["reason"]
            pytest.fail(f"{reason}; add what is missing to .github/actions/install", pytrace=False)


def _skip_if_late(item: pytest.Item) -> None:
    """Begin no test that CI would cut off, and none after it in its file: those may need it."""
    if planning.SECONDS not in item.stash or planning.REQUIRED in item.stash:
        return
    late_files = item.config.stash.setdefault(_LATE_FILES, {})
    ends = os.environ.get(deadline.VARIABLE, "")
    why = late_files.get(item.path) or deadline.lacking(
        ends, time.time(), item.stash[planning.SECONDS]
    )
    if why:
        late_files[item.path] = why
        pytest.skip(why)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter,
) -> Generator[None]:
    """Name skipped tests but unit tests, just before pytest's closing line:
    nobody looks for them elsewhere.
    """
    yield
    reports = [
        one
        for one in terminalreporter.stats.get("skipped", [])
        if not one.nodeid.startswith("tests/unit/")
    ]
    skipped = [(one.nodeid, one.longrepr[2]) for one in reports]
    on_github = os.environ.get("GITHUB_ACTIONS") == "true"
    if (waited := terminalreporter.config.stash[_CALM_HOST].waited) > 1:
        terminalreporter.write_line(f"Required tests waited {waited:.0f} s for a calm host.")
    for line in [
        *annotations.lines(skipped),
        *(annotations.warnings(skipped) if on_github else []),
    ]:
        terminalreporter.write_line(line)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Begin each test as a new process would. A fixture would take longer than many tests."""
    _forget_earlier_tests()
    with _usual_signals() if item.get_closest_marker("signals") else contextlib.nullcontext():
        return (yield)


def _forget_earlier_tests() -> None:
    """A process remembers signals and secrets for good. They would end waits, and mask texts."""
    endings._first_signal = None
    endings._is_urgent = False
    masks.SECRETS.clear()
    masks.PRIVATE.clear()


@contextlib.contextmanager
def _usual_signals() -> Generator[None]:
    """Let signals work in a test and in its child processes, however pytest was started.

    `nohup` ignores SIGHUP, and `&` in a script SIGINT. During all other tests the run keeps that
    protection.
    """
    usual = {signal.SIGHUP: signal.SIG_DFL, signal.SIGINT: signal.default_int_handler}
    ignored = [number for number in usual if signal.getsignal(number) == signal.SIG_IGN]
    for number in ignored:
        signal.signal(number, usual[number])
    yield
    for number in ignored:
        signal.signal(number, signal.SIG_IGN)


@pytest.fixture
def golden(request: pytest.FixtureRequest) -> Callable[[str, str], None]:
    """Compare a text with tests/data/golden/NAME, or with the file of an absolute path;
    `pytest --update-golden` writes that file instead.
    """

    def compare(name: str, text: str) -> None:
        file = GOLDEN / name
        if request.config.getoption("--update-golden"):
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
            return
        advice = (
            f"if that is meant: pytest {request.node.path} --update-golden, "
            f"then read `git diff {file}`"
        )
        if not file.exists():
            pytest.fail(f"there is no golden file {file}; {advice}", pytrace=False)
        before = file.read_text()
        if before != text:
            lines = difflib.unified_diff(
                before.splitlines(),
                text.splitlines(),
                f"golden/{name}",
                "rendered now",
                lineterm="",
            )
            pytest.fail(
                "\n".join([f"{file} differs from what is rendered now; {advice}", *lines]),
                pytrace=False,
            )

    return compare
