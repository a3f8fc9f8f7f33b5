"""Orders in PostgreSQL: POST /orders adds one, GET /orders lists all. libpq reads PGHOST, PGUSER and so on."""  # noqa: E501

import contextlib
import json
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2


class Orders(BaseHTTPRequestHandler):
    """Each request has a connection of its own."""

    def do_GET(self) -> None:
        self._answer("SELECT item FROM orders ORDER BY id")

    def do_POST(self) -> None:
        item = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self._answer("INSERT INTO orders (item) VALUES (%s) RETURNING item", item)

    def _answer(self, query: str, *values: str) -> None:
        try:
            connection = psycopg2.connect("connect_timeout=3")
            with contextlib.closing(connection), connection, connection.cursor() as cursor:
                cursor.execute(
                    "CREATE TABLE IF NOT EXISTS orders (id serial PRIMARY KEY, item text)"
                )
                cursor.execute(query, values)
                answer = json.dumps([item for (item,) in cursor]).encode()
        except psycopg2.Error as error:
            self.send_error(503, explain=str(error))
            return
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)


ThreadingHTTPServer(("", 8000), Orders).serve_forever()
