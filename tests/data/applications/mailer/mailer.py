"""A worker without a Service. After SIGTERM, it finishes the mail that it has taken."""

import pathlib
import signal
import threading

import redis

leaving = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: leaving.set())
queue = redis.Redis("redis")
queue.ping()
pathlib.Path("/tmp/ready").touch()
while not leaving.is_set():
    if mail := queue.blpop("mails", timeout=1):
        queue.rpush("sent", mail[1])
