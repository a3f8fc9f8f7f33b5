"""Serve /srv/www as a fake package repository (HTTPS) and a fake image registry (HTTP).

While a user's runbook upgrades a test cluster, the nodes cannot reach the internet. This script
runs in the runbook's container, and stands in for pkgs.k8s.io and registry.k8s.io. The registry
serves only manifests: the nodes already have all layers.
"""

import hashlib
import json
import os
import ssl
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

# The media type of a manifest that names none.
_MANIFEST = "application/vnd.oci.image.manifest.v1+json"


class FileHandler(SimpleHTTPRequestHandler):
    """Sends files, and manifests with the headers of a registry."""

    protocol_version = "HTTP/1.1"

    def guess_type(self, path: Any) -> str:
        """Return the content type. For a manifest, that is its own field `mediaType`."""
        if manifest := self._read_manifest():
            return str(json.loads(manifest).get("mediaType", _MANIFEST))
        return "application/octet-stream"

    def end_headers(self) -> None:
        """Add the digest of a manifest. A client that has this content downloads nothing more."""
        if manifest := self._read_manifest():
            digest = hashlib.sha256(manifest).hexdigest()
            self.send_header("Docker-Content-Digest", f"sha256:{digest}")
        super().end_headers()

    def _read_manifest(self) -> bytes:
        """Return the requested file if it is an image manifest; otherwise b''."""
        file = Path(self.translate_path(self.path))
        return file.read_bytes() if file.parent.name == "manifests" and file.is_file() else b""


def main() -> None:
    """Open both ports, and return while a forked child serves them in the background."""
    handler = partial(FileHandler, directory="/srv/www")
    registry = ThreadingHTTPServer(("", 80), handler)
    repository = ThreadingHTTPServer(("", 443), handler)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("/srv/work/server.crt", "/srv/work/server.key")
    repository.socket = context.wrap_socket(
        repository.socket, server_side=True, do_handshake_on_connect=False
    )
    if os.fork() == 0:
        os.setsid()
        threading.Thread(target=registry.serve_forever).start()
        repository.serve_forever()


if __name__ == "__main__":
    main()
