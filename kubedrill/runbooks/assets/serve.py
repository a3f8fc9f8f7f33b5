"""Serve /srv/www in the background: packages with TLS, and the manifests of images without."""

import hashlib
import json
import os
import ssl
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

_MANIFEST = "application/vnd.oci.image.manifest.v1+json"


class FileHandler(SimpleHTTPRequestHandler):
    """Sends files, and manifests with the headers of a registry."""

    protocol_version = "HTTP/1.1"

    def guess_type(self, path: Any) -> str:
        """Return the content type, which a manifest names itself."""
        if manifest := self._read_manifest():
            return str(json.loads(manifest).get("mediaType", _MANIFEST))
        return "application/octet-stream"

    def end_headers(self) -> None:
        """End the headers. A client that has the content of this digest asks for nothing more."""
        if manifest := self._read_manifest():
            digest = hashlib.sha256(manifest).hexdigest()
            self.send_header("Docker-Content-Digest", f"sha256:{digest}")
        super().end_headers()

    def _read_manifest(self) -> bytes:
        file = Path(self.translate_path(self.path))
        return file.read_bytes() if file.parent.name == "manifests" and file.is_file() else b""


def main() -> None:
    """Listen, and return once both ports are open."""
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
