"""Parse the flags that add the user's own services to a drill."""

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.drill.probes import own_service
from kubedrill.drill.probes.own_service import UserService
from kubedrill.drill.run.safeguards.stop_when import Limit
from kubedrill.system import formats
from kubedrill.system.errors import InvalidSpec


@dataclass(frozen=True)
class Watching:
    """The user's services that a drill measures, and their limits.

    Args:
        limits: such as 'shop/cart 5s', 'shop/cart 1%' or 'shop/cart p99 200ms'.
        target: the zone or label of the nodes that the drill aims at; '' for any.
        accepted: the names of the omissions that the user accepts.
    """

    services: tuple[UserService, ...] = ()
    limits: tuple[str, ...] = ()
    target: str = ""
    accepted: tuple[str, ...] = ()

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
        accepted: Sequence[str] = (),
    ) -> Watching:
        """Parse and validate the flags.

        `good` and `headers` are as in `Lab.watch`.
        """
        named_services = [own_service.parse_url_flag(text, good, headers, host) for text in urls]
        named_services += [
            own_service.parse_service_flag(text, good, headers, host) for text in services
        ]
        if not named_services and (good or headers or host):
            raise InvalidSpec(
                "--good, --header and --host go with --url or --service",
                todo=["name what to probe"],
            )
        if len({service.text for service in named_services}) < len(named_services):
            raise InvalidSpec("a service is named twice", todo=["name each one once"])
        watching = cls(
            _make_probe_names_unique(named_services), tuple(limits), target.strip(), tuple(accepted)
        )
        watching.parse_limits()  # raises if a limit is invalid
        return watching

    def parse_limits(self) -> list[Limit]:
        """Return the parsed limits, each with the name of its probe."""
        return [Limit.parse_within(text, self.services) for text in self.limits]

    def require_good(self) -> None:
        """Send one request to each URL, and raise if the response is not good.

        Services inside the cluster are checked later, once a pod can call them.
        """
        for service in self.services:
            if not service.inside:
                own_service.require_good_response(service)

    def dumps(self) -> str:
        return formats.find_adapter(Watching).dump_json(self).decode()

    @classmethod
    def loads(cls, text: str) -> Watching:
        """Parse the JSON that `dumps` has written. An empty text gives an empty object."""
        return formats.find_adapter(Watching).validate_json(text) if text else cls()


def _make_probe_names_unique(services: Sequence[UserService]) -> tuple[UserService, ...]:
    """Add a number to each service whose probe would have the same name as an earlier one's."""
    numbered: list[UserService] = []
    for service in services:
        numbered.append(own_service.make_name_unique(service, numbered))
    return tuple(numbered)
