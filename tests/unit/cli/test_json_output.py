"""With `--json`, standard output is one document."""

import json

import pytest
from command_lines import status_of

from kubedrill.system import paths

Capture = pytest.CaptureFixture[str]
WEAK = paths.repository() / "examples" / "weak.yaml"


def test_findings(capsys: Capture) -> None:
    assert status_of(f"checkup --filename {WEAK} --json") == 1
    findings = json.loads(capsys.readouterr().out)["findings"]
    assert "one-replica" in [finding["rule"] for finding in findings]


def test_labs(capsys: Capture) -> None:
    assert status_of("course storage --list -o json") == 0
    labs = json.loads(capsys.readouterr().out)["labs"]
    assert [lab["name"] for lab in labs] == ["disk-wanted", "new-class", "old-data"]


@pytest.mark.parametrize(
    "line",
    [
        "build",
        "checkpoint first --name lab",
        "course --break",
        "report --trends",
        f"checkup --filename {WEAK} --format sarif",
    ],
)
def test_a_call_that_would_print_no_document_is_refused(line: str, capsys: Capture) -> None:
    assert status_of(f"{line} --json") != 0
    output = capsys.readouterr()
    assert (output.out, "--json" in output.err) == ("", True)
