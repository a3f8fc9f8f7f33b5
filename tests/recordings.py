"""Record real runs, which the unit tests judge again: python tests/recordings.py NAME...

Each run must have its known verdict, and `report --again` must leave its report.json as it is.
Afterwards, update the golden files of tests/unit/drill/judge/test_recordings.py.
"""

import json
import lzma
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from kubedrill.drill.results import run_files
from kubedrill.drill.run import rejudge
from kubedrill.system import paths

DIRECTORY = Path(__file__).parent / "data" / "recordings"
_KEPT_FILES = ("report.json", "record.json", "observed.json", "load.json", "samples/*.jsonl")
# A tenth of a millisecond is enough. All further digits would be most of a recording's size.
_LONG_FRACTION = re.compile(r"(?<=\d\.\d{4})\d+(?=[,}\]\s])")
_HOGS_FOR_EACH_CORE = 8
_DRILLS = "tests/cluster/drills/test_drills.py::"
_SELFHOSTING = "tests/cluster/drills/test_selfhosting_single.py::"
_CONTROL = f"{_DRILLS}test_without_its_remedy_it_fails"


class Recording(NamedTuple):
    """A run, and how it is made: by a test on a cluster, or by these words after `scenario`."""

    drill: str
    verdict: str
    test: str = ""
    words: str = ""
    is_starved: bool = False


RECORDINGS = {
    "drain": Recording("drain", "passed", f"{_DRILLS}test_the_drill_passes[drain]"),
    "node-failure": Recording(
        "node-failure", "passed", f"{_DRILLS}test_the_drill_passes[node-failure]"
    ),
    "ha-failover": Recording(
        "ha-failover", "passed", f"{_DRILLS}test_the_drill_passes[ha-failover]"
    ),
    "drain-control": Recording(
        "drain-control", "failed", f"{_CONTROL}[drain: one replica, no budget, and it ends at once]"
    ),
    "node-failure-control": Recording(
        "node-failure-control", "failed", f"{_CONTROL}[node-failure: one replica]"
    ),
    "ha-failover-control": Recording(
        "ha-failover-control", "failed", f"{_CONTROL}[ha-failover: no load balancer]"
    ),
    "selfhosting": Recording(
        "selfhosting-single",
        "passed",
        f"{_SELFHOSTING}test_the_drill_passes_and_leaves_static_pods",
    ),
    "selfhosting-control": Recording(
        "selfhosting-control",
        "failed",
        f"{_SELFHOSTING}test_without_the_checkpoint_the_cold_boot_fails_and_is_healed",
    ),
    "runbook": Recording("maintenance", "passed", words="--fresh --setting controlPlanes=1"),
    "search": Recording(
        "explore",
        "passed",
        words="--apply examples/ledger.yaml --seed 1 --minutes 0.5 --setting controlPlanes=1",
    ),
    "starved": Recording("drain", "inconclusive", words="--fresh", is_starved=True),
}


def unpack(name: str, directory: Path) -> None:
    """Write the files of a recorded run into a directory."""
    files = json.loads(lzma.decompress((DIRECTORY / f"{name}.json.xz").read_bytes()))
    for path, text in files.items():
        paths.write_atomically(directory / path, text)


def record(names: Sequence[str]) -> None:
    # Tests of one module share their cluster.
    of_tests = [name for name in names if RECORDINGS[name].test]
    if of_tests:
        state = _choose_new_state()
        tests = [RECORDINGS[name].test for name in of_tests]
        subprocess.run([sys.executable, "-m", "pytest", *tests], check=False)
        for name in of_tests:
            _pack(name, state)
    for name in names:
        if name not in of_tests:
            state = _choose_new_state()
            _run_scenario(RECORDINGS[name], state)
            _pack(name, state)


def _choose_new_state() -> Path:
    """Return a state directory without earlier runs. It stays, to look at what went wrong."""
    state = tempfile.mkdtemp(prefix="kubedrill-recording-")
    os.environ["XDG_STATE_HOME"] = state
    return Path(state)


def _run_scenario(recording: Recording, state: Path) -> None:
    words = ["scenario", recording.drill, *recording.words.split()]
    with subprocess.Popen([sys.executable, "-m", "kubedrill", *words]) as drill:
        if recording.is_starved:
            _starve(drill, state)


def _starve(drill: subprocess.Popen[bytes], state: Path) -> None:
    """Take the cores for half a minute, once the drill has begun to measure."""
    while drill.poll() is None and not any(state.rglob("samples")):
        time.sleep(0.5)
    time.sleep(3)
    hog = ["timeout", "30", "sh", "-c", "while :; do :; done"]
    count = _HOGS_FOR_EACH_CORE * (os.process_cpu_count() or 1)
    # The kernel shares the cores between sessions first.
    for process in [subprocess.Popen(hog, start_new_session=True) for _ in range(count)]:
        process.wait()


def _pack(name: str, state: Path) -> None:
    recording = RECORDINGS[name]
    directory = max(state.glob(f"kubedrill/runs/*[0-9]-{recording.drill}"))
    report = (directory / run_files.FILE).read_bytes()
    run, _ = rejudge.rejudge(directory)
    if run.verdict != recording.verdict:
        print(f"{name}: not recorded, since it is {run.verdict}: {directory}")
        return
    if (directory / run_files.FILE).read_bytes() != report:
        (directory / "report.first.json").write_bytes(report)
        print(f"{name}: not recorded, since judging it again changes its report: {directory}")
        return
    files = {}
    for pattern in _KEPT_FILES:
        for file in sorted(directory.glob(pattern)):
            text = _LONG_FRACTION.sub("", file.read_text())
            for path, word in ((state, "STATE"), (paths.repository(), "CLONE"), (Path.home(), "~")):
                text = text.replace(f"{path}/", f"{word}/")
            files[str(file.relative_to(directory))] = text
    packed = lzma.compress(json.dumps(files).encode())
    paths.write_atomically(DIRECTORY / f"{name}.json.xz", packed)
    print(f"{name}: recorded in {len(packed) // 1024} KiB")


if __name__ == "__main__":
    if not sys.argv[1:] or not RECORDINGS.keys() >= set(sys.argv[1:]):
        sys.exit(f"name some of these recordings: {' '.join(RECORDINGS)}")
    record(sys.argv[1:])
