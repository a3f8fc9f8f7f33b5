"""shapes.py SHAPE: controllers whose truth is known, since each has one trait and no library.

Each copies the ConfigMap `word` into the annotation $NAME of the Secret `echo`.
"""

import contextlib
import http.client
import http.server
import itertools
import json
import os
import ssl
import sys
import threading
import time
from pathlib import Path

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
TLS = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
SHAPE, NAME, POD = sys.argv[1], os.environ["NAME"], os.environ["HOSTNAME"]
OBJECTS = "/api/v1/namespaces/default"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/default/leases"
PATIENCE, LEASE_SECONDS = 15, 10
leads_until = float("inf")


def connect(timeout=PATIENCE):
    return http.client.HTTPSConnection(
        os.environ["KUBERNETES_SERVICE_HOST"], context=TLS, timeout=timeout
    )


def call(connection, path, method="GET", body=None):
    headers = {"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}", "User-Agent": SHAPE}
    headers["Content-Type"] = (
        "application/merge-patch+json" if method == "PATCH" else "application/json"
    )
    try:
        connection.request(method, path, body and json.dumps(body), headers)
        response = connection.getresponse()
        if response.status > 201:
            raise OSError(response.status)
    except OSError:
        connection.close()
        raise
    return response


def mirror(item):
    if item["metadata"].get("name") == "word" and time.monotonic() < leads_until:
        patch = {"metadata": {"annotations": {NAME: item["data"]["word"]}}}
        with contextlib.suppress(OSError):
            call(connect(3), f"{OBJECTS}/secrets/echo", "PATCH", patch).read()


def watch(query="", timeout=PATIENCE, handle=mirror):
    for line in call(connect(timeout), f"{OBJECTS}/configmaps?watch=1&{query}"):
        handle(json.loads(line)["object"])


def forever(step, pause=1):
    while True:
        with contextlib.suppress(OSError, ValueError, http.client.HTTPException):
            step()
        time.sleep(pause)


def beside(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def idle(query=""):
    """Watch soundly, but do nothing."""
    forever(lambda: watch(query, handle=len))


def poll(timeout):
    connection = connect(timeout)

    def step():
        for item in json.load(call(connection, f"{OBJECTS}/configmaps"))["items"]:
            mirror(item)

    forever(step, 3)


def wait_for_objects():
    names = (f"{POD}-{number}" for number in itertools.count())
    forever(lambda: watch(f"fieldSelector=metadata.name={next(names)}", timeout=3), 0)


def ignore_410():
    revision = "0"

    def handle(item):
        nonlocal revision
        revision = max(revision, item["metadata"].get("resourceVersion", "0"), key=int)
        mirror(item)

    forever(lambda: watch(f"resourceVersion={revision}", handle=handle), 5)


def elect(term):
    """Lead for `term` seconds after each renewal. Standbys watch, too."""
    global leads_until
    leads_until = 0
    first_seen = {}

    def step():
        global leads_until
        now = time.monotonic()
        lease = json.load(call(connect(3), f"{LEASES}/{NAME}"))
        age = now - first_seen.setdefault(lease["metadata"]["resourceVersion"], now)
        if lease["spec"].get("holderIdentity", POD) == POD or age > LEASE_SECONDS:
            renewed = time.strftime("%FT%T.000000Z", time.gmtime())
            lease["spec"] = {
                "holderIdentity": POD,
                "leaseDurationSeconds": LEASE_SECONDS,
                "renewTime": renewed,
            }
            call(connect(3), f"{LEASES}/{NAME}", "PUT", lease).read()
            leads_until = now + term

    beside(forever, step, 2)
    beside(http.server.HTTPServer(("", 8080), Health).serve_forever)
    forever(watch)


class Health(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()


THREADS = {
    "sound": [(forever, watch)],
    "idle": [(idle,)],
    "no-timeout": [(forever, lambda: watch(timeout=None))],
    "dead-thread": [(watch, "", None)],
    "twin": [(watch, "labelSelector=role", None), (idle, "labelSelector=other")],
    "double": [(watch, "", None), (idle,)],
    "brief": [(forever, lambda: watch("timeoutSeconds=3"), 0.1)],
    "pausing": [(forever, lambda: watch("timeoutSeconds=1"), 7)],
    "waiter": [(forever, watch), (wait_for_objects,)],
    "poller": [(poll, PATIENCE)],
    "hanging-poller": [(poll, None)],
    "gone": [(ignore_410,)],
    "late": [],
    "forbidden": [(forever, lambda: call(connect(), "/api/v1/nodes?watch=1"), 5)],
    "leader": [(elect, LEASE_SECONDS)],
    "zombie": [(elect, float("inf"))],
}
for thread in THREADS[SHAPE]:
    beside(*thread)
threading.Event().wait()
