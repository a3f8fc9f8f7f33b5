"""Put a cluster's proxy behind TLS, for a port that is open to a network.

socat guards the port, in a container or in a pod. It accepts only its own key, which it makes at
its first start. The other end is cluster/host/docker/tls_tunnel.py.
"""

import secrets
from collections.abc import Callable, Mapping, Sequence
from urllib.parse import urlsplit

from kubedrill.cluster.host import facts
from kubedrill.cluster.host.docker.tls_tunnel import TlsTunnel
from kubedrill.cluster.nodes.record import LOCALHOST, PROXY
from kubedrill.system.shell import Result
from kubedrill.system.wait import until

# Metadata key for the tls://HOST:PORT at which the proxy is published. The proxy's URL then names
# this machine's end of the tunnel.
TLS_PROXY = "tls-proxy"
# The ports of the proxy itself, and of socat.
PLAIN_PORT = 3128
TLS_PORT = 3129
# Variable that gives a new container the key of the one that it replaces.
KEY_VARIABLE = "ENTRANCE_KEY"
_KEY = "/root/entrance.pem"
_KEY_SECONDS = 30
# Runs the command in its arguments behind TLS. If either process ends, the container restarts.
_WITH_TLS = f"""
set -e
if [ -n "${KEY_VARIABLE}" ]; then
    (umask 077; printenv {KEY_VARIABLE} >{_KEY})
elif [ ! -e {_KEY} ]; then
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 36500 \\
        -subj /CN=entrance -keyout {_KEY}.key -out {_KEY}.crt
    cat {_KEY}.crt >>{_KEY}.key
    mv {_KEY}.key {_KEY}
fi
"$@" &
socat OPENSSL-LISTEN:{TLS_PORT},cert={_KEY},cafile={_KEY},verify=1,fork,reuseaddr,nodelay,backlog=512 \\
    TCP:127.0.0.1:{PLAIN_PORT},nodelay &
wait -n
"""  # noqa: E501


def build_url(host: str) -> str:
    """Return the URL of a new proxy. It has a password, since others may reach its port."""
    return f"http://lab:{secrets.token_hex(16)}@{host}:{facts.free_port()}"


def build_metadata(host: str, port: int) -> dict[str, str]:
    """Return the metadata of a new cluster whose proxy is published at a port of another host."""
    url_host = f"[{host}]" if ":" in host else host
    return {PROXY: build_url(LOCALHOST), TLS_PROXY: f"tls://{url_host}:{port}"}


def wrap_command(proxy_command: Sequence[str]) -> list[str]:
    return ["bash", "-c", _WITH_TLS, "bash", *proxy_command]


def find_tunnel(cluster: str, metadata: Mapping[str, str]) -> TlsTunnel | None:
    if not metadata.get(TLS_PROXY):
        return None
    local_end = urlsplit(metadata[PROXY])
    remote_end = urlsplit(metadata[TLS_PROXY])
    return TlsTunnel(cluster, local_end.port or 0, remote_end.hostname or "", remote_end.port or 0)


def read_key(cluster: str, run_in_proxy: Callable[[Sequence[str]], Result]) -> str:
    """Wait until the proxy has made its key. Return the key and its certificate, as PEM."""
    result = until(
        lambda: run_in_proxy(["cat", _KEY]),
        lambda attempt: (attempt.status == 0, attempt.stderr),
        within=_KEY_SECONDS,
        every=0.1,
        what=f"the key of the proxy of {cluster}",
    )
    return result.stdout
