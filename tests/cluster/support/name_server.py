"""A name server of the test's that answers only over TCP, as if its answer were too long."""

import contextlib
import socket
import socketserver
import struct
import threading
from collections.abc import Iterator

NAME = "long.example"
ANSWER = "198.51.100.7"
_HEADER_BYTES = 12
_RESPONSE, _TRUNCATED = 0x8180, 0x8380
# The question's name, type A, class IN, 60 s, and an address of four bytes.
_RECORD = struct.pack("!HHHIH", 0xC00C, 1, 1, 60, 4) + socket.inet_aton(ANSWER)


def _respond(query: bytes, flags: int, *records: bytes) -> bytes:
    header = query[:2] + struct.pack("!5H", flags, 1, len(records), 0, 0)
    return header + query[_HEADER_BYTES:] + b"".join(records)


@contextlib.contextmanager
def serving_names(address: str) -> Iterator[list[int]]:
    """Serve on port 53, which needs root. Yield the opcodes of the messages that came over TCP."""
    opcodes: list[int] = []

    class OverUdp(socketserver.DatagramRequestHandler):
        def handle(self) -> None:
            self.wfile.write(_respond(self.rfile.read(), _TRUNCATED))

    class OverTcp(socketserver.StreamRequestHandler):
        timeout = 5

        def handle(self) -> None:
            with contextlib.suppress(TimeoutError, ConnectionError):
                query = self.rfile.read(int.from_bytes(self.rfile.read(2)))
                if query:
                    opcodes.append(query[2] >> 3)
                    response = _respond(query, _RESPONSE, _RECORD)
                    self.wfile.write(len(response).to_bytes(2) + response)

    class TcpServer(socketserver.ThreadingTCPServer):
        allow_reuse_address = True

    with contextlib.ExitStack() as stack:
        for kind, handler in ((socketserver.UDPServer, OverUdp), (TcpServer, OverTcp)):
            server = stack.enter_context(kind((address, 53), handler))
            threading.Thread(target=server.serve_forever, daemon=True).start()
            stack.callback(server.shutdown)
        yield opcodes
