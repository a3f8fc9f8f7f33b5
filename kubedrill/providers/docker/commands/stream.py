"""Split Docker's stream into stdout and stderr. Pure functions."""

from __future__ import annotations

import struct

from kubedrill.errors import KubedrillError

STDOUT, STDERR = 1, 2
# Exit status of a command whose container ended meanwhile. Docker reports none.
KILLED = 137
_HEADER = struct.Struct(">BxxxL")


def split(data: bytes) -> tuple[bytes, bytes]:
    """Return standard output and standard error of a multiplexed stream that has ended."""
    found, left = frames(data)
    if left:
        raise KubedrillError(
            "the output of a command in a node was cut off",
            evidence=[f"{len(left)} bytes of an incomplete frame"],
        )
    out, err = (
        b"".join(text for stream, text in found if stream == wanted) for wanted in (STDOUT, STDERR)
    )
    return out, err


def frames(data: bytes) -> tuple[list[tuple[int, bytes]], bytes]:
    """Return the complete frames at the beginning of a multiplexed stream, and the remaining bytes.

    Each frame has a header of 8 bytes: the stream, three zeros, and the length (big-endian) of the
    content.
    https://docs.docker.com/reference/api/engine/version/v1.41/#tag/Container/operation/ContainerAttach
    """
    found: list[tuple[int, bytes]] = []
    at = 0
    while at + _HEADER.size <= len(data):
        stream, length = _HEADER.unpack_from(data, at)
        begin, end = at + _HEADER.size, at + _HEADER.size + length
        if stream not in (STDOUT, STDERR):
            raise KubedrillError(
                "the output of a command in a node was cut off",
                evidence=[
                    f"stream {stream}, {length} bytes announced, {len(data) - begin} received"
                ],
            )
        if end > len(data):
            break
        found.append((stream, data[begin:end]))
        at = end
    return found, data[at:]
