"""What a user adds to a drill: `--url`, `--service`, `--within`, `--target`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from pydantic import TypeAdapter

from kubedrill.errors import InvalidSpec
from kubedrill.probes import own_service
from kubedrill.probes.own_service import OwnService
from kubedrill.scenario.safeguards.stop_when import Limit


@dataclass(frozen=True)
class Watching:
    """Services of the user's, and how long they may be down.

    Args:
        limits: such as 'shop/cart 5s', 'shop/cart 1%' or 'shop/cart p99 200ms'.
        target: the zone or label of the nodes that the drill aims at; '' for any.
    """

    services: tuple[OwnService, ...] = ()
    limits: tuple[str, ...] = ()
    target: str = ""

    @classmethod
    def of(
        cls,
        urls: Sequence[str],
        services: Sequence[str],
        limits: Sequence[str] = (),
        *,
        good: str = "",
        headers: Sequence[str] = (),
        host: str = "",
        target: str = "",
    ) -> Watching:
        """Return what the flags of a command mean."""
        named_services = [own_service.of_url(text, good, headers, host) for text in urls]
        named_services += [own_service.of_service(text, good, headers, host) for text in services]
        if not named_services and (good or headers or host):
            raise InvalidSpec(
                "--good, --header and --host go with --url or --service",
                todo=["name what to probe"],
            )
        if len({service.text for service in named_services}) < len(named_services):
            raise InvalidSpec("a service is named twice", todo=["name each one once"])
        distinct: list[OwnService] = []
        for service in named_services:
            distinct.append(own_service.beside(service, distinct))
        watching = cls(tuple(distinct), tuple(limits), target.strip())
        watching.judged()  # raises if a limit is invalid
        return watching

    def judged(self) -> list[Limit]:
        """Return the limits with the probes that they mean."""
        return [Limit.within(text, self.services) for text in self.limits]

    def require_good(self) -> None:
        """Raise if a URL has no good response now.

        Pods send requests to the Services of the cluster later.
        """
        for service in self.services:
            if not service.inside:
                own_service.require_good(service)

    def dumps(self) -> str:
        """Return everything as text for `loads`."""
        return _ADAPTER.dump_json(self).decode()

    @classmethod
    def loads(cls, text: str) -> Watching:
        """Return what `dumps` has written; nothing for an empty text."""
        return _ADAPTER.validate_json(text) if text else cls()


_ADAPTER = TypeAdapter(Watching)
