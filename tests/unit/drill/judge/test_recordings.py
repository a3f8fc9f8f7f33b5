"""Real runs keep their verdict, the terminal's result and the text of their page."""

from collections.abc import Callable
from html.parser import HTMLParser
from pathlib import Path

import pytest
import recordings
from recordings import RECORDINGS

from kubedrill.drill.judge.words import notes
from kubedrill.drill.report import writer
from kubedrill.drill.run import record_files, rejudge
from kubedrill.drill.run.output import result_screen
from kubedrill.system.terminal.console import Console

_BLOCKS = {"p", "li", "tr", "dt", "div", "summary", "h1", "h2", "h3"}


class PageText(HTMLParser):
    """Collects the text of a page, with a line for each paragraph or row."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self._lines = [""]
        self._is_hidden = False
        self.feed(page)

    def handle_starttag(self, tag: str, attrs: object) -> None:
        self._is_hidden = tag in ("script", "style")
        if tag in _BLOCKS:
            self._lines.append("")

    def handle_data(self, data: str) -> None:
        if not self._is_hidden:
            self._lines[-1] += f" {data}"

    def __str__(self) -> str:
        return "".join(" ".join(line.split()) + "\n" for line in self._lines if line.strip())


@pytest.mark.parametrize("name", RECORDINGS)
def test_a_recording(
    name: str,
    tmp_path: Path,
    golden: Callable[[str, str], None],
    capsys: pytest.CaptureFixture[str],
) -> None:
    recordings.unpack(name, tmp_path)
    saved, samples = rejudge.read(tmp_path)
    run = rejudge.recalculate_figures(saved, samples)
    run = rejudge.judge_record(run, record_files.read_record(tmp_path), samples, tmp_path)
    run = notes.note_failed_requests(run)
    assert (run.verdict, run.cause == "busy") == (
        RECORDINGS[name].verdict,
        RECORDINGS[name].is_starved,
    )
    result_screen.show(run, tmp_path, Console())
    terminal = capsys.readouterr().out.replace(str(tmp_path), "RUN")
    page = PageText(writer.write(run, samples, tmp_path).read_text())
    golden(f"recordings/{name}.txt", f"{terminal}\n--- the page ---\n{page}")
