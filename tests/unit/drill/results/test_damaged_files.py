"""Each reader of stored files gives a result or a clear error, whatever happened to the file."""

import contextlib
import gzip
import hashlib
import io
import json
import random
import shutil
from collections.abc import Callable, Iterator
from dataclasses import asdict, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from kubedrill.apps.rehearsal.plan.given_limits import read_baseline
from kubedrill.cluster.images.formats import archives
from kubedrill.cluster.images.saved import saved_build
from kubedrill.cluster.nodes.files import tar_of
from kubedrill.cluster.operate import fault_journals
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.report import trends, writer
from kubedrill.drill.report.index import write_index
from kubedrill.drill.report.summary import compose, stored
from kubedrill.drill.results import history, live, nights, run_directories, run_files
from kubedrill.drill.results.run import RunInvocation
from kubedrill.drill.run import rejudge
from kubedrill.learn.course import exam, practice, study
from kubedrill.system import formats, paths, shell
from kubedrill.system.errors import KubedrillError
from kubedrill.system.locks import Owner

DATA = paths.repository() / "tests" / "data"
ODD_VALUES = (None, True, -1, 10**400, float("nan"), float("inf"), "", "\udc80", [], [[]], {"a": 1})
# A file, and a function that reads it.
Case = tuple[Path, Callable[[], object]]
each_count = pytest.mark.parametrize("count", [2, pytest.param(15, marks=pytest.mark.thorough)])


def swap_value(content: Any, chance: random.Random) -> Any:
    if isinstance(content, dict | list) and content and chance.random() < 0.9:
        key = chance.choice(list(content) if isinstance(content, dict) else range(len(content)))
        content[key] = swap_value(content[key], chance)
        return content
    return chance.choice(ODD_VALUES)


def damage(file: Path, count: int) -> Iterator[None]:
    """Write one damaged form of a file after the other."""
    chance = random.Random(139)
    whole = file.read_bytes()
    forms = [b"", bytes(len(whole)), b"null", b"[" * 100_000, b"[" * 500 + b"]" * 500]
    for _ in range(count):
        place = chance.randrange(len(whole))
        forms += [whole[:place], whole[:place] + chance.randbytes(2) + whole[place + 2 :]]
        documents = whole.splitlines() if file.suffix == ".jsonl" else [whole]
        for _ in range(3):
            number = chance.randrange(len(documents))
            swapped = json.dumps(swap_value(json.loads(documents[number]), chance)).encode()
            forms.append(b"\n".join([*documents[:number], swapped, *documents[number + 1 :]]))
    for form in forms:
        file.write_bytes(form)
        yield
    with file.open("wb") as sink:
        sink.truncate(3 * 2**30)  # sparse
    yield
    file.unlink()


@pytest.fixture(autouse=True)
def _own_state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))


def copy_run() -> Path:
    directory = paths.state() / "runs" / "20261127-120000-ha-failover"
    shutil.copytree(DATA / "old_runs" / "late", directory)
    return directory


def store_report() -> Case:
    directory = copy_run()
    return directory / run_files.FILE, lambda: write_index(directory.parent)


def store_previous_run() -> Case:
    directory = copy_run()
    run = replace(run_files.load(directory), invocation=RunInvocation(command="kubedrill measure"))
    later = directory.with_name("20270101-120000-ha-failover")

    def summarize() -> object:
        invocation = replace(run.invocation, previous=stored.find_previous(run, later))
        linked = replace(run, invocation=invocation)
        return compose.summarize(linked, stored.read(linked, later))

    return run_files.save(run, directory), summarize


def store_baseline() -> Case:
    archive = DATA / "rehearsal-e8bfc682.tar.gz"
    shell.run(["tar", "--extract", "--no-same-owner", "--file", str(archive)], cwd=paths.state())
    return paths.state() / run_files.FILE, lambda: read_baseline(paths.state())


def store_history() -> Case:
    for day in (1, 2, 3):
        history.append(
            history.Record(f"2027-01-0{day}", "a", "v1.34.3", "c", "m", "passed", {"took": 1.0})
        )
    page = paths.state() / "trends.html"
    return history.file(), lambda: (trends.write(history.read(), page), history.read_cells())


def store_part() -> Case:
    now = datetime.now(UTC)
    plan = nights.NightPlan("n", (nights.NightCell("row", {"a": "b"}, "job", "drill"),))
    results = (nights.CellResult("row", {"a": "b"}, "passed"),)
    directory = paths.state() / nights.PARTS / "one"
    nights.save_part(nights.NightPart(plan, now, now, "finished", results), directory)
    return directory / nights.RECORD, lambda: nights.find_parts(paths.state())


def store_journal() -> Case:
    journal = Journal.of("lab")
    journal.write(journal.entry("mark", "a fault", "", (), ()))
    (file,) = journal.folder.iterdir()
    return file, lambda: (journal.read(), fault_journals.find_leftover_faults("lab"))


def store_live() -> Case:
    file = paths.state() / live.FILE
    file.write_text(json.dumps(asdict(live.Live("lab", "a", "A.", 1.0, Owner.me(), "fault"))))
    return file, lambda: run_directories.is_in_use(file.parent)


def store_progress() -> Case:
    study.save_progress("lab", study.LabProgress("a", 1.0))
    return fault_journals.lab_file("lab"), lambda: study.load_progress("lab")


def store_best_times() -> Case:
    progress = study.LabProgress("a", 1.0, solved=9.0)
    study.record_solved(progress)
    return paths.state() / "solved-labs.json", lambda: study.record_solved(progress)


def store_exam() -> Case:
    study.save_progress("lab", study.LabProgress(exam.OPEN_LAB_NAME, 1.0))
    file = practice.locate_exam_file("lab")
    file.write_text(json.dumps(asdict(exam.Exam("seed", ["a"], {}))))
    return file, lambda: exam.load_open_exam("lab")


@pytest.mark.parametrize(
    "store",
    [
        store_report,
        store_previous_run,
        store_baseline,
        store_history,
        store_part,
        store_journal,
        store_live,
        store_progress,
        store_best_times,
        store_exam,
    ],
)
@each_count
def test_a_reader_gives_a_result_or_a_clear_error(store: Callable[[], Case], count: int) -> None:
    file, read = store()
    read()
    for _ in damage(file, count):
        with contextlib.suppress(KubedrillError):
            read()


@pytest.mark.parametrize("name", ["report.json", "samples/service.jsonl"])
@each_count
def test_a_damaged_run_is_judged_from_all_its_samples_or_stays(
    name: str, count: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(writer, "render", lambda *_: "a page")
    directory = copy_run()
    file = directory / run_files.FILE
    for _ in damage(directory / name, count):
        inode = file.stat().st_ino
        try:
            _, run = rejudge.rejudge(directory)
        except KubedrillError as error:
            assert str(directory) in error.what  # noqa: PT017
            assert file.stat().st_ino == inode
        else:
            assert name == run_files.FILE or run.figures[-1].samples == 54


@pytest.mark.parametrize("line_count", [None, 0, 53])
def test_missing_samples_are_named(line_count: int | None) -> None:
    directory = copy_run()
    before = (directory / run_files.FILE).read_bytes()
    file = run_files.samples_file(directory, "service")
    file.write_text("".join(file.read_text().splitlines(keepends=True)[:line_count]))
    if line_count is None:
        file.unlink()
    with pytest.raises(KubedrillError, match=r"samples/service\.jsonl"):
        rejudge.rejudge(directory)
    assert (directory / run_files.FILE).read_bytes() == before


def test_an_overlong_line_costs_the_history_no_other_line() -> None:
    file, _ = store_history()
    file.write_bytes(bytes(3 * formats.MAX_LINE_BYTES) + b"\n" + file.read_bytes())
    records, skipped_count = history.parse_history()
    assert (len(records), skipped_count) == (3, 1)


@pytest.mark.parametrize(
    "content", [b"[" * 100_000, b'{"format": Infinity}', b"[{}]", b""], ids=len
)
def test_a_damaged_archive_is_refused(content: bytes, tmp_path: Path) -> None:
    sums = f"{hashlib.sha256(content).hexdigest()}  {saved_build.DESCRIPTION}\n".encode()
    members = {
        f"{saved_build.DIRECTORY}/{saved_build.SUMS}": (sums, 0o644),
        f"{saved_build.DIRECTORY}/{saved_build.DESCRIPTION}": (content, 0o644),
        "manifest.json": (content, 0o644),
    }
    chance = random.Random(139)
    archive = tmp_path / "image.tar"
    for whole in (tar_of(members), gzip.compress(tar_of(members))):
        for size in (len(whole), *chance.sample(range(len(whole)), 10)):
            archive.write_bytes(whole[:size])
            with pytest.raises(KubedrillError):
                archives.convert_with_digests(archive, tmp_path / "copy.tar", "linux/amd64")
            with pytest.raises(KubedrillError):
                saved_build.read(io.BytesIO(whole[:size]), tmp_path, "build.tar")
