"""Log in to a Kubernetes API with a client certificate, without the `kubernetes` library.

This is the fast path, and it fits every cluster that kubedrill creates. Importing the library would
take a fifth of the CPU time of `kubedrill status`.
"""

import base64
import ssl
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from kubedrill.cluster.host import tls as host_tls
from kubedrill.system import generated_yaml

_CLUSTER_KEYS = {"server", "certificate-authority-data"}
_USER_KEYS = {"client-certificate-data", "client-key-data"}
# Size of the connection pool: one connection for each thread that `kubedrill up` runs.
_OPEN_CONNECTIONS = 16


@dataclass(frozen=True)
class CertificateLogin:
    """The address and the TLS settings of an API, for a login that never expires.

    `Kube` uses this class and `Credentials` interchangeably, so both have `server`, `headers`,
    `renew` and `pools`.

    Args:
        server: URL of the API.
        server_name: the name to expect in the server's certificate; None for the host of the URL.
    """

    server: str
    tls: ssl.SSLContext
    server_name: str | None = None

    @classmethod
    def from_kubeconfig(cls, kubeconfig: str) -> CertificateLogin | None:
        """Return the login of a kubeconfig that has only one cluster and one client certificate.

        Return None for any other kubeconfig, also for a broken one. `Credentials` reports what is
        wrong.
        """
        try:
            config = generated_yaml.load(kubeconfig)
            (cluster_entry,) = config["clusters"]
            (user_entry,) = config["users"]
            (context_entry,) = config["contexts"]
            if context_entry["name"] != config["current-context"]:
                return None
            expected_context = {"cluster": cluster_entry["name"], "user": user_entry["name"]}
            if context_entry["context"] != expected_context:
                return None

            cluster = cluster_entry["cluster"]
            user = user_entry["user"]
            server_name = cluster.pop("tls-server-name", None)
            # Any other key, such as a proxy or a token, needs `Credentials`.
            if set(cluster) != _CLUSTER_KEYS or set(user) != _USER_KEYS:
                return None
            if not cluster["server"].startswith("https://"):
                return None
            tls = _create_tls_context(cluster, user)
        except yaml.YAMLError, OSError, LookupError, TypeError, ValueError, AttributeError:
            return None
        return cls(cluster["server"].rstrip("/"), tls, server_name)

    def headers(self) -> Mapping[str, str]:
        """Return no header: the certificate is the login."""
        return {}

    def renew(self, refused: Mapping[str, str]) -> bool:
        """Return False: a certificate cannot be renewed, so a 401 response is final."""
        return False

    def pools(self) -> Any:
        import urllib3

        return urllib3.PoolManager(
            ssl_context=self.tls, server_hostname=self.server_name, maxsize=_OPEN_CONNECTIONS
        )


def _create_tls_context(cluster: Mapping[str, str], user: Mapping[str, str]) -> ssl.SSLContext:
    # The module ssl reads keys only from files.
    with tempfile.TemporaryDirectory() as private_directory:
        ca_file = Path(private_directory, "certificate-authority-data")
        certificate_file = Path(private_directory, "client-certificate-data")
        key_file = Path(private_directory, "client-key-data")
        ca_file.write_bytes(base64.b64decode(cluster["certificate-authority-data"]))
        certificate_file.write_bytes(base64.b64decode(user["client-certificate-data"]))
        key_file.write_bytes(base64.b64decode(user["client-key-data"]))
        tls = host_tls.client(str(ca_file))
        tls.load_cert_chain(certificate_file, key_file, password="")
    return tls
