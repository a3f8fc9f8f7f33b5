"""Store what the judge needs beside a run's report: its record, and the load of the host."""

import json
from dataclasses import asdict
from pathlib import Path

from kubedrill.drill.judge.load import HostLoad, LoadLog
from kubedrill.drill.judge.record import RunRecord
from kubedrill.drill.results import run_files
from kubedrill.system import formats, paths

RECORD_FILE = "record.json"
LOAD_FILE = "load.json"
_FORMAT = 1


def save(record: RunRecord, load: HostLoad, directory: Path) -> None:
    content = {formats.KEY: _FORMAT, **asdict(record)}
    run_files.write_json(directory / RECORD_FILE, json.dumps(content, default=sorted))
    paths.write_atomically(directory / LOAD_FILE, formats.find_adapter(LoadLog).dump_json(load.log))


def read_record(directory: Path) -> RunRecord | None:
    """Return the record of a run; None if a release before 0.12.0 saved the run."""
    try:
        content = formats.read_json(directory / RECORD_FILE)
    except FileNotFoundError:
        return None
    formats.pop_number(content, RECORD_FILE)
    record: RunRecord = run_files.from_json(RunRecord, content)
    return record


def read_load(directory: Path) -> HostLoad:
    return HostLoad(run_files.read_optional(LoadLog, directory / LOAD_FILE))
