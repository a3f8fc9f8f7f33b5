"""Check that a watch reports new writes in time.

Each sample takes the newest acknowledged write:

- ok: an event with the number of that write arrives within the timeout after the acknowledgement.
  The detail of the sample is the delay between the two.
- failed: no such event arrives in time.
- unknown: no write was acknowledged lately, so there is nothing to see. That counts as downtime,
  too.

So a watch is never reported better than it was. Its downtime contains the downtime of writes; the
difference is what the watch adds. A sample waits for the very first acknowledgement, so that a run
does not begin with downtime.
"""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable
from urllib.parse import quote

from kubedrill._renamed import old_parameters
from kubedrill.errors import KubedrillError
from kubedrill.probes.base import Answered, Probe, brief
from kubedrill.probes.http import Link, LoginRenewed, SocketAddress, Unanswered, dechunk, parse_head
from kubedrill.probes.manifest import CONFIG_MAPS, RUN_LABEL
from kubedrill.probes.operations import numbers_of
from kubedrill.probes.write import Ack
from kubedrill.results.run import ProbeInfo

_PAUSE = 0.1
_CONNECT = 1.0


class Watch(Probe):
    """A watch that stays open. If it breaks, it is opened again at the version that was seen last.

    Args:
        run: the `run` of the ApiWrite whose objects are watched.
        silence: seconds without an event after which the connection counts as broken. (client-go
            notices a vanished peer after 45 s, unless something else closes the connection.)
        recent: maximum age of the newest acknowledgement, in seconds; 5 intervals by default.
    """

    @old_parameters(lane="probe_info")
    def __init__(
        self,
        probe_info: ProbeInfo,
        endpoint: SocketAddress,
        run: str,
        newest: Callable[[], Ack | None],
        *,
        silence: float = 5.0,
        recent: float | None = None,
    ) -> None:
        self.probe_info = probe_info
        self._endpoint = endpoint
        self._path = (
            f"{CONFIG_MAPS}?watch=1&timeoutSeconds=3600&labelSelector={quote(f'{RUN_LABEL}={run}')}"
        )
        self._newest = newest
        self._silence = silence
        self._recent = 5 * probe_info.interval if recent is None else recent
        self._news = threading.Condition()
        self._seen: dict[int, float] = {}
        self._state = "not connected yet"
        self._version = ""
        self._cpu = 0.0
        self._ending = threading.Event()
        self._link: Link | None = None
        self._given: list[Link] = []
        self._reader = threading.Thread(
            target=self._read_on, name=f"watch-{probe_info.name}", daemon=True
        )
        self._reader.start()

    def ask(self, timeout: float) -> Answered:
        """Check that the newest acknowledged write was reported. See `Probe.ask`.

        Raises:
            KubedrillError: the thread that reads the watch has died.
        """
        if not self._reader.is_alive():
            raise KubedrillError("the thread that reads the watch has died", evidence=[self._state])
        ack = self._newest() or self._first(timeout)
        if ack is None or time.monotonic() - ack.at > self._recent:
            return (
                "unknown",
                f"no write was acknowledged in the last {self._recent:g} s, "
                "so there is nothing to see",
            )
        with self._news:
            self._news.wait_for(
                lambda: ack.number in self._seen, ack.at + timeout - time.monotonic()
            )
            seen = self._seen.get(ack.number)
            state = self._state
        if seen is None or seen > ack.at + timeout:
            return (
                "failed",
                f"write {ack.number} not seen {timeout:g} s after its acknowledgement ({state})",
            )
        return "ok", f"write {ack.number} seen after {max(seen - ack.at, 0):.3f} s"

    def _first(self, timeout: float) -> Ack | None:
        """Wait for the first acknowledgement,
        so that no run begins with downtime that nobody could have seen.
        """
        with self._news:
            return self._news.wait_for(self._newest, timeout)

    def use(self, link: Link) -> None:
        """Go on watching over this connection."""
        present = self._link
        self._given.append(link)
        if present is not None:
            present.shutdown()

    def own_cpu(self) -> float:
        """Return the seconds of CPU that reading the watch took."""
        return self._cpu

    def close(self) -> None:
        """End the watch."""
        self._ending.set()
        link = self._link
        if link is not None:
            link.shutdown()
        self._reader.join(_CONNECT + 1)

    def _read_on(self) -> None:
        while not self._ending.is_set():
            try:
                self._read_one()
            except LoginRenewed:
                continue
            except KubedrillError as error:
                self._say(f"broken: {error.what}")
            except ValueError as error:
                self._say(f"broken: a wrong response: {error}")
            self._cpu = time.thread_time()
            self._ending.wait(_PAUSE)

    def _read_one(self) -> None:
        """Read one connection until it breaks or the server ends it."""
        since = f"&resourceVersion={self._version}" if self._version else ""
        deadline = time.monotonic() + _CONNECT
        link = self._link = self._given.pop() if self._given else Link(self._endpoint, deadline)
        try:
            if self._ending.is_set():
                return
            link.send("GET", self._path + since, deadline)
            data = b""
            while (head := parse_head(data)) is None:
                data += self._receive(link)
            rest, lines = data[head.body_at :], b""
            if head.status != 200:
                # 410: the requested version is compacted away. A watch without a version first
                # reports all existing objects.
                self._version = ""
                if head.status == 401:
                    link.refused()
                raise ValueError(f"{head.status}: {brief(rest)}")
            self._say("connected")
            chunked = head.headers.get("transfer-encoding") == "chunked"
            while True:
                content, rest, ended = dechunk(rest) if chunked else (rest, b"", False)
                *whole, lines = (lines + content).split(b"\n")
                for line in whole:
                    self._event(line)
                if ended:
                    self._say("ended by the server")
                    return
                rest += self._receive(link)
        finally:
            link.close()

    def _receive(self, link: Link) -> bytes:
        received = link.receive(time.monotonic() + self._silence)
        if not received:
            raise Unanswered("the connection was closed", sent=True)
        return received

    def _event(self, line: bytes) -> None:
        event = json.loads(line)
        at = time.monotonic()
        self._cpu = time.thread_time()
        if event["type"] == "ERROR":
            self._version = ""
            raise ValueError(f"an error event: {brief(line)}")
        thing = event["object"]
        self._version = thing["metadata"]["resourceVersion"]
        with self._news:
            for number in numbers_of(thing):
                self._seen.setdefault(number, at)
            self._news.notify_all()

    def _say(self, state: str) -> None:
        with self._news:
            self._state = state
