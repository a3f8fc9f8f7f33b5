"""The secrets that this process holds, and the mask through which its text is shown and stored.

Call `register` where a value enters. `terminal` and the writers of a run's files apply `SECRETS`.
Other code needs it only before it cuts a text, since half a secret is not recognized. Whatever is
published also passes `PRIVATE`.
"""

import copy
import json
import re
import sys
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, is_dataclass
from typing import Any, cast

from kubedrill.system.masking import logins, secret_values
from kubedrill.system.masking.redaction import HIDDEN, OMITTED
from kubedrill.system.masking.secret_values import encode

_JSON_STRING = re.compile(r'("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?')
# The keys of kubedrill's own files. They stay, whatever a password happens to be.
_FIELD_NAME = re.compile(r"[a-z_]+(?:[A-Z][a-z]+)*")
# The name of a user's probe is also that of its file of samples. It has no token of the request.
_PROBE_NAME = re.compile(r"own(-[a-z0-9]+)+")
# The names that the nodes of any cluster have. Production may have the same.
_OWN_NODE = re.compile(r"(control-plane|worker|etcd|load-balancer)(-\d+)?|127\.0\.0\.1")
_WITHIN_CLUSTER = re.compile(
    r"0\.0\.0\.0|127\.[\d.]+|.*\.(svc|cluster\.local|kubedrill\.internal)|kubernetes\.default"
)
# The kubelet's Event quotes whatever a probe has printed. Its own words on a request stay.
_PROBE_OUTPUT = re.compile(
    rb"""(?:Readiness|Liveness|Startup) probe (?:failed|warning|errored)[^:]{0,60}: """
    rb"""(?:HTTP probe failed with statuscode: \d+|(?:Get "https?://[\d.:]+[^"\s]*": )?"""
    rb"""(?:dial tcp [\d.:]+ connect: connection refused|context deadline exceeded))?+"""
    rb"""(?P<output>.+)""",
    re.DOTALL,
)

_NAME_CHARACTERS = b"abcdefghijklmnopqrstuvwxyz0123456789-"
_MAX_NAME_LENGTH = 63

_WIDTH = 4
_MIN_INDEXED_LENGTH = 2 * _WIDTH - 1


class ValueSearch:
    """Finds thousands of values in megabytes of text. Other threads may search while one adds.

    A regular expression with so many alternatives, or one search for each value, takes seconds for
    each megabyte. So the text is read as integers of four bytes. Wherever a value of seven bytes or
    more lies, one of four of its slices is among these integers, and only such values are searched
    for.
    """

    def __init__(self) -> None:
        self._values_by_slice: dict[int, list[bytes]] = {}
        self._short_values: list[bytes] = []

    def add(self, value: bytes) -> None:
        if len(value) < _MIN_INDEXED_LENGTH:
            self._short_values.append(value)
            return
        # The middle tells values apart best: many begin alike, as URLs do.
        first = (len(value) - _MIN_INDEXED_LENGTH) // 2
        for start in range(first, first + _WIDTH):
            number = int.from_bytes(value[start : start + _WIDTH], sys.byteorder)
            self._values_by_slice.setdefault(number, []).append(value)

    def find(self, text: bytes) -> Iterator[tuple[int, bytes]]:
        """Yield each occurrence as its position and its value, in no order. They may overlap."""
        numbers = memoryview(text)[: len(text) - len(text) % _WIDTH].cast("I")
        candidates = set(self._short_values)
        for number in self._values_by_slice.keys() & numbers:
            candidates.update(self._values_by_slice[number])
        for value in candidates:
            position = text.find(value)
            while position >= 0:
                yield position, value
                position = text.find(value, position + 1)


class Mask:
    """Replaces known values in text, JSON and data.

    Attributes:
        readable: the values that stay, whether they are added before or after.
    """

    def __init__(self, replacement: str) -> None:
        self._replacement = replacement.encode()
        self.clear()

    def clear(self) -> None:
        self.values: set[str] = set()
        self.readable: set[str] = set()
        self._search = ValueSearch()
        self._value_by_form: dict[bytes, str] = {}

    def add(self, values: Iterable[str]) -> None:
        for value in set(values) - self.values:
            for form in self._list_forms(value):
                self._value_by_form[form] = value
                self._search.add(form)
            self.values.add(value)

    def _list_forms(self, value: str) -> Iterable[bytes]:
        return secret_values.list_forms(value)

    def _find(self, content: bytes) -> Iterator[tuple[int, int]]:
        for start, form in self._search.find(content):
            if self._value_by_form[form] not in self.readable:
                yield start, start + len(form)

    def _may_change(self, text: str) -> bool:
        return bool(self.values)

    def in_bytes(self, content: bytes) -> bytes:
        pieces = []
        end_of_last = 0
        for start, end in sorted(self._find(content)):
            if start >= end_of_last:  # values that overlap get one replacement
                pieces += [content[end_of_last:start], self._replacement]
            end_of_last = max(end, end_of_last)
        return b"".join([*pieces, content[end_of_last:]])

    def in_text(self, text: str) -> str:
        if not self._may_change(text) or _PROBE_NAME.fullmatch(text):
            return text
        return self.in_bytes(encode(text)).decode("utf-8", "surrogatepass")

    def in_json(self, document: str) -> str:
        """Mask the strings of a document, or of lines of JSON. Numbers and layout stay."""

        def mask_string(match: re.Match[str]) -> str:
            literal, colon = match.groups("")
            text = json.loads(literal, strict=False) if "\\" in literal else literal[1:-1]
            masked = self._in_key(text) if colon else self.in_text(text)
            return match[0] if masked == text else json.dumps(masked) + colon

        return _JSON_STRING.sub(mask_string, document) if self._may_change(document) else document

    def _in_key(self, key: Any) -> Any:
        return key if isinstance(key, str) and _FIELD_NAME.fullmatch(key) else self.in_data(key)

    def in_data[Data](self, data: Data) -> Data:
        """Mask all strings within dataclasses, dictionaries, lists and tuples, in a copy."""
        return cast("Data", self._copy_masked(data))

    def _copy_masked(self, data: Any) -> Any:
        if type(data) is str:
            return self.in_text(data)
        if type(data) in (list, tuple):
            return type(data)(map(self._copy_masked, data))
        if isinstance(data, tuple) and hasattr(data, "_make"):
            return data._make(map(self._copy_masked, data))
        if isinstance(data, dict):
            return {self._in_key(key): self._copy_masked(item) for key, item in data.items()}
        if is_dataclass(type(data)) and hasattr(data, "__dict__"):
            masked = copy.copy(data)
            vars(masked).update((key, self._copy_masked(item)) for key, item in vars(data).items())
            return masked
        return data


class _SecretMask(Mask):
    """Also replaces the password of each URL and connection string, known or not."""

    def _may_change(self, text: str) -> bool:
        return bool(self.values) or logins.may_occur_in(text)

    def _find(self, content: bytes) -> Iterator[tuple[int, int]]:
        for start, end in super()._find(content):
            # With the login `console`, the Service minio-console keeps its name.
            if _read_surrounding_name(content, start, end) not in self.readable:
                yield start, end
        yield from logins.find_passwords(content)


def _read_surrounding_name(content: bytes, start: int, end: int) -> str:
    before = content[max(start - _MAX_NAME_LENGTH, 0) : start]
    after = content[end : end + _MAX_NAME_LENGTH]
    first = start - len(before) + len(before.rstrip(_NAME_CHARACTERS))
    last = end + len(after) - len(after.lstrip(_NAME_CHARACTERS))
    return content[first:last].decode(errors="replace")


class PrivateMask(Mask):
    """Replaces production's hosts, and the output of pods' probes up to the end of its text.

    Only whole names count: neither `node1` in `node10`, nor `db` in `shop-db`.
    """

    def __init__(self, hosts: Iterable[str] = ()) -> None:
        super().__init__("<host>")
        self.add(hosts)

    def list_hosts(self) -> list[str]:
        """Return the hosts that are replaced."""
        return sorted(host for host in self.values - self.readable if not _names_service(host))

    def in_bytes(self, content: bytes) -> bytes:
        probe = _PROBE_OUTPUT.search(content)
        if probe:
            content = content[: probe.start("output")] + OMITTED.encode()
        return super().in_bytes(content)

    def _may_change(self, text: str) -> bool:
        return bool(self.values) or " probe " in text

    def _list_forms(self, value: str) -> Iterable[bytes]:
        return [encode(value)]

    def _find(self, content: bytes) -> Iterator[tuple[int, int]]:
        for start, end in super()._find(content):
            neighbors = content[max(start - 1, 0) : start] + content[end : end + 1]
            # A name such as cp1 is no word, so it also counts in etcd-cp1.
            part_of_name = rb"[\w-]" if content[start:end].isalpha() else rb"[A-Za-z0-9]"
            is_whole = not re.search(part_of_name, neighbors)
            if is_whole and not _names_service(self._value_by_form[content[start:end]]):
                yield start, end


def _names_service(host: str) -> bool:
    """Return whether a host such as db-0.db.shop consists of names from the manifests."""
    names = SECRETS.readable
    labels = host.split(".")
    return len(labels) > 1 and all(
        label == "default" or label in names or re.sub(r"-\d+$", "", label) in names
        for label in labels
    )


SECRETS: Mask = _SecretMask(HIDDEN)
# What the terminal and a run's own directory have, but nothing that is published.
PRIVATE = PrivateMask()


def register(value: str, name: str = "") -> None:
    """Mask a value from now on, unless it is ordinary.

    Args:
        name: of its variable, key or header. Under a name such as 'password', no word is ordinary.
    """
    SECRETS.add(secret_values.list_secrets(value, name))


def keep_readable(names: Iterable[str]) -> None:
    """Never take these for secrets: they name things that a report is about."""
    SECRETS.readable.update(filter(None, names))


def register_hosts(hosts: Iterable[str]) -> None:
    """Keep these names and addresses of production out of what is published."""
    names = set(hosts)
    names |= {host.partition(".")[0] for host in names if host[:1].isalpha()}
    names -= {"", *secret_values.COMMON_WORDS}
    PRIVATE.add(name for name in names if not _OWN_NODE.fullmatch(name))


def register_servers(hosts: Iterable[str]) -> None:
    """Do the same for the servers that an application is set to use, unless a cluster has them."""
    PRIVATE.add(host for host in hosts if not _WITHIN_CLUSTER.fullmatch(host))


@dataclass(frozen=True)
class RegisteredValues:
    """All that one process has registered, to send it to a child process through a pipe."""

    secrets: frozenset[str] = field(default=frozenset(), repr=False)
    readable: frozenset[str] = frozenset()
    hosts: frozenset[str] = frozenset()
    readable_hosts: frozenset[str] = frozenset()


def export_values() -> RegisteredValues:
    sets = (SECRETS.values, SECRETS.readable, PRIVATE.values, PRIVATE.readable)
    return RegisteredValues(*map(frozenset, sets))


def import_values(values: RegisteredValues) -> None:
    SECRETS.add(values.secrets)
    keep_readable(values.readable)
    PRIVATE.add(values.hosts)
    PRIVATE.readable.update(values.readable_hosts)
