"""End a drill early if an outage on a shared cluster is too long: `--stop-when "service 10s"`."""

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
_POLL_INTERVAL = 0.2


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
        """Return the limit in a text of `--within`.

        The text is one that `of` takes, or a name with '1%', 'p99 200ms' or 'recovery 10s'.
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
        matches = [service for service in services if service.text == name]
        if not matches:
            matches = [service for service in services if service.is_called(name)]
        service_probes = [service.probe_name for service in matches]
        if len(service_probes) > 1:
            raise InvalidSpec(
                f"'{shorten_url(name)}' may mean several services",
                todo=["write it as in --service or --url"],
            )
        if not service_probes and name not in PROBES:
            probe_names = [*PROBES, *(service.name for service in services)]
            raise InvalidSpec(
                f"there is no probe '{shorten_url(name)}'{nearest(shorten_url(name), probe_names)}",
                evidence=[f"probes: {', '.join(probe_names)}"],
                todo=[
                    "begin the limit with one of these",
                    "to sample a service of yours: --service shop/cart:8080/ready",
                ],
            )
        probe = service_probes[0] if service_probes else PROBES[name]
        return cls(probe, duration(seconds.strip()))

    @contextlib.contextmanager
    def kept(self, silent_for: Callable[[str], float]) -> Iterator[None]:
        """Interrupt the block if the probe is silent for longer than the limit.

        Only the main thread can be interrupted.

        Raises:
            Unmet: the probe was silent for too long.
        """
        block_ended = threading.Event()
        limit_exceeded = threading.Event()
        main_thread = threading.main_thread().ident or 0

        def watch_probe() -> None:
            while not block_ended.wait(_POLL_INTERVAL):
                if silent_for(self.probe_name) > self.seconds:
                    limit_exceeded.set()
                    # A signal to this thread would not end what the main thread waits for.
                    signal.pthread_kill(main_thread, signal.SIGINT)
                    return

        watcher = threading.Thread(target=watch_probe, name="stop-when", daemon=True)

        def interrupt(number: int, frame: FrameType | None) -> None:
            # Only the user's own Ctrl-C ends the program.
            if limit_exceeded.is_set():
                signal.default_int_handler(number, frame)
            else:
                endings.interrupt(number, frame)

        # A process that a script starts in the background ignores SIGINT.
        old_handler = signal.signal(signal.SIGINT, interrupt)
        watcher.start()
        try:
            try:
                yield
            finally:
                block_ended.set()
                watcher.join()
        except HealFailed as error:
            if not limit_exceeded.is_set() or not isinstance(error.during, KeyboardInterrupt):
                raise
            # The last line tells of a Ctrl-C. The user's own would end all drills.
            evidence = error.evidence[:-1]
            raise HealFailed(
                error.what, evidence=evidence, during=self._build_error(), late=error.late
            ) from error
        except KeyboardInterrupt:
            if limit_exceeded.is_set():
                raise self._build_error() from None
            raise
        finally:
            signal.signal(signal.SIGINT, signal.SIG_DFL if old_handler is None else old_handler)

    def _build_error(self) -> Unmet:
        return Unmet(f"stopped: no response on {self.probe_name} for more than {self.seconds:g} s")

    # Name of earlier releases.
    lane = OldName("probe_name")


# Name of earlier releases.
LANES = PROBES
