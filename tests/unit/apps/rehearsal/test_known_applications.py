"""The recorded evidence of real rehearsals gives the verdicts that are known by construction."""

from pathlib import Path

import pytest
from known_applications import FORMS, Form

from kubedrill.drill.run import record_files, rejudge


@pytest.mark.parametrize("form", FORMS, ids=str)
def test_a_recording(form: Form, tmp_path: Path) -> None:
    form.replay(tmp_path)
    run, samples = rejudge.read(tmp_path)
    run = rejudge.judge_record(run, record_files.read_record(tmp_path), samples, tmp_path)
    assert run.verdict == form.verdict
    form.check_cause(run)
