"""Reads balances from Redis. Its health check does not."""

import os
import signal
import socket
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

turn = threading.Lock()
database = socket.create_connection(("redis", 6379))


def read_balance():
    global database
    with turn:
        try:
            database.sendall(b"GET balance\r\n")
            if database.recv(100):
                return
        except OSError:
            pass
        if os.environ["RECONNECT"] == "yes":
            database = socket.create_connection(("redis", 6379), timeout=2)
        raise ConnectionError("the database has closed the connection")


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            if self.path == "/balance":
                read_balance()
            self.send_response(200)
        except OSError:
            self.send_response(500)
        self.send_header("Content-Length", "0")
        self.end_headers()


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
ThreadingHTTPServer(("", 8080), Handler).serve_forever()
