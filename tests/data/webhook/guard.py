"""An admission webhook that admits everything. It registers itself if it has a configuration."""

import http.client
import json
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from os import environ
from pathlib import Path

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
CONFIGURATION = Path("/guard/configuration.json")


class Admit(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        review["response"] = {"uid": review.pop("request")["uid"], "allowed": True}
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(review).encode())


def register() -> None:
    trust = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
    api = http.client.HTTPSConnection(environ["KUBERNETES_SERVICE_HOST"], context=trust)
    headers = {
        "Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}",
        "Content-Type": "application/json",
    }
    path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
    api.request("POST", path, CONFIGURATION.read_text(), headers)
    assert api.getresponse().status in (201, 409)


tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("/guard/tls.crt", "/guard/tls.key")
server = ThreadingHTTPServer(("", 8443), Admit)
server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
threading.Thread(target=server.serve_forever).start()
threading.Event().wait(5)  # until each kube-proxy knows this pod
if CONFIGURATION.exists():
    register()
Path("/tmp/ready").touch()
