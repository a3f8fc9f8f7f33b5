"""A whole rehearsal: check the input, get a cluster, run the drills, and put their cells into one report."""

from __future__ import annotations

import contextlib
import shutil
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from kubedrill import manifest_files, manifest_objects, report
from kubedrill.checkup import component
from kubedrill.clusters import cluster, load
from kubedrill.clusters.cluster import Cluster
from kubedrill.console import Console
from kubedrill.errors import InvalidSpec
from kubedrill.images import archives
from kubedrill.locks import only_one
from kubedrill.providers.nodes import of_role
from kubedrill.rehearsal import play, probes
from kubedrill.rehearsal.deployment import Deployment
from kubedrill.rehearsal.events import EVENTS
from kubedrill.rehearsal.limits import Limits
from kubedrill.rehearsal.manifests import Manifests
from kubedrill.rehearsal.play import Play
from kubedrill.rehearsal.settings import Settings
from kubedrill.report import cells
from kubedrill.results import notes
from kubedrill.results import run as results
from kubedrill.results.run import Cell, Run
from kubedrill.scenario import Scenario, runner
from kubedrill.scenario.pool import Pool

# A kubelet renews its lease after a quarter of its duration, so three renewals in a row must fail before a node is
# NotReady. An autoscaler would need 15 s to give a new workload its minimum of pods.
_TUNED = {
    "controllerManager": {
        "node-monitor-grace-period": "8s",
        "node-monitor-period": "500ms",
        "horizontal-pod-autoscaler-sync-period": "2s",
    },
    "kubeletConfig": {"nodeLeaseDurationSeconds": "8", "nodeStatusUpdateFrequency": "3s"},
}
_ORDER = ("failed", "inconclusive", "passed")


@dataclass(frozen=True)
class Result:
    """A finished rehearsal: its run with the whole table, and the folders of that run and of the one with fixes."""

    run: Run
    folder: Path
    fixed_folder: Path | None = None


class Rehearsal:
    """A rehearsal whose input is valid. Nothing is created before `run`.

    Args:
        drills: those that `--event` names besides EVENTS.

    Raises:
        InvalidSpec: a file, a Service or a limit is not valid.
    """

    def __init__(self, settings: Settings, drills: Sequence[Scenario], console: Console) -> None:
        self._settings, self._drills, self._console = settings, drills, console
        self._events = [name for name in dict.fromkeys(settings.event or EVENTS) if name in EVENTS]
        objects = manifest_objects.objects(manifest_files.read(settings.filename))
        self._manifests = Manifests(objects, settings.namespace)
        for one in self._manifests.placed:
            name = one["metadata"]["name" if one["kind"] == "Namespace" else "namespace"]
            if name in ("drill", "kubedrill"):
                raise one.invalid(f"drills use and delete the namespace {name}")
        there, custom = self._manifests.inventory, self._manifests.has_custom_kinds
        self._probes, self._notes = probes.of(there, settings, operators=custom)
        known = [*EVENTS, *(one.name for one in drills)]
        self._limits = Limits.of(settings.within, self._probes, known, settings.baseline)

    def run(self, name: str, *, keep: bool) -> Result:
        """Rehearse on the cluster of that name, or on a new one. `keep` leaves a new one, with the application."""
        needs = self._needs(named=bool(name))
        for drill in self._drills:
            runner.build(drill, self._console)
        patched = any(one.patch for one in self._manifests.findings)
        twice = self._settings.with_fixes and patched
        with self._cluster(needs, name, keep=keep) as (there, loaded):
            deployment = Deployment(self._manifests, loaded, self._console, borrowed=bool(name), stays=not name)
            run, folder = self._play(there, replace(deployment, stays=not name and not twice), keep=keep)
            fixed_folder = None
            if twice and run.cells:
                self._console.say("the same events again, with the fixes")
                patched_ones = replace(deployment, manifests=self._manifests.fixed())
                fixed, fixed_folder = self._play(there, patched_ones, keep=keep)
                problem = [f"with the fixes: {notes.bare(fixed)}"] if fixed.verdict != "passed" else []
                run = _noted(replace(run, with_fixes=fixed.cells), problem)
        if self._settings.with_fixes and not patched:
            run = _noted(run, ["no change is safe to make for you, so nothing was played with fixes"])
        if patched and run.cells:
            component.write(folder / "fixes", component.files(self._manifests.findings, self._manifests.inventory))
        _write(run, folder)
        report.index(runner.runs())
        return Result(run, folder, fixed_folder)

    def _needs(self, *, named: bool) -> Scenario:
        """Return a drill without a body that needs what all events need."""
        workers = int(self._settings.workers)
        wanted = {"workers": 2} if named else {"workers": workers, "zones": min(3, workers), "extraArgs": _TUNED}
        needs = Scenario(play.NAME, "", "", lambda _: None, wanted)
        for drill in self._drills:
            drill = drill.lenient() if named else drill
            needs = replace(needs, needs=drill.within(needs.needs).needs)
        for drill in () if named else self._drills:
            if misfits := drill.lenient().misfits(needs.spec("rehearsal")):
                raise InvalidSpec(f"{drill.name} needs another cluster than the other events", evidence=misfits)
        return needs

    @contextlib.contextmanager
    def _cluster(self, needs: Scenario, name: str, *, keep: bool) -> Iterator[tuple[Cluster, set[str]]]:
        """Yield a cluster that has the local images, and their full names. A missing image costs no cluster."""
        engine, loaded = cluster.lab(self._console).engine, set[str]()
        pool = Pool(name=name, fresh=not name, keep=keep, merge=False)
        with contextlib.closing(pool):
            with contextlib.ExitStack() as files:

                def read(image: str) -> load.Archive:
                    with self._console.step(f"read {image}"):
                        return files.enter_context(load.found(engine, image))

                found = [*map(read, dict.fromkeys(self._settings.image))]
                loaded = {full for archive in found for full in archive.names}
                local = [one for one in self._manifests.images() if archives.full_name(one) not in ("", *loaded)]
                found += [read(one) for one in local if engine.has_image(one)]
                there = pool.cluster(needs)
                everywhere = (
                    name or keep or self._drills or self._settings.verify or self._manifests.may_use_control_planes
                )
                nodes = there.nodes if everywhere else of_role(there.nodes, "worker")
                for archive in found:
                    with only_one(there.spec.name), self._console.step(f"loaded {', '.join(archive.names)}"):
                        load.distribute(archive, nodes)
            yield there, {full for archive in found for full in archive.names}
            if keep and not name:
                self._console.say(f"the cluster stays; to use it: invoke kubeconfig --merge --name {there.spec.name}")

    def _play(self, there: Cluster, deployment: Deployment, *, keep: bool) -> tuple[Run, Path]:
        """Run the events as one drill, then each further drill. Return the first run, with the cells of all."""
        done = []
        chosen: list[Scenario | None] = [*([None] if self._events else []), *self._drills]
        for number, drill in enumerate(chosen, 1):
            how = replace(deployment, stays=deployment.stays and number == len(chosen))
            body = Play(how, self._probes, self._limits, self._settings, self._notes)
            made = body.around(drill) if drill else body.of_events(self._events)
            parts = None if drill else play.parts(last=how.stays and not keep)
            run, folder = runner.run(made, there, self._console, parts=parts, summary=False)
            done.append((_with_cells(run, body), folder))
            if not body.cells and not drill:  # the application does not even start
                break
        (first, folder), others = done[0], done[1:]
        worst = min((run for run, _ in done), key=lambda run: _ORDER.index(run.verdict))
        table = tuple(cell for run, _ in done for cell in run.cells)
        whole = replace(
            first, cells=table, verdict=worst.verdict, cause=worst.cause, reason=notes.bare(worst), notes=()
        )
        told = []
        for run, place in others:
            page = shutil.copyfile(place / "index.html", folder / f"drill-{run.drill}.html")
            told.append(f"{run.drill}: {run.verdict}; its own report is beside this one: {page.name}")
        if whole.reason.endswith(" cells"):
            whole = replace(whole, reason=_counted(table))
        whole = _noted(whole, [*first.notes, *told])
        _write(whole, folder)
        return whole, folder


def _with_cells(run: Run, body: Play) -> Run:
    """Return a run with its table, and without the words that the table makes needless."""
    reason = notes.bare(run)
    if (
        run.drill == play.NAME
        and body.cells
        and not run.ended
        and (run.verdict != "inconclusive" or run.cause == "busy")
    ):
        reason = _counted(body.cells)
    kept = [one for one in run.notes if not body.cells or not one.startswith(("failed requests", "no pod of "))]
    return _noted(replace(run, cells=tuple(body.cells), reason=reason, notes=()), kept)


def _counted(table: Sequence[Cell]) -> str:
    counts = Counter(cell.state for cell in table)
    return ", ".join(f"{count} {state}" for state, count in counts.most_common()) + f" of {len(table)} cells"


def _noted(run: Run, more: Sequence[str]) -> Run:
    return replace(run, reason="; ".join([run.reason, *more]), notes=(*run.notes, *more))


def _write(run: Run, folder: Path) -> None:
    sampled = [lane.name for lane in run.lanes if results.samples_file(folder, lane.name).exists()]
    results.save(run, folder)
    report.write(run, {name: results.read_samples(folder, name) for name in sampled}, folder)
    (folder / "summary.md").write_bytes(cells.markdown(run).encode("utf-8", "replace"))
