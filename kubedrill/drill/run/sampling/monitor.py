"""`Monitor`, which runs the probes of a drill and collects their samples."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path

from kubedrill.cluster.host.clock import RunClock
from kubedrill.cluster.kube.diagnosis import refusals
from kubedrill.cluster.nodes import speed
from kubedrill.cluster.nodes.base import Node
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.judge import outages
from kubedrill.drill.judge.recoveries import SUCCESSES_NEEDED, has_clear_ending
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.judge.writes import WritesCheck
from kubedrill.drill.probes import api_from_pod, in_pod, manifest
from kubedrill.drill.probes.access import Access
from kubedrill.drill.probes.base import Probe
from kubedrill.drill.probes.http import Link
from kubedrill.drill.probes.own_service import UserService
from kubedrill.drill.probes.read import ApiPing, ApiRead
from kubedrill.drill.probes.sampler import Recording, RunPace, Sampler, stop_all
from kubedrill.drill.probes.watch import Watch
from kubedrill.drill.results.doubts import Wait
from kubedrill.drill.results.linearizability import Judgement
from kubedrill.drill.results.run import ProbeFigures, ProbeInfo, Restored, Sample
from kubedrill.drill.results.run_files import write_samples
from kubedrill.drill.run import workload
from kubedrill.drill.run.recording.recorder import HistoryRecorder
from kubedrill.drill.run.sampling import (
    host_probes,
    service_probes,
    wait_log,
)
from kubedrill.drill.run.sampling.docker_cores import CpuProbe
from kubedrill.drill.run.sampling.instruments import REAL_INSTRUMENTS, Instruments
from kubedrill.drill.run.sampling.pod_samples import (
    PodHandover,
    PodSampleReader,
    list_lost_periods,
)
from kubedrill.drill.run.sampling.trial import (
    SHORTEST_INTERVAL,
    Trial,
    await_settled_cpu,
    calculate_interval,
    describe_interval,
)
from kubedrill.drill.run.sampling.write_audit import WriteAudit
from kubedrill.system import live_line
from kubedrill.system.errors import CommandFailed, KubedrillError, TimedOut
from kubedrill.system.terminal.console import join_first
from kubedrill.system.wait import CheckResult, until

# Seconds between two requests of a probe, unless there is a reason for fewer requests.
INTERVAL = SHORTEST_INTERVAL
POD = "probe"
# The pod has this name and the one above in turn, each time that `move_pod` replaces it.
SECOND_POD = f"{POD}-2"
# The most seconds for which sampling is extended at the end, to show a recovery.
_MAX_EXTENSION_SECONDS = 15
_SUCCESSES_IN_NEW_POD = 10


class Monitor:
    """The samplers of a run: some send requests from outside, one from a pod inside.

    Call `start`, then `stop`, and then `complete`.

    Args:
        run: names the run's objects in the cluster: lower-case letters, digits, dashes.
        now: returns seconds since the start of the run.
        started: start of the run, in seconds since 1970.
        clock: the clock behind `now`, if it notices sleeps and steps of the wall clock.
        directory: the directory of the run, in which the samples are saved.

    Attributes:
        namespace: holds the Service `hello`, which pods call.
        node_port: port of that Service on all nodes.
        node_port_hosts: the nodes at which that port is called; empty for the default.
        address: the address that a load balancer gave to the pods of `hello`; '' for none.
        hello_address: the ClusterIP at which the probe pod calls `hello`; '' to call it by name.
        own_services: the user's own services to sample.
        api_servers: the control-plane nodes whose API servers the pod watches; empty if it does not
            use the API.
        dense: whether `hello` is sampled at the drill's full rate even on a busy host. Its requests
            are cheap.
        sample_filters: for a probe of the pod, returns those of its samples that count.
        on_pod_node: called with the node on which the probe pod is about to start.
        pod_tuning: tuning options for the probe pod.
        pod_node: the node of the probe pod; '' if there is no such pod.
        standby_node: the node of a second probe pod, whose samples fill the first one's gaps; ''
            for none.
        recorder: records what is up and down, while sampling goes on.
        doubted_probes: for each of `doubts` that concerns only some probes, their names.
        waits: a log of how long the nodes waited for a CPU core. It goes on until the run ends.
    """

    namespace = workload.NAMESPACE

    def __init__(
        self,
        cluster: Cluster,
        run: str,
        now: Callable[[], float],
        started: float,
        directory: Path,
        kubectl: Callable[..., object],
        clock: RunClock | None = None,
        instruments: Instruments = REAL_INSTRUMENTS,
    ) -> None:
        self._cluster = cluster
        self._run = run
        self._now = now
        self._started = started
        self._directory = directory
        self._kubectl = kubectl
        self._clock = clock
        self._instruments = instruments
        # Slow nodes get fewer requests, and more time to respond. Otherwise the requests would be
        # most of their work.
        self._interval = INTERVAL * cluster.slowdown
        self._timeout = cluster.limit(1.0)
        self.node_port = workload.NODE_PORT
        self.node_port_hosts: list[str] = []
        self.address = ""
        self.hello_address = ""
        self.own_services: list[UserService] = []
        self.sample_filters: dict[str, Callable[[Sequence[Sample]], list[Sample]]] = {}
        self.on_pod_node: Callable[[str], None] = lambda _: None
        self._added_probes: list[ProbeInfo] = []
        self.api_servers: list[str] = []
        self.dense = False
        self._dense_interval = self._interval
        self.pod_tuning = in_pod.ProbePodTuning()
        self._samplers: dict[str, Sampler] = {}
        # The finished samples of each probe, which `stop` fills in.
        self._recordings: dict[str, Recording] = {}
        # Probes that ended before the others: when, and what they recorded.
        self._ended_at: dict[str, float] = {}
        self._early_recordings: dict[str, Recording] = {}
        self.pod_node = ""
        self._pod = POD
        self.standby_node = ""
        self._pod_reader = PodSampleReader(cluster, now, started, clock)
        self._handover = PodHandover()
        self._end = 0.0  # when sampling ended
        self._writes = WriteAudit(cluster, now, directory)
        self._doubts: list[str] = []
        self._fetch_errors: list[str] = []
        self._pod_node_downtimes: list[tuple[float, float]] = []
        self.cores = instruments.cpu_log(cluster, now)
        self.waits = wait_log.WaitLog((), now)
        self._cpu_sampler: Sampler | None = None
        self.recorder = HistoryRecorder(cluster, now)
        self.doubted_probes: dict[str, frozenset[str]] = {}

    @property
    def _has_stopped(self) -> bool:
        """Whether sampling has taken place, and has ended."""
        return bool(self._recordings)

    @property
    def is_sampling(self) -> bool:
        return bool(self._samplers) and not self._has_stopped

    def names(self) -> list[str]:
        """Return the names of the probes that this process samples.

        The pod's probes are known only at the end.
        """
        return list(self._samplers)

    def list_probes(self) -> list[ProbeInfo]:
        """Return all probes, in the order of the report."""
        local_probes = [
            replace(sampler.probe_info, ended=self._ended_at.get(name))
            for name, sampler in self._samplers.items()
        ]
        pod_probes = [probe.probe_info for probe in self._list_pod_probes()]
        return [*local_probes, *pod_probes, *self._added_probes]

    def find_probe(self, name: str) -> ProbeInfo:
        return next(probe for probe in self.list_probes() if probe.name == name)

    def start(self, inside: str, every: float = INTERVAL) -> str:
        """Create the objects that the probes need in the cluster, and start sampling.

        Sampling starts once this host's load has settled, and each probe has had a response.

        Args:
            inside: the node of the pod that samples from inside; '' for no such pod.
            every: seconds between two requests of a probe, at least.

        Returns:
            How often each probe is sampled, and why.

        Raises:
            Inconclusive: a probe never answers.
        """
        if inside:
            self.on_pod_node(inside)
        self.pod_node = inside
        api_access = self._instruments.access(self._cluster.admin_conf())
        self.waits = self._instruments.wait_log(self._list_containers(), self._now)
        self.waits.start()
        pace = self._choose_interval(api_access, every)
        pod = self._build_pod(POD, inside) if inside else ""
        if self.standby_node:
            pod = service_probes.as_daemon_set(pod, [inside, self.standby_node])
        self._create_objects(pod)
        for probe in self._build_probes(api_access, self._run):
            self._add_sampler(probe)
        self._start_samplers()
        return pace

    def _start_samplers(self) -> None:
        self._cpu_sampler = Sampler(CpuProbe(self.cores), RunPace(self._now))
        self._cpu_sampler.start()
        self.recorder.start()
        if self.pod_node and not self._cluster.is_shared:
            self._pod_reader.rotated.start(self._list_pod_nodes)
        # Start the probes one after another: simultaneous requests would wait for each other.
        for number, sampler in enumerate(self._samplers.values()):
            sampler.start(after=self._interval * number / len(self._samplers))

    def _list_pod_nodes(self) -> list[Node]:
        return [self._cluster.node(name) for name in (self.pod_node, self.standby_node) if name]

    def _build_pod(self, name: str, node: str) -> str:
        """Return the manifest of a pod that samples from inside."""
        return service_probes.build_pod_manifests(
            name, node, self._list_pod_probes(), self._timeout, self.pod_tuning
        )

    def _list_containers(self) -> list[str]:
        """Return the names of the nodes that are containers on this host."""
        return [node.name for node in self._cluster.nodes] if self._cluster.shares_kernel else []

    def _create_objects(self, pod: str = "") -> None:
        """Create the objects that the probes need, and the pod whose manifest is given, if any."""
        objects = manifest.manifest()
        if pod:
            objects += f"---\n{pod}"
        # kubectl would spend a second on the API's schema, which our own objects do not need.
        flags = ("--validate=false", "--openapi-patch=false")
        try:
            self._kubectl("apply", *flags, "-f", "-", stdin=objects)
        except CommandFailed as error:
            todo = refusals.suggest_fixes(None, error.output, manifest.NAMESPACE)
            if not todo:
                raise
            raise CommandFailed(
                error.command, error.status, error.output, error.where, todo=todo
            ) from error

    def _choose_interval(self, api_access: Access, every: float) -> str:
        """Choose the interval of the probes, and return it with the reason, in words.

        The interval is as short as the drill wants and this host can afford, and always longer on
        slow nodes.
        """
        slow = self._cluster.slowdown
        # The trial requests need the probes' objects, but no pod yet.
        self._create_objects()
        idle_cpu = await_settled_cpu(self.cores, self._now, self._cluster.clock)
        cost, probe_count = self._run_trial(api_access)
        # Limits on outages are the same on slow nodes, so lengthen the dense interval less than
        # the others.
        self._dense_interval = every * (slow / speed.stretch_factor(slow))
        affordable_interval = calculate_interval(
            self._estimate_cpu_seconds(cost), probe_count, idle_cpu.cores
        )
        self._interval = max(affordable_interval, every * slow)
        return describe_interval(
            self._interval, self._hello_interval(), cost, probe_count, idle_cpu
        )

    def _run_trial(self, api_access: Access) -> tuple[float, int]:
        """Return the seconds that a request takes, and the number of frequent probes.

        Raises:
            Inconclusive: a probe never gets a response.
        """
        began_at = self._now()
        probes = self._build_probes(api_access, f"{self._run}-trial")
        with closing(Trial(probes, self._timeout, self._cluster.clock)) as trial:
            try:
                cost = trial.cost(speed.stretch_factor(self._cluster.slowdown))
            except TimedOut as error:
                reason = f"before any fault: {error.what}; {'; '.join(error.evidence)}"
                raise Inconclusive(reason, Wait(began_at, self._now())) from error
        # A probe with kept connections or slow requests sends fewer of them, and costs little.
        pod_intervals = [probe.probe_info.interval for probe in self._list_pod_probes()]
        frequent_pod_probes = sum(seconds <= self._interval for seconds in pod_intervals)
        return cost, len(trial.probes) + frequent_pod_probes

    def _hello_interval(self) -> float:
        return self._dense_interval if self.dense else self._interval

    def _estimate_cpu_seconds(self, took: float) -> float:
        """Return the CPU seconds that a request takes on this host, given its response time."""
        return took

    def add(self, name: str, title: str, server: str) -> None:
        """Start a further probe that reads from the API server at the URL `server`."""
        probe = ProbeInfo(name, title, self._interval, "read", "new")
        api_access = self._instruments.access(self._cluster.admin_conf())
        endpoint = api_access.endpoint(server)
        reader = self._instruments.read(probe, endpoint, self._writes.lists(), self._writes.history)
        self._add_sampler(reader).start()

    def add_ping(self, name: str, title: str, servers: Sequence[str] = ()) -> None:
        """Start a probe that pings these API server URLs in turn, or else the usual endpoint."""
        api_access = self._instruments.access(self._cluster.admin_conf())
        if servers:
            endpoints = [api_access.endpoint(server) for server in servers]
        else:
            endpoints = [api_access.endpoint()]
        probe = ProbeInfo(name, title, self._interval, "read", "new")
        self._add_sampler(ApiPing(probe, endpoints)).start()

    def end(self, name: str) -> None:
        """End a probe before the others, because its target is about to disappear.

        This is harmless if the probe has ended or never began.
        """
        if name in self._samplers and name not in self._ended_at and not self._has_stopped:
            self._ended_at[name] = self._now()
            self._early_recordings[name] = self._samplers[name].stop()

    def _add_sampler(self, probe: Probe) -> Sampler:
        file = self._directory / "samples" / f"{probe.probe_info.name}.jsonl"
        sampler = Sampler(probe, RunPace(self._now), file, timeout=self._timeout)
        self._samplers[probe.probe_info.name] = sampler
        return sampler

    def await_proven_recoveries(self) -> list[str]:
        """Keep sampling for a little while if a probe has only just begun to recover.

        Return `list_down_probes` as it was then.
        """
        if not self.is_sampling:
            return []
        # Add time for the requests that are still open.
        needed = (SUCCESSES_NEEDED + 1) * self._interval + 2 * self._timeout
        seconds = min(needed, _MAX_EXTENSION_SECONDS * self._cluster.slowdown)
        samples: dict[str, list[Sample]] = {}

        def list_unproven() -> list[str]:
            samples.update(self._read_running_samples())
            return [name for name in samples if not has_clear_ending(samples[name])]

        with (
            suppress(KubedrillError),
            live_line.waiting_for("enough requests to show each recovery"),
        ):
            until(
                list_unproven,
                lambda names: (not names, ", ".join(names)),
                within=seconds,
                every=1,
                what="recoveries",
                clock=self._cluster.clock,
            )
        return _list_down(samples)

    def list_down_probes(self) -> list[str]:
        """Return the running probes that have worked, and whose newest requests have all failed."""
        return _list_down(self._read_running_samples())

    def list_unrecovered(self) -> dict[str, str]:
        """Return the running probes that have not recovered yet, each with its newest error."""
        errors = {}
        for name, unsorted in self._read_running_samples().items():
            samples = outages.sort_by_start(unsorted)
            failed = outages.select_failed(samples)
            if failed and not self._ends_with_successes(name, samples):
                errors[name] = failed[-1].detail
        return errors

    def _read_running_samples(self) -> dict[str, list[Sample]]:
        running = [name for name in self._samplers if name not in self._ended_at]
        samples = {name: list(self.samples_so_far(name)) for name in running}
        pods = self.read_pod_samples() if self.list_pod_probe_names() else []
        for pod in pods:
            for name, pod_samples in pod.probes.items():
                samples.setdefault(name, []).extend(pod_samples)
        return samples

    def stop(self) -> None:
        """End all sampling. A second call is harmless."""
        self.recorder.stop()
        if not self.is_sampling:
            return
        self._end = self._now()
        running_samplers = [
            sampler for name, sampler in self._samplers.items() if name not in self._ended_at
        ]
        self._recordings = {**stop_all(running_samplers), **self._early_recordings}
        if self._cpu_sampler is not None:
            self._cpu_sampler.stop()
        for name, recording in self._recordings.items():
            reasons = [f"the probe of {name} broke: {error}" for error in recording.broken]
            self._doubts += self._assign_doubts(reasons, [name])

    def add_samples(self, probe: ProbeInfo, samples: Sequence[Sample]) -> None:
        """Keep the samples of another source, such as a user's client, once sampling has ended."""
        in_time = tuple(sample for sample in samples if sample.start < self._end)
        self._added_probes.append(probe)
        self._recordings[probe.name] = Recording(in_time, 0.0, ())
        write_samples(in_time, self._directory, probe.name)

    def find_sampled_window(self) -> tuple[float, float]:
        """Return when the probes began to send, and when they stopped."""
        starts = [sample.start for name in self._samplers for sample in self.samples()[name]]
        return min(starts, default=self._end), self._end

    def _assign_doubts(self, reasons: list[str], probes: Sequence[str]) -> list[str]:
        """Note that some doubts concern only some probes, and return the doubts."""
        self.doubted_probes |= dict.fromkeys(reasons, frozenset(probes))
        return reasons

    def complete(self, *, tries_once: bool = False) -> None:
        """Fetch the samples of the pod, and read back the writes, once sampling has ended.

        A second call repeats only what failed.
        """
        if self._has_stopped:
            errors = self._fetch_pod_samples()
            self._pod_reader.rotated.stop()
            errors += self._writes.read_back(tries_once)
            # What cannot be fetched is not judged, and spoils nothing that was seen before.
            self._fetch_errors = self._assign_doubts(errors, [])

    def works(self, name: str) -> bool:
        """Return whether any of the five newest samples of a probe succeeded."""
        newest = self._samplers[name].samples()[-5:]
        return any(sample.outcome == "ok" for sample in newest)

    def has_recovered(self, name: str) -> bool:
        """Return whether a probe has recovered: its newest requests have all succeeded."""
        return self._ends_with_successes(name, self._samplers[name].samples())

    def list_failing_own_probes(self) -> list[str]:
        """Return the probes of the user's services that have worked, but have not recovered yet."""
        pods = (
            self.read_pod_samples() if any(service.inside for service in self.own_services) else []
        )
        failing_probes = []
        for service in self.own_services:
            name = service.probe_name
            samples: list[Sample] = []
            if name in self._samplers:
                samples += self._samplers[name].samples()
            else:
                for pod in pods:
                    samples += pod.probes.get(name, ())
            samples.sort(key=lambda sample: sample.end)
            has_worked = any(sample.outcome == "ok" for sample in samples)
            if has_worked and not self._ends_with_successes(name, samples):
                failing_probes.append(name)
        return failing_probes

    def _ends_with_successes(self, name: str, samples: Sequence[Sample]) -> bool:
        """Return whether the samples end with enough successes in a row to prove a recovery."""
        # Requests that were sent between the newest good ones may still time out.
        count = SUCCESSES_NEEDED + 1 + round(2 * self._timeout / self.find_probe(name).interval)
        return all(sample.outcome == "ok" for sample in samples[-count:])

    def use_connection(self, name: str, link: Link) -> None:
        """Switch a probe that keeps its connection open to another connection."""
        probe = self._samplers[name].probe
        assert isinstance(probe, ApiRead | Watch), name
        probe.use(link)

    def has_worked(self, name: str) -> bool:
        """Return whether any sample of a probe succeeded."""
        return any(sample.outcome == "ok" for sample in self._samplers[name].samples())

    def silent_for(self, name: str) -> float:
        """Return the seconds since the last successful answer on a probe.

        If the probe's interval is longer than usual, the extra wait is subtracted. So a probe that
        always answers is not silent for longer just because it is sampled less often.
        """
        last_success = 0.0
        for sample in reversed(self._samplers[name].samples()):
            if sample.outcome == "ok":
                last_success = sample.end
                break
        extra_wait = self._interval - INTERVAL
        return max(0.0, self._now() - last_success - extra_wait)

    def was_down(self, nodes: str, start: float, end: float) -> None:
        """Record that nodes were down in a way that `recorder` cannot see.

        This matters only if the probe pod ran on one of them, since its samples then have a gap.

        Args:
            nodes: their names, separated by commas or spaces, with or without the name of the
                cluster in front.
            start: in seconds of the run.
            end: when the nodes were started again, in seconds of the run; infinite if they were
                not.
        """
        names = nodes.replace(",", " ").split()
        host_names = [self._cluster.node(name).name for name in names]
        if self.pod_node in host_names:
            self._pod_node_downtimes.append((start, end))

    def move_pod(self, node: str, working: Sequence[str] = ()) -> None:
        """Let a pod on another node take over without a pause, so that the old node may go down.

        Args:
            working: the probes that must succeed there first. A node that has just booted may not
                route to Services yet.
        """
        self.on_pod_node(node)
        old_pod = self._pod
        new_pod = SECOND_POD if old_pod == POD else POD
        created_at = self._now()
        self._create_objects(self._build_pod(new_pod, node))
        limit = self._cluster.limit(90)
        until(
            lambda: self._pod_reader.read_since(node, new_pod, created_at),
            lambda samples: _can_take_over(samples, working),
            within=limit,
            every=1,
            what=f"samples of a pod on {node}",
            clock=self._cluster.clock,
        )
        handover = self._now()
        until(
            self._now,
            lambda now: now > handover + 2 * self._timeout,
            within=limit,
            what="the end of open requests",
            clock=self._cluster.clock,
        )
        self._handover = PodHandover(handover, self._read_pod_samples_in_run_time(), self._handover)
        self.pod_node = node
        self._pod = new_pod
        namespace = f"--namespace={manifest.NAMESPACE}"
        self._kubectl("delete", "pod", namespace, old_pod, "--ignore-not-found")

    def explain_missing_requests(self, name: str) -> str:
        """Return why a probe sent no requests for a while: the probe pod's node was down.

        Return '' if that was not the case.
        """
        if name not in self.list_pod_probe_names() or self.standby_node:
            return ""
        short_name = self.recorder.shorten_node_name(self.pod_node)
        downtimes = self.recorder.read().list_node_downtimes(short_name)
        was_down = self._pod_node_downtimes or any(end > self._handover.at for _, end in downtimes)
        return f"{self.pod_node}, whose pod samples this probe, was down" if was_down else ""

    def samples(self) -> dict[str, Sequence[Sample]]:
        """Return all samples, by probe."""
        return {name: recording.samples for name, recording in self._recordings.items()}

    def samples_so_far(self, name: str) -> Sequence[Sample]:
        """Return the finished requests of a probe while sampling goes on."""
        if name in self._samplers:
            return self._samplers[name].samples()
        return self._join_pod_samples(name, self._read_pod_samples_in_run_time(), self._now())

    def _join_pod_samples(
        self, name: str, pods: Sequence[in_pod.PodSamples], until: float
    ) -> tuple[Sample, ...]:
        samples = self._handover.join(name, pods, until)
        if name in self.sample_filters:
            return tuple(self.sample_filters[name](samples))
        return tuple(samples)

    def figures(self, name: str, faults: Sequence[tuple[float, float]]) -> ProbeFigures:
        """Return the figures of a probe, calculated from its samples."""
        recording = self._recordings.get(name)
        if recording is None:
            todo = "in the drill, call lab.verify() before requirements"
            if self._has_stopped:
                todo = f"name one of these: {', '.join(self._recordings)}"
            raise KubedrillError(f"the probe {name} has no samples", todo=[todo])
        probe = self.find_probe(name)
        return outages.compute_figures(
            probe, recording.samples, faults, self._end, overhead=recording.overhead
        )

    def writes_check(self, restored: Restored | None = None) -> WritesCheck:
        """Compare the acknowledged writes with those that were read back."""
        return self._writes.compare(self.samples().get("api-write", ()), restored)

    def linearizable(
        self, say: Callable[[str], None], restored: Restored | None = None
    ) -> Judgement:
        """Check whether one order explains all reads and writes of each list."""
        return self._writes.check_order(say, restored)

    def doubts(self) -> list[str]:
        if not self._has_stopped:
            return ["nothing was sampled"]
        return [*self._doubts, *self._fetch_errors]

    def _build_probes(self, api_access: Access, run: str) -> list[Probe]:
        """Return all probes that this process samples. `run` names the objects that they write."""
        self._writes = WriteAudit(self._cluster, self._now, self._directory)
        use, cluster = self._instruments, self._cluster
        return [
            *host_probes.for_api(use, cluster, api_access, run, self._interval, self._writes),
            *self._build_node_probes(api_access),
            *service_probes.own_probes(self.own_services, self._interval),
        ]

    def _build_node_probes(self, api_access: Access) -> list[Probe]:
        """Return the probes that call nodes by their addresses."""
        use, cluster = self._instruments, self._cluster
        hosts, port = self.node_port_hosts, self.node_port
        probes = [host_probes.for_node_port(use, cluster, hosts, port, self._hello_interval())]
        if self.address:
            probes.append(host_probes.for_address(use, cluster, self.address, self._interval))
        probes += host_probes.for_api_servers(
            use, cluster, api_access, self._interval, self._writes
        )
        return probes

    def _list_pod_probes(self) -> list[in_pod.PodProbe]:
        if not self.pod_node:
            return []
        probes: list[in_pod.PodProbe] = []
        if self.api_servers:
            probes += api_from_pod.build_probes(self.api_servers, self._run, self._interval)
        domain = self._cluster.spec.domain
        probes += service_probes.pod_probes(
            self.namespace,
            self.own_services,
            self._interval,
            self._hello_interval(),
            domain,
            self.hello_address,
        )
        return probes

    def list_pod_probe_names(self) -> list[str]:
        """Return the names of the probes that pods sample."""
        return [probe.probe_info.name for probe in self._list_pod_probes()]

    def _has_pod_samples(self) -> bool:
        """Return whether the samples of all probes in pods have been fetched."""
        return set(self.list_pod_probe_names()) <= set(self._recordings)

    def _fetch_pod_samples(self) -> list[str]:
        """Read the pod's samples, unless that is done. Return the reason if they cannot be read."""
        if self._has_pod_samples():
            return []
        try:
            processes = self._read_pod_samples_in_run_time()
        except KubedrillError as error:
            return [f"the samples of the pod could not be read: {error.what}"]
        self._keep_pod_samples(processes, "the probe in the pod")
        return []

    def _read_pod_samples_in_run_time(self) -> list[in_pod.PodSamples]:
        """Return the samples of each process of the pod, in seconds of the run."""
        processes = self._pod_reader.read_in_run_time(self.pod_node, self._pod)
        if not self.standby_node:
            return processes
        standby_processes = self._pod_reader.read_in_run_time(self.standby_node, self._pod)
        return service_probes.fill_gaps(processes, standby_processes)

    def read_newest_pod_samples(self) -> dict[str, Sequence[Sample]]:
        """Return the probe pod's last few samples by probe, except those of the user's services.

        Their times are timestamps of the pod's node.
        """
        return self._pod_reader.read_newest(self.pod_node, self._pod)

    def read_pod_samples(self) -> list[in_pod.PodSamples]:
        """Return the samples of each process of the probe pod so far, timed by its node's clock."""
        return self._pod_reader.read(self.pod_node, self._pod)

    def _keep_pod_samples(self, pods: Sequence[in_pod.PodSamples], source: str) -> None:
        """Keep the samples of pods that were sent while the run was sampled.

        Any other output of a pod (`noise`) becomes a doubt, whose message names `source`. Lost
        samples become a doubt, too.
        """
        noise = []
        for pod in (*self._handover.list_all_earlier(), *pods):
            noise += [f"{source} logged: {line}" for line in pod.noise[:3]]
        reasons = [*noise, *self._describe_losses(pods)]
        self._doubts += self._assign_doubts(reasons, self.list_pod_probe_names())
        overhead = max((pod.overhead for pod in pods), default=0.0)
        for name in self.list_pod_probe_names():
            samples = self._join_pod_samples(name, pods, self._end)
            self._recordings[name] = Recording(samples, overhead, ())
            write_samples(samples, self._directory, name)
        if not any(pod.probes for pod in pods):
            # Store this doubt instead of returning it: a second `complete` fetches nothing, and
            # would lose it.
            reason = f"no pod has sampled{self._explain_no_pod()}"
            self._doubts += self._assign_doubts([reason], self.list_pod_probe_names())

    def _describe_losses(self, pods: Sequence[in_pod.PodSamples]) -> list[str]:
        """Return a doubt if samples have vanished from a pod's log before they were read."""
        interval = min(probe.probe_info.interval for probe in self._list_pod_probes())
        all_pods = [*self._handover.list_all_earlier(), *pods]
        lost = list_lost_periods(all_pods, self._end, interval + self._timeout)
        if not lost:
            return []
        periods = join_first([f"from {start:.1f} s to {end:.1f} s" for start, end in lost], 3)
        return [f"samples are lost {periods}: the kubelet removed them from the probe pod's log"]

    def _explain_no_pod(self) -> str:
        """Return ': ' and the reason why no pod has sampled; '' if the reason is unknown."""
        return ""


def _can_take_over(samples: Mapping[str, Sequence[Sample]], working: Sequence[str]) -> CheckResult:
    """Check that a new pod has run for so long that network policies admit it, and works."""
    times = [sample.start for of_probe in samples.values() for sample in of_probe]
    if not times or max(times) - min(times) <= service_probes.POLICY_DELAY_SECONDS:
        return False, "it has only just started"
    failing = []
    for name in working:
        newest = samples.get(name, ())[-_SUCCESSES_IN_NEW_POD:]
        if sum(sample.outcome == "ok" for sample in newest) < _SUCCESSES_IN_NEW_POD:
            failing.append(name)
    return not failing, f"requests fail: {', '.join(failing)}"


def _list_down(samples_by_probe: Mapping[str, Sequence[Sample]]) -> list[str]:
    down = []
    for name, samples in samples_by_probe.items():
        successes = [sample.outcome == "ok" for sample in outages.sort_by_start(samples)]
        # A watch without pings is there to show that it stays deaf.
        if any(successes) and not any(successes[-5:]) and name != api_from_pod.PLAIN_WATCH_PROBE:
            down.append(name)
    return down
