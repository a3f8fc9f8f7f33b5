"""Store what the judge needs beside a run's report: its record, and the load of the host."""

import json
from dataclasses import asdict
from pathlib import Path

from kubedrill.drill.judge.load import HostLoad, LoadLog
from kubedrill.drill.judge.record import RunRecord
from kubedrill.drill.results import run_files
from kubedrill.system import formats, paths
from kubedrill.system.masking.masks import SECRETS

RECORD_FILE = "record.json"
LOAD_FILE = "load.json"
_FORMAT = 2


def save(record: RunRecord, load: HostLoad, directory: Path) -> None:
    paths.write_atomically(directory / RECORD_FILE, render(record))
    paths.write_atomically(directory / LOAD_FILE, formats.find_adapter(LoadLog).dump_json(load.log))


def render(record: RunRecord) -> str:
    # Masked as data and not as JSON, so that no password can change the value of an enum.
    return json.dumps({formats.KEY: _FORMAT, **asdict(SECRETS.in_data(record))}) + "\n"


def read_record(directory: Path) -> RunRecord | None:
    """Return the record of a run; None if it has none from which today's judge could judge it."""
    try:
        content = formats.read_json(directory / RECORD_FILE)
    except FileNotFoundError:
        return None
    # Format 1 lacks the user's Services.
    if formats.pop_number(content, RECORD_FILE, newest=_FORMAT) < _FORMAT:
        return None
    record: RunRecord = run_files.from_json(RunRecord, content)
    return record


def read_load(directory: Path) -> HostLoad:
    return HostLoad(run_files.read_optional(LoadLog, directory / LOAD_FILE))
