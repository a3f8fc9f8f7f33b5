"""End a drill early if users of a shared cluster suffer too long: `--stop-when "service 10s"`."""

from __future__ import annotations

import contextlib
import re
import signal
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from types import FrameType

from kubedrill._renamed import OldName, old_parameters
from kubedrill.config.spec import nearest
from kubedrill.errors import InvalidSpec
from kubedrill.faults.errors import HealFailed
from kubedrill.judge.limits import FAILURES, LATENCY, RECOVERY_TIME
from kubedrill.judge.verdict import Unmet
from kubedrill.probes.own_service import OwnService
from kubedrill.scenario.measure import duration
from kubedrill.system import endings
from kubedrill.system.redaction import shorten_url

# Short names of probes.
PROBES = {
    "api": "api-read",
    "write": "api-write",
    "watch": "watch",
    "service": "pod-service",
    "dns": "pod-dns",
}
_EVERY = 0.2


@old_parameters(lane="probe_name")
@dataclass(frozen=True)
class Limit:
    """The longest outage of a probe that a drill may cause, in seconds.

    With a `kind`, `seconds` is the limit of such a `RequestLimit` instead.
    """

    probe_name: str
    seconds: float
    kind: str = ""

    @classmethod
    def within(cls, text: str, services: Sequence[OwnService] = ()) -> Limit:
        """Return the limit of `--within`: as `of` does, or a name with '1%',
        'p99 200ms' or 'recovery 10s'.
        """
        name, _, rest = text.strip().partition(" ")
        if latency := re.fullmatch(r"(?i)\s*p99[\s=<:]*(.*)", rest):
            return replace(cls.of(f"{name} {latency[1]}", services), kind=LATENCY)
        if recovery := re.fullmatch(r"(?i)\s*recovery[\s=<:]*([0-9].*)", rest):
            return replace(cls.of(f"{name} {recovery[1]}", services), kind=RECOVERY_TIME)
        if share := re.fullmatch(r"\s*([0-9]{1,2}(?:\.[0-9]+)?)\s*%", rest):
            return replace(cls.of(f"{name} 0s", services), seconds=float(share[1]), kind=FAILURES)
        if "%" in rest or re.search(r"(?i)^\s*p[0-9]|recover", rest):
            raise InvalidSpec(
                f"'{rest.strip()}' is not a limit",
                todo=[
                    "write the longest outage (5s), a share of failed requests (1%), recovery 10s, "
                    "or p99 200ms"
                ],
            )
        return cls.of(text, services)

    @classmethod
    def of(cls, text: str, services: Sequence[OwnService] = ()) -> Limit:
        """Return the limit in a text such as 'service 10s' or 'shop/cart 5s'.

        Args:
            services: those of the user's that are sampled, too.
        """
        name, _, seconds = text.strip().partition(" ")
        meant = [service for service in services if service.text == name] or [
            service for service in services if service.is_called(name)
        ]
        own = [service.probe_name for service in meant]
        if len(own) > 1:
            raise InvalidSpec(
                f"'{shorten_url(name)}' may mean several services",
                todo=["write it as in --service or --url"],
            )
        if not own and name not in PROBES:
            known = [*PROBES, *(service.name for service in services)]
            raise InvalidSpec(
                f"there is no probe '{shorten_url(name)}'{nearest(shorten_url(name), known)}",
                evidence=[f"probes: {', '.join(known)}"],
                todo=[
                    "begin the limit with one of these",
                    "to sample a service of yours: --service shop/cart:8080/ready",
                ],
            )
        return cls(own[0] if own else PROBES[name], duration(seconds.strip()))

    @contextlib.contextmanager
    def kept(self, silent_for: Callable[[str], float]) -> Iterator[None]:
        """Interrupt the block if the probe is silent for longer than the limit.

        Only the main thread can be interrupted.

        Raises:
            Unmet: the probe was silent for too long.
        """
        over, hit = threading.Event(), threading.Event()
        main = threading.main_thread().ident or 0

        def look() -> None:
            while not over.wait(_EVERY):
                if silent_for(self.probe_name) > self.seconds:
                    hit.set()
                    # A signal to this thread would not end what the main thread waits for.
                    signal.pthread_kill(main, signal.SIGINT)
                    return

        watcher = threading.Thread(target=look, name="stop-when", daemon=True)

        def interrupt(number: int, frame: FrameType | None) -> None:
            # Only the user's own Ctrl-C ends the program.
            (signal.default_int_handler if hit.is_set() else endings.interrupt)(number, frame)

        # A process that a script starts in the background ignores SIGINT.
        before = signal.signal(signal.SIGINT, interrupt)
        watcher.start()
        try:
            try:
                yield
            finally:
                over.set()
                watcher.join()
        except HealFailed as error:
            if not hit.is_set() or not isinstance(error.during, KeyboardInterrupt):
                raise
            # The last line tells of a Ctrl-C. The user's own would end all drills.
            evidence = error.evidence[:-1]
            raise HealFailed(
                error.what, evidence=evidence, during=self._broken(), late=error.late
            ) from error
        except KeyboardInterrupt:
            if hit.is_set():
                raise self._broken() from None
            raise
        finally:
            signal.signal(signal.SIGINT, signal.SIG_DFL if before is None else before)

    def _broken(self) -> Unmet:
        return Unmet(f"stopped: no response on {self.probe_name} for more than {self.seconds:g} s")

    # Name of earlier releases.
    lane = OldName("probe_name")


# Name of earlier releases.
LANES = PROBES
