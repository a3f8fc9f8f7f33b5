"""The base classes that `Lab` had in earlier releases."""

from __future__ import annotations

from collections.abc import Callable

from kubedrill.clusters.cluster import Cluster
from kubedrill.faults.undo.journal import Journal
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.output.narrator import Narrator
from kubedrill.scenario.sampling.monitor import Monitor


class _BaseOfLab(type):
    """Metaclass that lets every `Lab` count as an instance of its former base classes."""

    def __subclasscheck__(cls, subclass: type) -> bool:
        # A user's subclass inherits this metaclass, and must keep the usual check.
        if cls.__module__ == __name__:
            return issubclass(subclass, Lab)
        return super().__subclasscheck__(subclass)

    def __instancecheck__(cls, instance: object) -> bool:
        return issubclass(type(instance), cls)


class Requirements(Lab, metaclass=_BaseOfLab):
    """A `Lab` with the constructor of earlier releases, which takes no journal of faults."""

    def __init__(
        self, cluster: Cluster, monitor: Monitor, narrator: Narrator, now: Callable[[], float]
    ) -> None:
        super().__init__(cluster, monitor, Journal.of(cluster.spec.name), narrator, now)


Expectations = Requirements


# Alias for code that was written against earlier releases.
Demands = Requirements
