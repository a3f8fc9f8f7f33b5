"""Log in with a client certificate alone, as on kubedrill's own clusters.

`Credentials` can do that, too, but its library takes a fifth of the processor time of `invoke
status` to import.
"""

from __future__ import annotations

import base64
import ssl
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from kubedrill.host import tls as host_tls

_CLUSTER, _USER = (
    {"server", "certificate-authority-data"},
    {"client-certificate-data", "client-key-data"},
)
# Connections that stay open: a bring-up has that many threads.
_KEPT = 16


@dataclass(frozen=True)
class CertificateLogin:
    """The part of `Credentials` that `Kube` needs, for a login that never changes."""

    server: str
    tls: ssl.SSLContext
    server_name: str | None = None

    @classmethod
    def of(cls, kubeconfig: str) -> CertificateLogin | None:
        """Return None if the kubeconfig has anything else, or anything wrong:
        `Credentials` then says what.
        """
        try:
            config = yaml.load(kubeconfig, getattr(yaml, "CSafeLoader", yaml.SafeLoader))
            (cluster,), (user,), (context,) = (
                config["clusters"],
                config["users"],
                config["contexts"],
            )
            named = {"cluster": cluster["name"], "user": user["name"]}
            if (context["name"], context["context"]) != (config["current-context"], named):
                return None
            cluster, user = cluster["cluster"], user["user"]
            name = cluster.pop("tls-server-name", None)
            if (set(cluster), set(user)) != (_CLUSTER, _USER) or not cluster["server"].startswith(
                "https://"
            ):
                return None
            with tempfile.TemporaryDirectory() as private:  # ssl reads keys from files only
                files = {key: Path(private, key) for key in (*_USER, "certificate-authority-data")}
                for key, file in files.items():
                    file.write_bytes(base64.b64decode({**cluster, **user}[key]))
                tls = host_tls.client(str(files["certificate-authority-data"]))
                tls.load_cert_chain(
                    files["client-certificate-data"], files["client-key-data"], password=""
                )
        except (yaml.YAMLError, OSError, LookupError, TypeError, ValueError, AttributeError):
            return None
        return cls(cluster["server"].rstrip("/"), tls, name)

    def headers(self) -> Mapping[str, str]:
        """Return no header: the certificate is the login."""
        return {}

    def renew(self, refused: Mapping[str, str]) -> bool:
        """Return false: it makes no sense to repeat a refused request."""
        return False

    def pools(self) -> Any:
        """Return connections to the API."""
        import urllib3

        return urllib3.PoolManager(
            ssl_context=self.tls, server_hostname=self.server_name, maxsize=_KEPT
        )
