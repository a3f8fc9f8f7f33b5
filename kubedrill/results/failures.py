"""The ways in which a request of a rehearsal fails, and their words. Pure.

Any other kind is an HTTP status, such as '404', or a status of gRPC, such as 'grpc-14'. The probe
in a pod has the same kinds (cmd/probe/answer.go).
"""

from __future__ import annotations

from collections.abc import Mapping

REFUSED = "refused"
UNREACHABLE = "unreachable"
TIMEOUT = "timeout"
CUT_OFF = "cut-off"
NOT_SERVING = "not-serving"
WRONG = "wrong"
# An operation of the user's own client.
OPERATION = "operation"
# These three are failures of a workload, and of no request.
NO_POD = "no-pod"
KILLED = "killed"
CRASHED = "crashed"

_WORDS = {
    REFUSED: "refused",
    UNREACHABLE: "unreachable",
    TIMEOUT: "timed out",
    CUT_OFF: "cut off",
    NOT_SERVING: "× NOT_SERVING",
    WRONG: "× a wrong response",
    OPERATION: "× 'fail' from your client",
    NO_POD: "× no ready pod",
    KILLED: "killed",
    CRASHED: "crashed",
}


def describe(counts: Mapping[str, int]) -> str:
    """Return how requests failed, the most frequent way first: '237 × 404, 3 cut off'."""
    words = []
    for kind in sorted(counts, key=lambda kind: -counts[kind]):
        status = kind.replace("grpc-", "gRPC status ")
        words.append(f"{counts[kind]} {_WORDS.get(kind, f'× {status}')}")
    return ", ".join(words)


def is_server_error(kind: str) -> bool:
    """Return whether a server has responded, and blames itself."""
    return kind.startswith(("5", "grpc-")) or kind == NOT_SERVING
