"""Prepare a cluster for a user's runbook, run the runbook, and record what it did."""

import contextlib
import math
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace

from kubedrill.cluster.config import reach
from kubedrill.drill.judge.findings import flaws
from kubedrill.drill.judge.findings.flaws import Flaw
from kubedrill.drill.results.run import FaultSpan
from kubedrill.drill.run.lab import Lab
from kubedrill.production.endpoint import running as running_endpoint
from kubedrill.production.runbook import (
    evidence,
    files,
    jump_host,
    loading,
    placeholders,
    preparation,
    prepare_file,
    work,
)
from kubedrill.production.runbook.ansible_versions import installed, releases
from kubedrill.production.runbook.checks import runbook_wait
from kubedrill.production.runbook.checks.hopeless_drains import HopelessDrains
from kubedrill.production.runbook.checks.interruption import RunbookInterruption
from kubedrill.production.runbook.checks.node_records import (
    NodeRecords,
    describe_lost_programs,
    list_jobs,
)
from kubedrill.production.runbook.evidence import TaskLog
from kubedrill.production.runbook.inventory import InventoryNode
from kubedrill.production.runbook.jump_host import JumpHost
from kubedrill.production.runbook.layouts import sourced_files
from kubedrill.production.runbook.loading import LoadedRunbook
from kubedrill.production.runbook.prepare_file import LoadedPreparation
from kubedrill.production.runbook.runbook import Runbook
from kubedrill.production.runbook.stops import diagnosis, known_errors
from kubedrill.production.runbook.stops.model import FailedStep, StopCause, StopContext, StopSide
from kubedrill.production.runbook.tools import RunbookTools
from kubedrill.production.runbook.upgrades import images, repository
from kubedrill.production.runbook.upgrades.offer import UpgradeOffer
from kubedrill.production.runbook.work import Work
from kubedrill.system import live_line, parallel
from kubedrill.system.errors import TimedOut
from kubedrill.system.terminal.console import Console, join_first
from kubedrill.system.terminal.terminal_text import printable

# The longest time for which a runbook may run.
MAX_MINUTES = 60
# Seconds in which a runbook's background jobs must end.
_BACKGROUND_TIMEOUT = 180
# Seconds. Shorter tasks are left out of the report's timeline: a script's loops produce thousands.
_SHORTEST_TASK = 0.05
# The most items that one message lists.
_MAX_NAMED_ITEMS = 10
_ANSI_COLOR = re.compile(r"\x1b\[[0-9;]*m")


class RunbookSession:
    """One runbook on the cluster of a drill, from `begin` to `end`.

    Args:
        checked_work: the work that the drill checks.
        values: the drill's own placeholders for the runbook's arguments, such as {snapshot}.
        collected: the runbook's files, if they are known already.

    Attributes:
        offer: the old and the new version of `--upgrade-to`; None without that flag.
        output: the end of what the runbook printed. It may hold secrets.
        problem: where the runbook broke off; '' if it ran to its end.
        ended_at: when the runbook and its background jobs had ended, in seconds of the run.
        servers: the nodes that the runbook may manage.
    """

    def __init__(
        self,
        lab: Lab,
        runbook: Runbook,
        checked_work: Collection[Work],
        tools: RunbookTools,
        values: Mapping[str, str] | None = None,
        collected: files.RunbookFiles | None = None,
    ) -> None:
        self._lab = lab
        self._tools = tools
        self._docker = tools.open_docker()
        self._console = Console()
        self._checked_work = checked_work
        self._loaded: LoadedRunbook | None = None  # set by `begin`
        self._preparation: LoadedPreparation | None = None  # set by `begin`
        self._subject = "the runbook"
        self._files = collected or files.collect(runbook)
        self.runbook = placeholders.fill(runbook, {**self._list_addresses(), **(values or {})})
        runbook.register_secrets()
        self.name = self._files.main
        self.jump_host = JumpHost(lab.cluster, self._docker, tools.wrap_container)
        self.servers = preparation.list_servers(lab.cluster)
        self.offer: UpgradeOffer | None = None
        self.log = TaskLog()
        self.records = NodeRecords(lab, self.servers, self.jump_host.node)
        self._interruption: RunbookInterruption | None = None
        if runbook.interrupt:
            self._interruption = RunbookInterruption(
                lab, self.runbook, self.jump_host, self.records, self.servers
            )
        self._drains = HopelessDrains(lab, [self.jump_host.node, *self.servers])
        self.output = ""
        self._work: list[Work] = []
        self._has_package_tasks = False
        self._missing_commands: list[str] = []
        self.problem = ""
        # The step that failed, or the cause of a stop without one.
        self._stop: FailedStep | StopCause | None = None
        self.ended_at = 0.0
        self._is_ended = False

    @property
    def has_broken_off(self) -> bool:
        """Whether the runbook failed, ran out of time, or left jobs that did not end."""
        return bool(self.problem)

    def _list_addresses(self) -> dict[str, str]:
        """Return the values of placeholders such as {worker-1} and {endpoint}: IP addresses."""
        cluster = self._lab.cluster
        addresses = {self._shorten_node_name(node.name): node.address for node in cluster.nodes}
        endpoint = addresses.get("load-balancer", addresses["control-plane-1"])
        if self._lab.endpoint.floats:
            endpoint = running_endpoint.attach(self._lab).addresses.floating
        return {**addresses, "endpoint": endpoint}

    def _shorten_node_name(self, node: str) -> str:
        return node.removeprefix(f"{self._lab.cluster.spec.name}-")

    def begin(self) -> None:
        """Validate the runbook, start the firewall and the jump host, and install sshd on nodes."""
        lab = self._lab
        preparation.require_confinable(lab.cluster.spec)
        image = self._tools.ensure_image(self._docker, lab.say, self.runbook.ansible)
        programs = self._tools.fetch_programs(self.servers[0], lab.say)
        began = lab.now()
        with contextlib.ExitStack() as on_error, live_line.waiting_for("the nodes to be prepared"):
            self._loaded = self._load_and_find_upgrade()
            other_names = jump_host.list_host_names(self._loaded)
            # By Kubernetes version: the Docker volume with its binaries.
            stores = {}
            if self.offer:
                images.fetch(lab.cluster, self.offer)
                other_names[repository.HOST] = self.jump_host.node.address
                for store in (self.offer.old_store, self.offer.new_store):
                    stores[store.kubernetes] = store.volume
            on_error.callback(self.jump_host.remove)
            preparation.guard_nodes(lab.cluster, other_names)
            secrets = self.jump_host.create(image, other_names, stores)
            users = {*self._loaded.users}
            if self._preparation:
                users.update(self._preparation.loaded.users)
            with repository.starting(self.jump_host.node, self.offer):
                preparation.prepare_servers(lab.cluster, programs, secrets, sorted(users))
            if self.offer:
                self._serve_upgrade(self.offer)
            # All went well, so cancel the removal of the jump host.
            on_error.pop_all()
        lab.say(
            "the nodes have sshd and Python, "
            f"and reach {reach.describe(lab.cluster.spec.reach or ())} from now on "
            f"(after {lab.now() - began:.1f} s)"
        )
        self._note_preparation(self._loaded)

    def _load_and_find_upgrade(self) -> LoadedRunbook:
        """Validate and return the runbook. Meanwhile, set `offer` if there is `--upgrade-to`."""
        lab = self._lab
        nodes = []
        for node in self.servers:
            key = self._shorten_node_name(node.name)
            nodes.append(InventoryNode(node.name, key, node.role, node.address))
        # Loading may build the image of Ansible, for which Ctrl-C should not have to wait.
        with parallel.ThreadPool(kills_commands=True) as pool:
            loading_future = pool.start(
                self._tools.load, self.runbook, self._files, nodes, self._checked_work, lab.say
            )
            self._preparation = prepare_file.load(self.runbook, self._files, nodes, lab.say)
            if self.runbook.upgrade_to:
                self.offer = self._tools.find_upgrade(lab.cluster, self.runbook.upgrade_to, lab.say)
        return loading_future.result()

    def _serve_upgrade(self, upgrade: UpgradeOffer) -> None:
        """Make the packages and images of the new version available to the nodes."""
        lab = self._lab
        with parallel.ThreadPool() as pool:
            apt = pool.start(repository.configure_apt, self.jump_host.node, self.servers, upgrade)
            unchanged_components = images.offer_to_kubeadm(
                lab.cluster, self.jump_host.node, upgrade
            )
            apt.result()
        lab.say(
            f"apt's source is that of {upgrade.old}, "
            f"and {repository.url_for_version(upgrade.new)} has {upgrade.new}"
        )
        lab.fact("upgrade", f"from {upgrade.old} to {upgrade.new}")
        if unchanged_components:
            lab.omit(
                f"{' and '.join(unchanged_components)} kept the same binaries: "
                "these nodes lack the official images",
                kind="binaries",
            )

    def _note_preparation(self, loaded: LoadedRunbook) -> None:
        lab = self._lab
        lab.fact("runbook", self.name)
        if self.runbook.is_playbook or b"ansible" in self._files.contents[self._files.main]:
            lab.fact("ansible-core", releases.RELEASES[self.runbook.ansible].core)
            for note in installed.list_notes(self.runbook.ansible, installed.find_version()):
                lab.note(note)
        left_out = [f"{path} ({why})" for path, why in self._files.left_out.items()]
        if left_out:
            text = f"left out of the runbook's directory: {join_first(left_out)}"
            lab.omit(text, kind="file")
        for note in loaded.notes:
            lab.note(printable(note))
        for omission in loaded.omissions:
            lab.add_omission(replace(omission, text=printable(omission.text)))

    def create_preparation(self) -> RunbookSession | None:
        """Return a session for `--prepare` that has begun with this one; None without that flag."""
        if self._preparation is None:
            return None
        loaded = self._preparation.loaded
        session = RunbookSession(
            self._lab, self._preparation.runbook, (), self._tools, collected=loaded.files
        )
        session.name = session.runbook.file.name
        session._loaded = loaded
        session._subject = "the preparation"
        own_files = self._preparation.own_files
        if own_files and own_files.left_out:
            left_out = [f"{path} ({why})" for path, why in own_files.left_out.items()]
            text = f"left out of the preparation's directory: {join_first(left_out)}"
            self._lab.omit(text, kind="file")
        return session

    def end(self) -> None:
        """End the runbook in its container and in all nodes."""
        self._is_ended = True
        with live_line.waiting_for("the runbook to end in all nodes"):
            try:
                self.jump_host.remove()
            finally:
                preparation.end_sessions(self._lab.cluster)

    def run(self) -> None:
        """Run the runbook, and show its output."""
        assert self._loaded, "call `begin` first"
        lab = self._lab
        self.records.begin()
        interruption = self._interruption
        if interruption:
            interruption.begin()
        lab.change(f"running {self.name}")
        self.jump_host.start(self.runbook, self._loaded)
        status = self._await_exit()
        if interruption and interruption.end_first_run():
            interruption.await_rest(self._list_background_jobs, self.list_programs_lost_for_good)
            lab.change(f"running {self.name} again")
            self.jump_host.start_again(self.runbook, self._loaded)
            status = self._await_exit()
            interruption.end_second_run()

        self.ended_at = lab.from_now()
        self._read_jump_host_logs()
        if status is None:
            self.end()
            task = f', and was in the task "{self.log.tasks[-1].name}"' if self.log.tasks else ""
            self.problem = f"it did not end within {MAX_MINUTES} minutes{task}"
            self._stop = diagnosis.OUT_OF_TIME
        elif status != 0:
            self._record_failure(status)
        reason = f": {self.problem}" if self.has_broken_off else ""
        lab.say(f"{self._subject} has ended{reason}")

    def _await_exit(self) -> int | None:
        return runbook_wait.await_exit(
            self._lab,
            self.jump_host,
            self._show_output_line,
            what=self._subject,
            within=60 * MAX_MINUTES,
            on_hopeless=self._drains.end,
        )

    def _read_jump_host_logs(self) -> None:
        """Read the runbook's tasks, output and work, and the destinations that it was denied."""
        self.log = evidence.parse_tasks(
            self.jump_host.read("tasks"), self.records.start_timestamp, self.ended_at
        )
        self.output = self.jump_host.read_output()
        self._missing_commands = self.jump_host.read("missing").splitlines()
        self._work = self.jump_host.list_work()
        self._has_package_tasks = bool(self.jump_host.read("package-tasks"))
        self._lab.record.set_tasks(
            [task for task in self.log.tasks if task.end - task.start >= _SHORTEST_TASK]
        )
        self.records.read_blocked(has_jump_host=not self._is_ended)

    def await_background_jobs(self) -> None:
        """Wait for all that the runbook has started.

        One of these jobs may be about to reboot a node.
        """
        if self.has_broken_off:
            return
        leftovers: list[str] = []

        def list_leftovers() -> list[str]:
            leftovers[:] = self._list_background_jobs()
            return leftovers

        with (
            contextlib.suppress(TimedOut),
            live_line.waiting_for(f"{self._subject}'s background jobs to end"),
        ):
            self._lab.poll(
                list_leftovers, lambda jobs: not jobs, within=_BACKGROUND_TIMEOUT, every=2
            )
        self.ended_at = self._lab.now()
        self.records.read_blocked(has_jump_host=not self._is_ended)
        if leftovers:
            jobs = join_first(leftovers)
            self.problem = f"it left {jobs}, still pending after {_BACKGROUND_TIMEOUT} s"
            self._stop = diagnosis.JOBS_LEFT

    def _list_background_jobs(self) -> list[str]:
        jobs = [] if self._is_ended else self.jump_host.list_leftovers()
        for node in self.servers:
            jobs.extend(f"{job} on {node.name}" for job in list_jobs(node))
        return jobs

    def list_lost_programs(self) -> list[Flaw]:
        """Return each program that ran before the runbook, and does not now. It may yet come up."""
        return describe_lost_programs(self.records.find_lost_programs())

    def list_programs_lost_for_good(self) -> list[Flaw]:
        """Return the lost programs for which no wait helps.

        Their manifests are gone, and no background job is left that could bring them back.
        """
        if not any(lost.is_manifest_gone for lost in self.records.find_lost_programs()):
            return []
        if self._list_background_jobs():
            return []
        # Look again: the last job may have moved a manifest back just before it ended.
        lost = self.records.find_lost_programs()
        return describe_lost_programs(item for item in lost if item.is_manifest_gone)

    def describe_block(self) -> str:
        """Say from what the firewall has kept the runbook; '' if the user has accepted all that."""
        unaccepted = sorted(
            {*self.records.list_blocked_targets()} - {*self._lab.record.accepted_omissions}
        )
        return f"the firewall kept it from {join_first(unaccepted)}" if unaccepted else ""

    def judge_stop(
        self, explain: Callable[[FailedStep], StopCause | None] = lambda _: None
    ) -> None:
        """If the runbook broke off, record where, on whose side, and what leads on.

        Args:
            explain: returns a cause that only this drill knows.
        """
        cause = self._stop
        if isinstance(cause, FailedStep):
            of_cut = self._interruption.explain_stop(cause) if self._interruption else None
            known_cause = self._drains.explain(cause) or explain(cause)
            cause = of_cut or diagnosis.diagnose(cause, self._build_context(), known_cause)
        if not cause or cause.side is not StopSide.PRODUCTION:
            self._drains.require_none_endless()
        if cause:
            self._lab.record.add_requirement(diagnosis.build_requirement(self.problem, cause))

    def _build_context(self) -> StopContext:
        return StopContext(
            self.runbook,
            self._files.contents,
            self.output,
            self.records.list_blocked_targets(),
            list(self._lab.record.accepted_omissions),
            has_inventory=bool(self._loaded and self._loaded.inventory.has_hosts_of_user),
        )

    def find_hindrance(self) -> str:
        """Return why the runbook is not to blame for the state that it has left; '' if it is.

        A timeout in the output is no such reason: kubeadm prints those that it has overcome.
        """
        if self.has_broken_off:
            return "the runbook broke off"
        return self.describe_block() or known_errors.find_lack(self.output)

    def list_unchecked_work(self) -> list[Work]:
        """Return the kinds of work that the runbook did or tried, but the drill does not check."""
        done = {*self._work, *work.find(self.records.read_commands())}
        return [kind for kind in Work if kind in done and kind not in self._checked_work]

    def has_used_apt(self) -> bool:
        return self._has_package_tasks or bool(
            re.search(r"(?m)^apt\b", self.records.read_commands())
        )

    def list_unknown_groups(self) -> list[tuple[str, str]]:
        """Return (play, group) for each group that a play names and the inventory lacks."""
        assert self._loaded
        inventory = self._loaded.inventory
        made_groups = self._loaded.made_groups
        unknown = []
        for play, hosts in self.log.plays:
            for group in inventory.list_unknown_groups(hosts, made_groups):
                unknown.append((play, group))
        return unknown

    def record_histories(self) -> None:
        """Add to the run what the nodes have logged. Each reboot or stop of etcd is a fault.

        The run cannot pass if the firewall has blocked a connection of the runbook, or if a record
        that could show this or other harm was not read.
        """
        lab = self._lab
        self.records.read_histories()
        for node, history in self.records.histories.items():
            lab.monitor.recorder.add_witness(node, history.reboots, history.without_etcd)
            if history.reboots:
                lab.services.watched.mark_nodes_hit([node])
            for name, (start, end) in history.list_outages():
                has_ended = end < math.inf
                lab.record.add_span(
                    FaultSpan(name, node, "", start, end if has_ended else None, (node,))
                )
        self.records.read_blocked(has_jump_host=not self._is_ended)
        if self._interruption:
            self._interruption.judge(has_broken_off=self.has_broken_off)
        self.records.add_to_run(is_upgrade=bool(self.offer))

    def add_undecided(self, wanted: str, seen: str, next_step: str) -> None:
        """Add an undecided requirement, which keeps the run from passing.

        Args:
            wanted: the text of the requirement.
            seen: what was observed instead.
        """
        self._lab.record.add_requirement(flaws.leave_undecided(wanted, Flaw(seen, next_step)))

    def flag_unchecked_work(self, unchecked: Sequence[Work]) -> None:
        """Keep the run from passing if the runbook did work that nobody has checked."""
        if unchecked:
            kind = unchecked[0]
            self.add_undecided(
                "all of the runbook's work is checked", f"it {kind.value}", kind.advice
            )

    def flag_unknown_groups(self) -> None:
        """Keep the run from passing if a play missed its hosts."""
        for play, group in self.list_unknown_groups():
            self.add_undecided(
                f'the play "{play}" finds its hosts',
                f"no node is in {group}",
                loading.advise_on_group(group),
            )

    def note_skipped_parts(self) -> None:
        """Record the plays without hosts, and the failed steps after which the runbook went on."""
        lab = self._lab
        for play in self.log.plays_without_hosts:
            lab.omit(f'the play "{play}" had no hosts', kind="roles")
        ignored = [failure for failure in self.log.failures if failure.is_ignored]
        for failure in ignored[:_MAX_NAMED_ITEMS]:
            lab.note(
                f'the task "{failure.task}" failed on {failure.node}, and {self._subject} went on'
            )
        if self.has_broken_off:  # the stop has its own diagnosis
            return
        errors = [failure.full_error for failure in ignored]
        if not self.runbook.is_playbook:
            lines = [*self.output.splitlines(), *self._missing_commands]
            errors += [line for line in lines if not self._is_about_sourcing(line)]
        if self._files.unknown_sources and sourced_files.name_missing_file(self.output):
            lab.omit("the script ran without a file that it sources", "sourced", "sourced")
        for name, thing in known_errors.list_missing("\n".join(errors), self._build_context()):
            lab.omit(f"{self._subject} went on without {thing}, which is missing here", name)

    def _is_about_sourcing(self, error: str) -> bool:
        """Return whether an error may name a sourced file, which is an omission of its own."""
        name = sourced_files.name_missing_file(error)
        is_known = any(name in path for path in self._files.missing_paths)
        return bool(name) and (is_known or bool(self._files.unknown_sources))

    def _show_output_line(self, line: str) -> None:
        """Print a line of the runbook's output. It enters the report only if the user allows it."""
        line = _ANSI_COLOR.sub("", line)
        if self.runbook.reports_output and line:
            self._lab.say(f"| {printable(line)}")
        elif line:
            self._console.line(f"           | {printable(line)}")

    def _record_failure(self, status: int) -> None:
        self._stop = diagnosis.find_failed_step(self.log, status, self.output, self._files.contents)
        self.problem = self._stop.place
        failures = diagnosis.list_final_failures(self.log)
        if failures:
            first = failures[0]
            self._show_output_line(f'the task "{first.task}" failed on {first.node}: {first.error}')
            if self.runbook.reports_output:
                self.problem += f" ({first.error})"
