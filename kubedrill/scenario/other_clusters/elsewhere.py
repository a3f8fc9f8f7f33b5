"""Run drills on a cluster that kubedrill did not create: `invoke scenario drain --context NAME`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from functools import partial
from pathlib import Path

from kubedrill.errors import InvalidSpec
from kubedrill.images.nodes.store import HELLO
from kubedrill.remote import cluster as foreign
from kubedrill.remote import obstacles, rights
from kubedrill.remote.login import Login
from kubedrill.results.run import Run
from kubedrill.scenario import Scenario, runner
from kubedrill.scenario.other_clusters.remote_lab import PARTS, RemoteLab
from kubedrill.scenario.output import result_screen
from kubedrill.scenario.safeguards.stop_when import Limit
from kubedrill.scenario.user_services.watching import Watching
from kubedrill.system import dry_run
from kubedrill.terminal.console import Console


@dataclass(frozen=True)
class Elsewhere:
    """A cluster of the user's, and how drills may treat it.

    Args:
        context: name of the context; '' for the current one of `kubeconfig`.
        kubeconfig: a file; '' for the files that kubectl reads.
        image: name of the image with the programs `hello` and `probe`; '' for the name that
            kubedrill gives it.
        pull_secret: name of the Secret with which nodes pull the image; '' for none.
        stop_when: 'PROBE SECONDS'; '' for no limit.
        allow: 'nodes' for drills that break nodes; 'api' or '' for the others alone.
    """

    context: str
    kubeconfig: str = ""
    image: str = ""
    pull_secret: str = ""
    stop_when: str = ""
    allow: str = ""

    def check(self, watching: Watching | None = None) -> None:
        """Raise if the cluster cannot be used. The errors are those of `run`."""
        if self.stop_when:
            Limit.of(self.stop_when, watching.services if watching else ())
        rights.drills(self.allow)
        # pytest, which runs the drill, has no terminal.
        Login.of(self.context, self.kubeconfig).begin()

    def options(self) -> list[str]:
        """Return the options of pytest that mean this cluster."""
        options = []
        for field, value in asdict(self).items():
            if value:
                name = field.replace("_", "-")
                options.append(f"--drill-{name}={value}")
        return options

    def run(
        self,
        drill: Scenario,
        console: Console,
        *,
        slow: bool = False,
        watching: Watching | None = None,
    ) -> tuple[Run, Path]:
        """Run a drill on this cluster. See `runner.run`."""
        require_shared([drill], self.allow)
        services = watching.services if watching else ()
        limit = Limit.of(self.stop_when, services) if self.stop_when else None
        login = Login.of(self.context, self.kubeconfig)
        cluster = foreign.attach(login, self.image or HELLO, self.pull_secret)
        if drill.name in rights.drills(self.allow):
            rights.require(login.kubectl, drill.name)
            obstacles.require_none(login.kubectl, drill.name)
        if not dry_run.is_on():
            foreign.remember(login, cluster.image, cluster.pull_secret)
        cluster = replace(cluster, on_nodes=self.allow == rights.BREAK_NODES)
        parts = PARTS._replace(lab=partial(RemoteLab, limit=limit))
        flags = result_screen.cluster_flags("", self.context, self.kubeconfig)
        return runner.run(
            drill, cluster, console, slow=slow, parts=parts, watching=watching, cluster_flags=flags
        )


def require_shared(drills: Sequence[Scenario], allow: str = "") -> None:
    """Raise if a drill cannot run on a cluster that others use, too."""
    node_drills = [drill.name for drill in drills if drill.name in rights.ON_NODES]
    if node_drills and allow != rights.BREAK_NODES:
        raise InvalidSpec(
            f"{', '.join(node_drills)} breaks a node, which others use, too",
            todo=[
                "see what that takes: invoke doctor --allow nodes --context NAME",
                "then allow it: --allow nodes",
            ],
        )
    refused_drills = [drill.name for drill in drills if not drill.shared]
    if refused_drills:
        raise InvalidSpec(
            f"{', '.join(refused_drills)} cannot run on a cluster that kubedrill did not create",
            evidence=[
                "it breaks nodes, the control plane or what all pods need, and others use them, too"
            ],
            todo=[
                f"run it on a cluster of kubedrill's own: invoke scenario {refused_drills[0]}",
                "or change your cluster yourself, and measure that: invoke measure --context NAME",
            ],
        )
