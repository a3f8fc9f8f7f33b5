"""The domains and topics by which labs are ordered, and by which the exam is weighted."""

from __future__ import annotations

import functools
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Domain:
    """Part of the curriculum. Texts are given by language.

    Args:
        weight: its share of an exam's score, in percent.
    """

    name: str
    weight: int
    title: Mapping[str, str]
    topics: Mapping[str, Mapping[str, str]]


@functools.cache
def domains() -> Mapping[str, Domain]:
    """Return all domains by name, the heaviest first."""
    data = tomllib.loads(Path(__file__).with_suffix(".toml").read_text("utf-8"))
    return {name: Domain(name, **fields) for name, fields in data.items()}


def topics() -> Mapping[str, Domain]:
    """Return the domain of each topic."""
    return {topic: domain for domain in domains().values() for topic in domain.topics}
