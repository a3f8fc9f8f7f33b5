"""Show components as tables or JSON."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass
from itertools import groupby
from typing import Any

from kubedrill.inspect import explain
from kubedrill.inspect.model import Component, Gate

COLUMNS = ("component", "started by", "state", "version", "on/off", "gates set")
_WORDS = {"running": "running", "down": "DOWN", "absent": "not here", "unknown": "unknown"}
_SHOWN = 6  # gates that are shown by name; others are only counted


@dataclass(frozen=True)
class Block:
    """A heading, with a table or lines below it."""

    heading: str
    columns: tuple[str, ...] = ()
    rows: tuple[tuple[str, ...], ...] = ()
    lines: tuple[str, ...] = ()


def blocks(components: Sequence[Component], *, detailed: bool, explained: bool) -> Iterator[Block]:
    """Yield the blocks to print for some components.

    Args:
        components: sorted by node.
        explained: with `detailed`, also explain flags and fields.
    """
    if not detailed:
        yield from overview(components)
        return
    for component in components:
        yield from details(component, explained=explained)


def as_data(one: Component, *, explained: bool) -> dict[str, Any]:
    """Return a component as data for JSON: the fields of the dataclass,
    and explanations of flags if wanted.
    """
    found = asdict(one)
    for flag in found["flags"] if explained else ():
        flag["explanation"] = explain.flag(one.name, flag["name"])
    return found


def overview(components: Sequence[Component]) -> Iterator[Block]:
    """Yield a block for each node, with a line for each of its components."""
    for node, found in groupby(components, key=lambda component: component.node):
        each = list(found)
        if all(component.state == "unknown" for component in each):
            names = ", ".join(component.name for component in each)
            yield Block(node, lines=(f"{each[0].why}; state unknown: {names}",))
        else:
            # Reasons are too long for a column, so they are printed below the table.
            reasons = tuple(
                f"  {component.name}: {component.why}"
                for component in each
                if component.healthy is False
            )
            yield Block(node, COLUMNS, tuple(_line(component) for component in each), reasons)


def details(one: Component, *, explained: bool) -> Iterator[Block]:
    """Yield blocks with everything about a component,
    and explanations of flags and fields if wanted.
    """
    where = f"{one.name} on {one.node}: {_state(one)}"
    facts = [
        (
            "started by",
            f"{one.started}{f' ({one.started.told_by})' if one.started.told_by else ''}",
        ),
        ("version", f"{one.version} ({one.version_from})" if one.version else ""),
        ("PID", f"{one.pid}" if one.pid else ""),
        ("pod", one.pod),
        ("image", one.image),
        ("gates", _gates(one)),
    ]
    yield Block(where, ("", ""), tuple((f"  {name}", text) for name, text in facts if text))
    if one.checks:
        checks = tuple(
            (f"  {c.name}", c.source, f"{'' if c.ok else 'FAILS: '}{c.answer}") for c in one.checks
        )
        yield Block("", ("  health", "read from", "answer"), checks)
    if one.files:
        files = tuple(
            (f"  {file.purpose}", file.path, _there(file.exists, file.place)) for file in one.files
        )
        yield Block("", ("  file", "path", "exists"), files)
    flags = [
        (f"--{flag.name}", flag.value, explain.flag(one.name, flag.name)) for flag in one.flags
    ]
    yield from _values_of("flag", one.flags_from, flags, explained=explained)
    shown = [gate for gate in one.gates if gate.differs or gate.set_by]
    if shown:
        gates = tuple(
            (f"  {g.name}", g.stage or "GA", *_is_and_default(g), g.set_by or "unknown")
            for g in shown
        )
        yield Block("", ("  gate", "stage", "is", "default", "set by"), gates)
    yield from _sources(one, explained=explained)


def _line(component: Component) -> tuple[str, ...]:
    on = sum(gate.on for gate in component.gates)
    # A node may have several pods of CoreDNS, which the end of the pod's name distinguishes.
    name = component.name
    if name == "coredns" and component.pod:
        name += f" {component.pod.rpartition('-')[2]}"
    gates = "-"
    if component.gates:
        gates = f"{on}/{len(component.gates) - on}"
    elif component.gates_from:
        gates = "unknown"
    state = (
        "UNHEALTHY"
        if component.state == "running" and not component.healthy
        else _WORDS[component.state]
    )
    return name, _started(component), state, component.version or "-", gates, _set(component)


def _started(component: Component) -> str:
    # The name of a static pod only repeats the names of component and node.
    if component.started.kind == "static pod":
        return "static pod"
    return str(component.started).removeprefix("systemd ")


def _state(component: Component) -> str:
    if component.state == "running":
        return "running" if component.healthy else f"running, not healthy: {component.why}"
    return f"{_WORDS[component.state]}: {component.why}"


def _set(component: Component) -> str:
    named = [
        f"{'+' if gate.on else '-'}{gate.name}"
        for gate in component.gates
        if gate.set_by or gate.differs
    ]
    if len(named) > _SHOWN:
        return f"{', '.join(named[:_SHOWN])} and {len(named) - _SHOWN} more"
    return ", ".join(named)


def _gates(component: Component) -> str:
    if not component.gates:
        return f"unknown: {component.gates_from}" if component.gates_from else ""
    on = sum(gate.on for gate in component.gates)
    differing = sum(gate.differs for gate in component.gates)
    named = sum(bool(gate.set_by) for gate in component.gates)
    told = sum(gate.default is not None for gate in component.gates)
    default = f", {differing} of {told} known defaults changed" if told else ""
    return (
        f"{on} on, {len(component.gates) - on} off; {named} set{default} ({component.gates_from})"
    )


def _is_and_default(gate: Gate) -> tuple[str, str]:
    return str(gate.on).lower(), "unknown" if gate.default is None else str(gate.default).lower()


def _there(exists: bool | None, place: str) -> str:
    if exists is None:
        return f"unknown: no response from the {place}"
    if not exists:
        return "no"
    return {
        "node": "yes",
        "container": "yes, mounted into its container",
        "API": "yes, in the API",
    }[place]


def _values_of(
    what: str, place: str, values: Sequence[tuple[str, str, str]], *, explained: bool
) -> Iterator[Block]:
    """Yield names and values: as a table, or as lines with an explanation below each."""
    if not values:
        return
    if not explained:
        yield Block(
            "",
            (f"  {what}", f"value ({place})"),
            tuple((f"  {name}", value) for name, value, _ in values),
        )
        return
    lines = [f"\n  {what}s ({place})"]
    for name, value, text in values:
        lines.append(f"    {name}{'=' if what == 'flag' else ': '}{value}")
        lines += [f"        {text}"] if text else []
    yield Block("", lines=tuple(lines))


def _sources(component: Component, *, explained: bool) -> Iterator[Block]:
    told = tuple(
        (
            f"  {source.name}",
            source.source or "-",
            _amount(source.content) if source.answered else "MISSING",
            source.note,
        )
        for source in component.sources
    )
    if told:
        yield Block("", ("  in effect", "read from", "content", "note"), told)
    for source in component.sources:
        if isinstance(source.content, str):
            yield Block(
                f"  {source.name}",
                lines=tuple(f"    {line}" for line in source.content.splitlines()),
            )
            continue
        if source.name not in ("configz", "config dump"):
            continue
        values = [
            (name, explain.value(source.content, name), text)
            for name, text in explain.fields(component.name).items()
        ]
        known = [(name, value, text) for name, value, text in values if value is not None]
        yield from _values_of(
            "field", f"{source.name}; all fields: --json", known, explained=explained
        )


def _amount(content: object) -> str:
    if isinstance(content, str):
        return f"{len(content.splitlines())} lines"
    return f"{len(content)} entries" if isinstance(content, dict | list) else ""
