"""Stored data that is empty or has a nonsensical format is called damaged."""

from pathlib import Path

import pytest

from kubedrill.drill.results import nights
from kubedrill.system import formats
from kubedrill.system.errors import KubedrillError


@pytest.mark.parametrize("written", ["", "two", 0, -1, 1.5, True, None, [2]])
def test_a_format_that_is_no_number_is_damage(written: object) -> None:
    with pytest.raises(KubedrillError, match="the record is damaged"):
        formats.pop_number({"format": written}, "the record")


def test_an_empty_file_is_called_empty(tmp_path: Path) -> None:
    (tmp_path / "report.json").write_text("\n")
    with pytest.raises(ValueError, match="it is empty"):
        formats.read_json(tmp_path / "report.json")


def test_a_part_of_a_night_without_a_schema_is_damaged(tmp_path: Path) -> None:
    part = tmp_path / nights.PARTS / "job"
    part.mkdir(parents=True)
    (part / nights.RECORD).write_text("{}")
    assert "damaged" in nights.find_parts(tmp_path).unreadable["job"]
