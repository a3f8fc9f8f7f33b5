"""The limits on users' documents and on their errors. docs/reference/commands.md lists them."""

import itertools
import textwrap
from collections.abc import Iterable
from dataclasses import dataclass

from kubedrill.system.errors import InvalidSpec

MAX_PROBLEMS = 20
_MAX_PROBLEM_LENGTH = 1000
_KIB = 2**10
_MIB = 2**20


@dataclass(frozen=True)
class DocumentLimits:
    """The limits of one kind of document.

    Args:
        subject: the kind, for messages.
        max_bytes: of the file, and also of its keys and values with aliases expanded.
        max_values: keys, values, lists and mappings, with aliases expanded.
        max_depth: far from what overflows Python's stack in the code that uses the document.
    """

    subject: str
    max_bytes: int
    max_values: int = 100_000
    max_depth: int = 100

    def describe_size(self) -> str:
        if self.max_bytes < _MIB:
            return f"{self.subject} may have {self.max_bytes // _KIB} KiB"
        return f"{self.subject} may have {self.max_bytes // _MIB} MiB"


# Argo CD with its CRDs has a tenth of these values.
MANIFESTS = DocumentLimits("manifests", 16 * _MIB, max_values=1_000_000, max_depth=200)
# 2000 contexts, each with its own certificates, have 12 MiB and 54,000 values.
KUBECONFIG = DocumentLimits("a kubeconfig", 32 * _MIB, max_values=250_000)
SETTINGS = DocumentLimits("a file of settings", _MIB)
LOAD_BALANCER = DocumentLimits("a file of a load balancer", 256 * _KIB)


class Unreadable(InvalidSpec):
    """Document that is refused. `why` quotes no value. Lines count from 1; 0 is no line."""

    advice = "check that you named the right file, and correct it"

    def __init__(self, name: str, line: int, why: str) -> None:
        place = f"{name}, line {line}" if line else name
        super().__init__(f"{place}: {why}", todo=[self.advice])
        self.line = line
        self.why = why


class Malformed(Unreadable):
    """Text with an error of syntax. Only this kind may be left to the tool that owns the file."""


class OverLimit(Unreadable):
    """Document that exceeds a limit."""

    advice = "check that you named the right file; docs/reference/commands.md lists the limits"


class NotUnicode(Unreadable):
    """Bytes that are no text, in a place where they matter."""

    advice = "save the file as UTF-8 in your editor"

    def __init__(self, name: str, line: int) -> None:
        super().__init__(name, line, "this is not text in UTF-8")


@dataclass
class Allowance:
    """What a document has used of its limits, together with the documents embedded in it.

    Args:
        name: the file, for messages.
    """

    name: str
    limits: DocumentLimits = SETTINGS
    values: int = 0
    expanded_bytes: int = 0

    def require_size(self, size: int) -> None:
        if size > self.limits.max_bytes:
            raise OverLimit(self.name, 0, f"too large: {self.limits.describe_size()}")

    def spend(self, values: int, expanded_bytes: int, line: int = 0) -> None:
        """Add to what is used, and raise OverLimit if that is too much."""
        self.values += values
        self.expanded_bytes += expanded_bytes
        if self.values > self.limits.max_values:
            limit = f"{self.limits.subject} may have {self.limits.max_values} values"
        elif self.expanded_bytes > self.limits.max_bytes:
            limit = self.limits.describe_size()
        else:
            return
        raise OverLimit(self.name, line, f"{limit} in all, with aliases expanded")

    def require_depth(self, depth: int, line: int) -> None:
        if depth > self.limits.max_depth:
            raise OverLimit(
                self.name, line, f"nested more than {self.limits.max_depth} levels deep"
            )


def shorten_problems(problems: Iterable[str]) -> list[str]:
    """Return the first problems of a document, cut short. The others are never computed."""
    lines = []
    for problem in itertools.islice(problems, MAX_PROBLEMS + 1):
        is_long = len(problem) > _MAX_PROBLEM_LENGTH
        lines.append(textwrap.shorten(problem, _MAX_PROBLEM_LENGTH) if is_long else problem)
    if len(lines) > MAX_PROBLEMS:
        lines[-1] = f"and more; these are the first {MAX_PROBLEMS}"
    return lines
