"""The applications of tests/data/applications, whose right verdicts are known by construction."""

import gzip
import json
import shutil
import tomllib
from dataclasses import dataclass
from pathlib import Path

from kubedrill.drill.results.run import Run

FOLDER = Path(__file__).parents[1] / "data" / "applications"
TRUTH = tomllib.loads((FOLDER / "truth.toml").read_text())


@dataclass(frozen=True)
class Form:
    """The sound or the broken form of an application."""

    application: str
    is_broken: bool

    def __str__(self) -> str:
        return f"{self.application}-{'broken' if self.is_broken else 'sound'}"

    @property
    def verdict(self) -> str:
        return "failed" if self.is_broken else "passed"

    @property
    def recording(self) -> Path:
        return FOLDER / "recorded" / f"{self}.json.gz"

    def write(self, directory: Path) -> Path:
        """Copy the files of this form into a directory, and return its rehearse.yaml."""
        shutil.copy(FOLDER / "redis.yaml", directory)
        copy = shutil.copytree(FOLDER / self.application, directory / self.application)
        if self.is_broken:
            text = (copy / "app.yaml").read_text()
            sound, broken = TRUTH[self.application]["change"]
            assert text.count(sound) == 1
            (copy / "app.yaml").write_text(text.replace(sound, broken))
        return copy / "rehearse.yaml"

    def check_cause(self, run: Run) -> None:
        """A broken form has its true cause, and no other. A sound one has not even a warning."""
        cells = run.table.cells
        if not self.is_broken:
            assert [cell.warnings for cell in cells if cell.warnings] == []
            return
        truth = TRUTH[self.application]
        assert any(truth["failure"] in cell.failures for cell in cells), cells
        failed = [cell for cell in cells if cell.state == "failed"]
        of_rows = [cell for cell in failed if cell.kind != "check"]
        causes = [cause for cell in of_rows for cause in cell.causes] or failed[0].causes[-1:]
        assert [cause for cause in causes if truth["cause"] not in cause] == []
        assert causes

    def record(self, directory: Path) -> None:
        """Keep what the judge needs of a run,
        without its event log and the names of this machine.
        """
        report = json.loads((directory / "report.json").read_text())
        report |= {"steps": [], "events": [], "facts": {}, "machine": "", "parts": []}
        files = {"report.json": json.dumps(report)}
        for file in (
            directory / "record.json",
            directory / "load.json",
            *directory.glob("samples/*"),
        ):
            files[str(file.relative_to(directory))] = file.read_text()
        self.recording.parent.mkdir(exist_ok=True)
        self.recording.write_bytes(gzip.compress(json.dumps(files).encode(), mtime=0))

    def replay(self, directory: Path) -> None:
        """Write the recorded run into a directory."""
        (directory / "samples").mkdir()
        for name, text in json.loads(gzip.decompress(self.recording.read_bytes())).items():
            (directory / name).write_text(text)


FORMS = [Form(name, is_broken) for name in TRUTH for is_broken in (False, True)]
