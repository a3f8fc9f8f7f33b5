"""Seconds that tests take: measured ones, else estimates.

`pytest --record-times` stores those of a run. For a run that wrote JUnit files:

    cd tests && python -m planning.times FILE.xml ...
"""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from xml.etree import ElementTree

from planning import estimates
from planning.names import matches, shorten

MEASURED = Path(__file__).with_name("measured.json")


def load(file: Path = MEASURED) -> dict[str, float]:
    """Return the measured seconds of tests, each with the fixtures that it set up and ended."""
    return json.loads(file.read_text())


def record(seconds: Mapping[str, float], file: Path = MEASURED) -> None:
    """Store measured seconds in place of older ones. Unit tests are left out."""
    stored = load(file)
    for test, took in seconds.items():
        if not test.startswith("unit/"):
            stored[test] = round(took, 1)
    file.write_text(json.dumps(stored, indent=0, sort_keys=True) + "\n")


def read_junit(file: Path) -> dict[str, float]:
    """Return the seconds of the tests that passed, from a file of `pytest --junitxml`."""
    seconds = {}
    for case in ElementTree.parse(file).iter("testcase"):
        outcomes = {child.tag for child in case}
        if outcomes & {"failure", "error", "skipped"} or "name" not in case.attrib:
            continue
        package, _, module_and_classes = case.attrib["classname"].partition(".test_")
        module, *classes = module_and_classes.split(".")
        path = f"{package.replace('.', '/')}/test_{module}.py"
        node_id = "::".join([path, *classes, case.attrib["name"]])
        seconds[shorten(node_id)] = float(case.attrib["time"])
    return seconds


def estimate_test(test: str) -> float:
    """Return the seconds for a test that was never measured."""
    for pattern, seconds in estimates.TESTS.items():
        if matches(test, [pattern]):
            return seconds
    return estimates.USUAL


def estimate_builds(tests: Sequence[str]) -> float:
    """Return the seconds for what these tests build on a new machine."""
    total = 0
    for pattern, seconds in estimates.BUILDS.items():
        if any(matches(test, [pattern]) for test in tests):
            total += seconds
    return total


if __name__ == "__main__":
    for argument in sys.argv[1:]:
        record(read_junit(Path(argument)))
