"""Log in to an API by every way that a kubeconfig can name. Only this module imports `kubernetes`.

That library reads certificates, files, tokens and passwords, and runs login plugins. This module
renews what ends.
"""

from __future__ import annotations

import base64
import contextlib
import json
import math
import ssl
import threading
import time
from collections.abc import Mapping
from datetime import datetime
from functools import cached_property
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from kubedrill.errors import BrokenKubeconfig, KubedrillError
from kubedrill.host import proxy
from kubedrill.host import tls as host_tls

# A login is renewed this many seconds before its end, or after 80 % of its time if that is later.
_AHEAD = 60.0
# A file with a token is read again after this many seconds, as client-go does.
_FILE = 60.0
# Seconds between two logins at least. An API that refuses every login must not start a plugin for
# each request.
_PAUSE = 10.0
_SEE = ["see whether kubectl can use it: kubectl auth whoami"]


class LoginEnded(KubedrillError):
    """The token of a kubeconfig has ended, and nothing in the kubeconfig gives a new one."""


class Credentials:
    """What the user of a kubeconfig presents to the API. Several threads may use one object.

    Args:
        kubeconfig: the text, not a path; its current context is used.

    Raises:
        BrokenKubeconfig: an entry is missing or unusable. The message does not quote the
            kubeconfig, because that holds keys.
        KubedrillError: the login plugin failed.
    """

    def __init__(self, kubeconfig: str) -> None:
        self._text = kubeconfig
        self._turn = threading.Lock()
        self._load()

    def headers(self) -> Mapping[str, str]:
        """Return the headers of a request. A login that ends soon is renewed meanwhile."""
        if time.time() >= self._due and self._turn.acquire(blocking=False):
            threading.Thread(target=self._renew_ahead, name="login", daemon=True).start()
        return self._headers

    def renew(self, refused: Mapping[str, str]) -> bool:
        """Log in again after the API has answered 401, unless another thread has done so since.

        Args:
            refused: the result of `headers` that the request had.

        Returns:
            Whether it makes sense to repeat the request.

        Raises:
            LoginEnded: the login has ended, and cannot be renewed.
            KubedrillError: the login plugin failed.
        """
        with self._turn:
            if self._headers is not refused:
                return True
            if not self._term.renewable and time.time() >= self._term.ends:
                raise LoginEnded(
                    "the token in the kubeconfig has ended", todo=["log in again, as for kubectl"]
                )
            if not self._term.renewable or time.time() < self._loaded + _PAUSE:
                return False
            self._load()
            return True

    def client(self) -> Any:
        """Return a connection of the kubernetes library. It never retries, because `until` does."""
        from kubernetes import client

        made = client.ApiClient(self._settings)
        pools = made.rest_client.pool_manager
        pools.headers = dict(self._headers)
        # The library's own TLS settings refuse some clusters since Python 3.13. If ours cannot be
        # made, its settings fail for the same reason, at the first request.
        with contextlib.suppress(BrokenKubeconfig):
            files = dict.fromkeys(("ca_certs", "cert_file", "key_file"))  # ours have loaded them
            pools.connection_pool_kw.update(ssl_context=self._new_tls(), **files)
        return made

    def pools(self) -> Any:
        """Return the connections of a new `client`."""
        return self.client().rest_client.pool_manager

    @property
    def server(self) -> str:
        """URL of the API, without a slash at its end."""
        return str(self._settings.host)

    @property
    def server_name(self) -> str:
        """The name in the server's certificate; '' for the host of the URL."""
        return self._settings.tls_server_name or ""

    @property
    def proxy(self) -> str:
        """URL of the proxy; '' for none."""
        return self._settings.proxy or ""

    @cached_property
    def tls(self) -> ssl.SSLContext | None:
        """The TLS settings, which stay the same object when the login is renewed;
        None for plain http.

        Raises:
            BrokenKubeconfig: a certificate or key cannot be used.
        """
        return self._new_tls()

    def _new_tls(self) -> ssl.SSLContext | None:
        if not self.server.startswith("https:"):
            return None
        try:
            tls = host_tls.client(self._settings.ssl_ca_cert, verify=self._settings.verify_ssl)
            self._present_certificate(tls)
        except (OSError, ValueError) as error:  # ssl.SSLError is an OSError
            raise BrokenKubeconfig(
                "a certificate or key in the kubeconfig cannot be used",
                evidence=[type(error).__name__],
                todo=_SEE,
            ) from None
        return tls

    def _present_certificate(self, tls: ssl.SSLContext) -> None:
        if self._settings.cert_file:
            tls.load_cert_chain(self._settings.cert_file, self._settings.key_file)

    def _renew_ahead(self) -> None:
        """Renew the login in a thread of its own, which holds the turn.

        If that fails, the API's 401 will tell.
        """
        try:
            with contextlib.suppress(KubedrillError):
                self._due = time.time() + _PAUSE
                self._load()
        finally:
            self._turn.release()

    def _load(self) -> None:
        """Log in.

        The errors are those of the constructor.
        """
        from kubernetes.config import ConfigException

        try:
            config = yaml.safe_load(self._text)
            acting = _impersonation(_entry(config, "user"))
            self._term = _log_in(config)
            self._settings = _settings(config)
        except ConfigException as error:  # names a missing key or file
            raise BrokenKubeconfig(
                "the kubeconfig cannot be used", evidence=[str(error)], todo=_SEE
            ) from None
        except (yaml.YAMLError, OSError, KeyError, TypeError, ValueError, StopIteration) as error:
            raise BrokenKubeconfig(
                "the kubeconfig cannot be used",
                evidence=[
                    "its server, CA, client certificate or token cannot be read "
                    f"({type(error).__name__})"
                ],
                todo=_SEE,
            ) from None
        self._loaded, self._due = time.time(), self._term.due
        if "tls" in self.__dict__ and self.tls is not None:
            self._present_certificate(self.tls)
        token = next((setting["value"] for setting in self._settings.auth_settings().values()), "")
        self._headers = {**({"Authorization": token} if token else {}), **acting}


class _Term(NamedTuple):
    """When a login ends, and when to renew it, in seconds since 1970. Infinite if never."""

    renewable: bool = False
    due: float = math.inf
    ends: float = math.inf


def _impersonation(user: dict[str, Any]) -> dict[str, str]:
    """Return the headers by which a user acts as somebody else.

    Raises:
        BrokenKubeconfig: the request would need a header several times.
    """
    if not user.get("as"):
        return {}  # client-go ignores the rest, too
    groups = user.get("as-groups") or []
    found = {
        "Impersonate-User": user.get("as"),
        "Impersonate-Uid": user.get("as-uid"),
        "Impersonate-Group": next(iter(groups), None),
    }
    headers = {name: str(value) for name, value in found.items() if value}
    if (
        len(groups) > 1
        or user.get("as-user-extra")
        or not all(map(str.isprintable, headers.values()))
    ):
        raise BrokenKubeconfig(
            "kubedrill can act as another user only with a plain name and at most one group",
            evidence=[
                "the kubeconfig's user has several as-groups, as-user-extra, or odd characters"
            ],
            todo=["name a context without them: --context CTX"],
        )
    return headers


def _settings(config: dict[str, Any]) -> Any:
    """Return the library's settings of a kubeconfig without login plugin."""
    from kubernetes import client
    from kubernetes import config as library

    cluster = _entry(config, "cluster")
    settings = client.Configuration(host=cluster["server"])
    # The connection pool reads this setting only once, when it is created.
    settings.retries = False
    library.load_kube_config_from_dict(config, client_configuration=settings)
    # The library would use HTTPS_PROXY even for 127.0.0.1. kubedrill/remote/login.py follows
    # kubectl's rules.
    settings.proxy, settings.no_proxy = cluster.get("proxy-url"), ""
    # Nor does it read the login in a proxy's URL.
    settings.proxy_headers = proxy.login(settings.proxy or "")
    return settings


def _log_in(config: dict[str, Any]) -> _Term:
    """Replace the login plugin or token file of a kubeconfig's user by the token or certificate
    that it gives.
    """
    user = _entry(config, "user")
    if user.get("tokenFile"):
        user["token"] = Path(user.pop("tokenFile")).read_text().strip()
        return _Term(True, time.time() + _FILE)
    if (plugin := user.pop("exec", None)) and not _is_static(user):
        return _run_plugin(plugin, user, _entry(config, "cluster"))
    if (user.get("auth-provider") or {}).get("name") == "oidc":
        # kubectl writes each renewed login into the kubeconfig. If this process renewed it,
        # kubectl's would be void.
        user["token"] = user.pop("auth-provider")["config"]["id-token"]
    return _Term(ends=_end_of(user.get("token") or ""))


def _is_static(user: dict[str, Any]) -> bool:
    """Return whether a user has a token, password or certificate. client-go then asks no plugin."""

    def has(key: str) -> bool:
        return bool(user.get(key) or user.get(f"{key}-data"))

    return bool(
        user.get("token")
        or user.get("username")
        or (has("client-certificate") and has("client-key"))
    )


def _run_plugin(plugin: dict[str, Any], user: dict[str, Any], cluster: dict[str, Any]) -> _Term:
    """Run a login plugin, and give the user the token or certificate that it prints."""
    from kubernetes.config import ConfigException
    from kubernetes.config.exec_provider import ExecProvider
    from kubernetes.config.kube_config import ConfigNode

    told = dict(cluster)
    # Plugins know no files of the kubeconfig, only their content (ConfigToExecCluster in
    # client-go).
    if (file := told.pop("certificate-authority", None)) and not told.get(
        "certificate-authority-data"
    ):
        told["certificate-authority-data"] = base64.b64encode(Path(file).read_bytes()).decode()
    try:
        given = ExecProvider(ConfigNode("exec", plugin), "", ConfigNode("cluster", told)).run()
    except (ConfigException, OSError, AttributeError) as error:
        # On a terminal, the plugin has already written its message there. The library stumbles over
        # the missing text.
        said = "see its message above" if isinstance(error, AttributeError) else str(error)[:500]
        hint = plugin.get("installHint")
        raise KubedrillError(
            f"the login plugin '{plugin.get('command')}' of the kubeconfig failed",
            evidence=[said],
            todo=[
                *([hint.strip()] if hint else []),
                "see whether kubectl can log in: kubectl auth whoami",
            ],
        ) from error
    if given.get("token"):
        user["token"] = given["token"]
    for key, name in (
        ("client-certificate-data", "clientCertificateData"),
        ("client-key-data", "clientKeyData"),
    ):
        if given.get(name):
            user[key] = base64.b64encode(given[name].encode()).decode()
    if not given.get("expirationTimestamp"):
        return _Term(True)
    now, ends = time.time(), datetime.fromisoformat(given["expirationTimestamp"]).timestamp()
    return _Term(True, max(ends - _AHEAD, now + 0.8 * (ends - now)), ends)


def _end_of(token: str) -> float:
    """Return when a token ends, in seconds since 1970.

    Infinite if that cannot be read: only a JWT tells.
    """
    try:
        content = token.split(".")[1]
        return float(
            json.loads(base64.urlsafe_b64decode(content + "=" * (-len(content) % 4)))["exp"]
        )
    except (ValueError, LookupError, TypeError):
        return math.inf


def _entry(config: dict[str, Any], kind: str) -> dict[str, Any]:
    """Return the cluster or the user of a kubeconfig's current context;
    empty if the context names no user.
    """
    context = _named(config, "contexts", "context", config["current-context"])
    if kind == "user" and not context.get("user"):
        return {}
    return _named(config, f"{kind}s", kind, context[kind])


def _named(config: dict[str, Any], key: str, kind: str, name: str) -> dict[str, Any]:
    return next(entry[kind] or {} for entry in config[key] if entry["name"] == name)


def preload() -> None:
    """Import the kubernetes library before it is needed.

    The import takes a fifth of a second of a core.
    """
    import kubernetes  # noqa: F401
