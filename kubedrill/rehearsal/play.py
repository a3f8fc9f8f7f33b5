"""One run of a rehearsal as a drill: apply the application, play events on it, and judge each cell."""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from kubedrill import paths, shell
from kubedrill.errors import CommandFailed
from kubedrill.host import cache, kubectl
from kubedrill.probes import in_pod
from kubedrill.probes.access import Access
from kubedrill.probes.base import Probe
from kubedrill.probes.own_service import OwnService
from kubedrill.probes.read import ApiRead
from kubedrill.rehearsal import judging
from kubedrill.rehearsal.application import Application
from kubedrill.rehearsal.deployment import Deployment
from kubedrill.rehearsal.events import EVENTS, Part
from kubedrill.rehearsal.judging import COMPLETES, VERIFY, Judge
from kubedrill.rehearsal.limits import Limits
from kubedrill.rehearsal.probes import service_of
from kubedrill.rehearsal.settings import Settings
from kubedrill.results.run import Cell, Lane
from kubedrill.scenario import Scenario
from kubedrill.scenario.caretaker import Caretaker
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.measure import duration
from kubedrill.scenario.monitor import Monitor
from kubedrill.scenario.run_verdict import Inconclusive, Unmet
from kubedrill.scenario.runner import Parts

NAME = "rehearse"
# Seconds. Quicker requests mostly wait for each other, and take little of a core.
_SLOW = 0.05
_TITLE = "Play failures on your application, and measure what the clients of each Service see."


class _OfServices(Monitor):
    """Samples the user's Services, and reads of the API. The other probes would only take the host's CPU."""

    def _probes(self, way: Access, run: str) -> list[Probe]:
        lane = Lane("api-read", "API read, new connections", self._interval, "read", "new")
        return [ApiRead(lane, way.endpoint())]

    def doubts(self) -> list[str]:
        """An application that does not start fails, although nothing was sampled."""
        return super().doubts() if self.names() else []

    def _pod_lanes(self) -> list[in_pod.PodLane]:
        return [one for one in super()._pod_lanes() if one.own]


class _BeforeDeletion(Caretaker):
    """Leaves the probe pod in a cluster that is deleted next."""

    def clear(self, lab: Lab) -> None:
        pass


def parts(*, last: bool) -> Parts:
    """Return what runs the events. `last` says that the cluster is deleted afterwards."""
    return Parts(Lab, _OfServices, _BeforeDeletion if last else Caretaker)


@dataclass
class Play:
    """The body of one run. After the run, `cells` has its part of the table."""

    deployment: Deployment
    probes: Mapping[str, OwnService]
    limits: Limits
    settings: Settings
    notes: Sequence[str] = ()
    cells: list[Cell] = field(default_factory=list)
    _parts: dict[str, list[Part]] = field(default_factory=dict)
    _problems: dict[tuple[str, str], str] = field(default_factory=dict)

    def of_events(self, events: Sequence[str]) -> Scenario:
        """Return the drill that plays these of EVENTS, one after another."""

        def body(lab: Lab) -> None:
            with self._application(lab) as app:
                with app.starting():
                    lab.baseline(3, inside=lab.control_planes()[0].name, every=duration(self.settings.interval))
                    app.await_normal("all Services respond")
                for event in events:
                    if not self._play(lab, app, event):
                        break
                self._judge(lab, events)

        return Scenario(NAME, _TITLE, "", body)

    def around(self, drill: Scenario) -> Scenario:
        """Return any drill with the application in its cluster. The whole drill is one event."""

        def body(lab: Lab) -> None:
            with self._application(lab) as app:
                self._verify_before(lab, drill.name)
                began = lab.now()
                drill.body(lab)
                if not any(probe.lane in lab.monitor.samples() for probe in self.probes.values()):
                    raise Inconclusive(f"{drill.name} has no probe pod, or does not call lab.verify()")
                hit = [row for row, probe in self.probes.items() if lab.services.watched.was_hit(probe.lane)]
                self._parts[drill.name] = [Part(drill.name, began, hit, end=lab.now())]
                app.await_start()
                self._verify_after(lab, drill.name)
                self._judge(lab, [drill.name])

        return replace(drill, body=body)

    @contextlib.contextmanager
    def _application(self, lab: Lab) -> Iterator[Application]:
        app = Application(lab, self.probes, duration(self.settings.timeout))
        for note in self.notes:
            lab.note(note)
        with self.deployment.applied(lab):
            app.await_start()
            for probe in self.probes.values():
                lab.add_service(probe)
            lab.say(f"probes: {', '.join(probe.name for probe in self.probes.values())}")
            with self.deployment.admitting(lab, self.probes.values()):
                yield app

    def _play(self, lab: Lab, app: Application, event: str) -> bool:
        """Play an event. Return whether the application is as before, so that another one can follow."""
        lab.say(f"{event}: {EVENTS[event].__doc__}")
        self._verify_before(lab, event)
        parts = self._parts[event] = []
        try:
            for part in EVENTS[event](lab, app):
                for earlier in parts[-1:]:
                    earlier.end = part.start
                parts.append(part)
                if len(parts) == 1:
                    lab.hold(1)  # an outage begins with the requests that are open at the fault
        except Unmet as error:
            self._problems[COMPLETES, event] = str(error)
            return False
        finally:
            for last in parts[-1:]:
                last.end = lab.now()
        if blocked := [part.blocked for part in parts if part.blocked]:
            self._problems[COMPLETES, event] = blocked[0]
        self._verify_after(lab, event)
        return True

    def _verify_before(self, lab: Lab, event: str) -> None:
        if self.settings.verify and (problem := self._verify(lab, event, "before")):
            if not self._parts:
                raise Inconclusive(f"before any fault, {problem}")
            self._problems[VERIFY, event] = f"even before the event, {problem}"

    def _verify_after(self, lab: Lab, event: str) -> None:
        if self.settings.verify and (VERIFY, event) not in self._problems:
            self._problems[VERIFY, event] = self._verify(lab, event, "after")

    def _verify(self, lab: Lab, event: str, when: str) -> str:
        """Run the user's check once. Return why it failed; '' if it passed. Its kubectl reaches only this cluster."""
        with cache.workplace(paths.cache()) as folder:
            (folder / "kubeconfig").write_text(lab.cluster.admin_conf())
            env = {"KUBECONFIG": str(folder / "kubeconfig"), "KUBEDRILL_EVENT": event, "KUBEDRILL_WHEN": when}
            env["KUBEDRILL_NAME"] = lab.cluster.spec.name
            if not shutil.which("kubectl"):
                env["PATH"] = os.pathsep.join([os.environ.get("PATH", ""), str(Path(kubectl.program()).parent)])
            limit, command = duration(self.settings.timeout), ["sh", "-c", self.settings.verify]
            try:
                said = shell.run(command, env=env, cwd=self.settings.directory, check=False, timeout=limit)
            except CommandFailed:
                return f"--verify did not end within {limit:g} s"
        last = " | ".join(said.output.strip().splitlines()[-3:])[-300:]
        problem = f"--verify ended with status {said.status}{f': {last}' if last else ''}" if said.status else ""
        lab.say(f"{when} {event}, {problem or '--verify passes'}")
        return problem

    def _judge(self, lab: Lab, events: Sequence[str]) -> None:
        lab.verify()
        figures = [lab.figures(probe.lane) for probe in self.probes.values()]
        usual = [one.latency.get("before", {}).get("p50", 0) for one in figures]
        if sum(seconds for seconds in usual if seconds > _SLOW) > figures[0].interval:
            lab.note(
                "the probes' requests are slow even at rest, and may overload this host; to send fewer: --interval"
            )
        judge, cells = Judge(lab, self.probes, self.limits, self.deployment.manifests), []
        for event in events:
            played = event in self._parts
            for row in self.probes:
                cells.append(judge.cell(row, event, self._parts[event]) if played else Cell(row, event, "not played"))
            if any(one.hit for one in self._parts.get(event, ())) or (COMPLETES, event) in self._problems:
                ended = judge.check(COMPLETES, event, self._problems.get((COMPLETES, event), ""))
                cells += [ended] if ended.missed else []
            if (VERIFY, event) in self._problems:
                cells.append(judge.check(VERIFY, event, self._problems[VERIFY, event]))
        rows = {row: service_of(probe) for row, probe in self.probes.items()}
        self.cells = judging.with_causes(cells, self._parts, rows)
