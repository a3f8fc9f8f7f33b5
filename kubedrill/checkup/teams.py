"""Teams: all workloads behind one Service. Clients depend on the team, not on a member. Pure."""

from __future__ import annotations

import functools
from dataclasses import dataclass

from kubedrill.application.workloads import Inventory, Workload
from kubedrill.kube.objects import Object


@dataclass(frozen=True)
class Team:
    """A Service, and the workloads that serve it."""

    service: Object
    members: list[Workload]

    @functools.cached_property
    def fewest(self) -> int:
        """Number of pods behind the Service when all autoscalers have scaled down."""
        return sum(member.fewest for member in self.members)

    @property
    def is_shared(self) -> bool:
        """Whether several workloads serve the Service."""
        return len(self.members) > 1

    def ready_pods(self) -> list[Object]:
        """Return the pods that serve."""
        pods = []
        for member in self.members:
            pods += member.ready()
        return pods


def has_clients(workload: Workload) -> bool:
    """Return whether a workload has a Service that clients use."""
    return any(port.for_clients for port in workload.ports)


def with_clients(inventory: Inventory) -> list[Workload]:
    """Return the workloads that should have pods, and that clients use."""
    return [workload for workload in inventory.serving if has_clients(workload)]


# Rules ask for the team of each member of each team.
@functools.lru_cache(maxsize=1)
def _find_teams(inventory: Inventory) -> dict[int, Team]:
    return {id(workload): _choose_team(workload, inventory) for workload in inventory.serving}


def team_of(workload: Workload, inventory: Inventory) -> Team:
    """Return the team of the Service for clients that depends most on a workload."""
    return _find_teams(inventory)[id(workload)]


def _choose_team(workload: Workload, inventory: Inventory) -> Team:
    ports = [port for port in workload.ports if port.for_clients] or workload.ports[:1]
    teams = [Team(port.service, inventory.behind(port.service)) for port in ports]
    return min(teams, key=lambda team: team.fewest)


def speaks_for_team(workload: Workload, inventory: Inventory) -> bool:
    """Return whether findings about a whole team name this member, so that each is made once."""
    members = team_of(workload, inventory).members
    for member in members:
        if has_clients(member) and team_of(member, inventory).members == members:
            return member is workload
    return True


def is_single(workload: Workload, inventory: Inventory) -> bool:
    """Return whether a Service may depend on a single pod of a workload."""
    return workload.kind != "DaemonSet" and team_of(workload, inventory).fewest == 1
