"""What is published has no secret, log, host of production or output of a probe."""

import re
from dataclasses import replace
from pathlib import Path

import pytest
import report_demo

from kubedrill.cli.commands import drills
from kubedrill.drill.report import publish, writer
from kubedrill.drill.report.summary import compose
from kubedrill.drill.results import observed, private_hosts, run_files
from kubedrill.drill.results.observed import LogLine
from kubedrill.drill.results.run import ClusterEvent, Run
from kubedrill.system import paths
from kubedrill.system.masking import masks
from kubedrill.system.terminal.console import Console

HOST = "db1.prod.example"
PRIVATE_TEXTS = (HOST, "PROBE SAID", "COMPONENT SAID", "A COMMAND")


def store_run(name: str, **changes: object) -> Path:
    """Store a run as another process does, of which this one knows nothing."""
    run, samples = report_demo.failover()
    event = ClusterEvent(5, "Pod shop-1", "Unhealthy", "Readiness probe failed: PROBE SAID")
    run = replace(run, events=(event,), remarks=(f"cannot reach {HOST}",), **changes)
    directory = paths.state() / "runs" / name
    masks.register_hosts([HOST])
    run_files.save(run, directory)
    for probe in samples:
        run_files.write_samples(samples[probe], directory, probe)
    observed.save_log([LogLine(12, "lab-worker-2", "kubelet", "COMPONENT SAID")], directory)
    (directory / "commands.txt").write_text("A COMMAND")
    private_hosts.save(directory)
    writer.write(run, samples, directory)
    masks.PRIVATE.clear()
    return directory


def read_files(directory: Path) -> dict[Path, str]:
    files = [file for file in directory.rglob("*") if file.is_file()]
    return {file.relative_to(directory): file.read_text() for file in files}


def test_the_site_has_public_copies_and_the_runs_stay(capsys: pytest.CaptureFixture[str]) -> None:
    names = {"20261126-021800-drain": "../", "1.37/20261126-021700-hello": "../../"}
    for name in names:
        store_run(name)
    runs, site = paths.state() / "runs", paths.state() / "site"
    stored = read_files(runs)
    drills.publish(Console())
    assert capsys.readouterr().out.splitlines()[-1] == str(site / "index.html")
    assert read_files(runs) == stored
    published = read_files(site)
    for text in PRIVATE_TEXTS:
        assert any(text in content for content in stored.values())
        assert [file for file, content in published.items() if text in content] == []
    for name, path_to_root in names.items():
        page = published[Path(name, "index.html")]
        assert f'href="{name}/index.html"' in published[Path("index.html")]
        assert "cannot reach &lt;host&gt;" in page
        assert f'<script src="{path_to_root}{publish.LIBRARY}"></script>' in page
        assert re.search(r"script-src 'self' (&#39;|')sha256-", page)
        assert len(page) < len(published[Path(publish.LIBRARY)]) / 2


def test_a_run_that_is_damaged_or_has_unknown_hosts_leaves_the_site(
    capsys: pytest.CaptureFixture[str],
) -> None:
    damaged = store_run("20261126-021700-hello")
    twin = store_run("20261126-021800-drain", cluster={"imported": {"like": "production"}})
    drills.publish(Console())
    (damaged / "report.json").write_text("{")
    (twin / private_hosts.FILE).unlink()
    drills.publish(Console())
    assert capsys.readouterr().out.count("not published: ") == 2
    assert not list((paths.state() / "site").glob("2026*"))


def test_a_password_that_an_older_release_stored_is_not_published() -> None:
    report = store_run("20261126-021700-hello") / "report.json"
    report.write_text(report.read_text().replace("cannot reach ", "postgres://shop:Zq7old@"))
    drills.publish(Console())
    published = "".join(read_files(paths.state() / "site").values())
    assert "postgres://shop:<secret>@<host>" in published
    assert "Zq7old" not in published


def test_a_published_page_leads_nowhere_else() -> None:
    earlier = store_run("20261126-021700-hello")
    run: Run = run_files.load(earlier)
    run = replace(
        run,
        verdict="failed",
        ended="it broke",
        invocation=replace(run.invocation, previous=earlier.name),
    )
    directory = earlier.with_name("20261126-021800-hello")
    own_page = writer.write(run, {}, directory).read_text()
    public_page = publish.render_page(run, {}, directory)
    for text in (f'href="../{earlier.name}', compose.READ_THE_LOGS.advice, HOST):
        assert (text in own_page, text in public_page) == (True, False)
    assert publish.FIND_THE_LOGS in public_page
