"""Every drill, command and flag of a release still works."""

from __future__ import annotations

import contextlib
import functools
import types
from collections.abc import Callable, Iterator
from typing import Any

import promises
import pytest

from kubedrill.cli import tasks
from kubedrill.scenario import discovery, pytest_plugin


def test_released_drills_take_their_parameters() -> None:
    bodies = {drill.name: drill.body for drill in discovery.drills(discovery.built_in_directory())}
    drills = types.SimpleNamespace(**bodies)
    broken = []
    for promise in promises.read_promises("drills")["shipped"]:
        if problem := promises.check_name(drills, promise):
            broken.append(f"{promise}: {problem}")
    assert not broken, "\n".join(broken)


def test_released_commands_flags_and_letters_keep_their_meaning() -> None:
    commands = promises.list_flags(tasks)
    released = promises.read_promises("command")
    assert released.keys() - commands.keys() == set()
    broken = []
    for command, flags in released.items():
        broken += [f"{command} {flag}" for flag in flags if flag not in commands[command]]
    assert "-o --slow" in released["scenario"]
    assert not broken, "\n".join(broken)


def test_released_options_of_pytest_stay() -> None:
    released = set(promises.read_promises("pytest")["options"])
    assert released - set(promises.list_pytest_options(pytest_plugin)) == set()


def _accept_engine(function: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(function)
    def call(*values: Any, **named: Any) -> Any:
        if "engine" in named:
            named["docker"] = named.pop("engine")
        return function(*values, **named)

    return call


class _Provider:
    def __init__(self) -> None:
        self.name = "docker"

    @_accept_engine
    def start(self, node: str, docker: str = "", *, timeout: float = 1) -> None:
        raise AssertionError("the check ran the function")

    @_accept_engine
    @contextlib.contextmanager
    def paused(self, docker: str) -> Iterator[None]:
        raise AssertionError("the check ran the function")
        yield


@pytest.mark.parametrize(
    ("promise", "problem"),
    [
        ("Provider()", ""),
        ("Provider.name", ""),
        ("Provider.start(node)", ""),
        ("Provider.start(node, engine=..., *, timeout=...)", ""),
        ("Provider.paused(engine)", ""),
        ("Provider.port", "is missing"),
        ("Platform.name", "is missing"),
        ("Provider.start(node, *, retries=...)", "unexpected keyword argument 'retries'"),
        ("Provider.start(node=...)", "missing 1 required"),
        ("Provider.start(engine, node)", "has moved"),
        ("Provider.start(node, docker=..., timeout=...)", "positional arguments"),
    ],
)
def test_a_broken_promise_is_found(
    promise: str,
    problem: str,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(promises, "is_ours", lambda cls: cls is _Provider)
    found = promises.check_name(types.SimpleNamespace(Provider=_Provider), promise)
    assert problem in found
    assert bool(found) == bool(problem)
