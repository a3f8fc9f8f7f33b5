"""A fault's change is taken out of a text, and later edits stay."""

from __future__ import annotations

import json

import pytest
import yaml

from kubedrill.faults.merge import Overlap, take_back

BEFORE = """\
# ours
command:
- api
- --v=2
- --gates=A=true
volumes:
- name: certs
  path: /pki
"""
WRITTEN = BEFORE.replace("- --v=2\n", "- --log=/x\n- --gates=B=true\n- --v=9\n").replace(
    "volumes:\n", "volumes:\n- {name: log, path: /x}\n"
)
EDITS = {
    "a flag beside ours": ("- api\n", "- api\n- '--prefix=office:'  # SSO\n"),
    "a flag that we have too": ("- api\n", "- api\n- --gates=C=true\n"),
    "a removed flag": ("- --gates=A=true\n", ""),
    "a changed volume": ("/pki", "/other"),
    "a new volume": ("  path: /pki\n", "  path: /pki\n- name: mine\n  path: /mine\n"),
    "a new key": ("# ours\n", "# mine\npriority: 1\n"),
}


@pytest.mark.parametrize(("old", "new"), EDITS.values(), ids=EDITS)
def test_an_edit_stays(old: str, new: str) -> None:
    merged = take_back(BEFORE, WRITTEN, WRITTEN.replace(old, new))
    assert sorted(merged.splitlines()) == sorted(BEFORE.replace(old, new).splitlines())
    assert take_back(BEFORE, WRITTEN, merged) == merged, "an undo may run twice"


def test_without_edits_the_text_is_as_before() -> None:
    assert take_back(BEFORE, WRITTEN, WRITTEN) == BEFORE


def test_another_tool_has_rewritten_it() -> None:
    data = yaml.safe_load(WRITTEN)
    data["command"][1:] = sorted([*data["command"][1:], "--mine"])
    merged = json.loads(take_back(BEFORE, WRITTEN, json.dumps(data)))
    assert sorted(merged["command"]) == ["--gates=A=true", "--mine", "--v=2", "api"]
    assert merged["volumes"] == [{"name": "certs", "path": "/pki"}]


def test_a_value_that_replaced_ours_stays() -> None:
    merged = take_back(BEFORE, WRITTEN, WRITTEN.replace("--v=9", "--v=4"))
    assert merged == BEFORE.replace("--v=2", "--v=4")
    assert take_back("a: 1\nb: 1\n", "a: 2\nb: 2\n", "a: 3\nb: 2\n") == "a: 3\nb: 1\n"


def test_keys_that_the_fault_added_or_removed() -> None:
    assert take_back("a: 1\nb: 1\n", "a: 1\nc: 1\n", "a: 5 # five\nc: 1\n") == "a: 5 # five\nb: 1\n"


def test_a_text_inside_an_object() -> None:
    before = "data:\n  Corefile: |\n    errors\n    health\n    cache 30\nkind: ConfigMap\n"
    written = before.replace("errors", "terrors")
    merged = take_back(before, written, written.replace("30", "60"))
    assert yaml.safe_load(merged) == yaml.safe_load(before.replace("30", "60"))


def test_other_text_goes_by_its_lines() -> None:
    assert take_back("a\nb\nc\n", "a\nX\nc\n", "top\na\nX\nC\n") == "top\na\nb\nC\n"
    assert take_back("a\nb\nc\nd\n", "a\nX\nc\nd\n", "a\nb\nc\nD\n") == "a\nb\nc\nD\n"


@pytest.mark.parametrize(
    ("before", "written", "current"),
    [
        ("a\nb\n", "a\nX\n", "a\nY\n"),
        ("a\nb\nc\n", "a\nc\n", "a\nB\nc\n"),
        ("a\nb", "a\nX\n", "a\nX\nc\n"),
        (BEFORE, WRITTEN, f"{WRITTEN}broken: [\n"),
    ],
    ids=["the same line", "the same gap", "no line end", "no YAML any more"],
)
def test_edits_that_cannot_be_told_apart(before: str, written: str, current: str) -> None:
    with pytest.raises(Overlap):
        take_back(before, written, current)
