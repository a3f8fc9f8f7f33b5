"""`Kube`, a lightweight client of the Kubernetes API that sends plain HTTP requests.

A client library would delay each command: `kubernetes` takes 260 ms to import, lightkube 150 ms.
"""

import contextlib
import json
from collections.abc import Iterator, Mapping
from typing import Any

from kubedrill.cluster.kube import namespaces, objects, plugins, snapshots
from kubedrill.cluster.kube.access.certificate_login import CertificateLogin
from kubedrill.cluster.kube.access.credentials import Credentials
from kubedrill.cluster.kube.snapshots import ClusterSnapshot as ClusterSnapshot
from kubedrill.cluster.kube.snapshots import EventSnapshot as EventSnapshot
from kubedrill.cluster.kube.snapshots import NodeSnapshot as NodeSnapshot
from kubedrill.cluster.kube.snapshots import PodSnapshot as PodSnapshot
from kubedrill.cluster.kube.snapshots import WorkloadSnapshot as WorkloadSnapshot
from kubedrill.system import connection_errors, wait
from kubedrill.system.errors import KubedrillError

# Names of two checks of /readyz, for `Kube.readyz`. They pass once the API server has created its
# built-in RBAC roles and PriorityClasses. The hooks begin a second after the server starts
# (pkg/registry/rbac and scheduling); the roles take another half a second.
ROLES_CHECK = "poststarthook/rbac/bootstrap-roles"
PRIORITY_CLASSES_CHECK = "poststarthook/scheduling/bootstrap-system-priority-classes"
# The label of hollow nodes: simulated nodes without a machine, for tests of scale.
HOLLOW = "kubedrill.io/hollow"
# Messages of kubectl and the API server that mean "no answer": the connection failed or broke, or
# etcd has no leader or is too busy.
_NO_RESPONSE_MESSAGES = (
    "Unable to connect to the server",
    "connection refused",
    "connection reset",
    "unexpected EOF",
    "TLS handshake timeout",
    "i/o timeout",
    "etcdserver: request timed out",
    "etcdserver: leader changed",
    "context deadline exceeded",
    "unable to return a response in the time allotted",
    "Timeout: request did not complete",
    # kubeadm's administrator is never really forbidden anything. This message comes from an API
    # server that is starting and has not loaded the ClusterRoleBinding yet.
    'User "kubernetes-admin" cannot ',
)
_DAEMON_SETS = "/apis/apps/v1/daemonsets"
_DEPLOYMENTS = "/apis/apps/v1/deployments"
_LEASE_NAMESPACES = "/apis/coordination.k8s.io/v1/namespaces"
_WRITE_HEADERS = {"Content-Type": "application/json", "User-Agent": "kubedrill"}
_COMPONENTS_WITH_LEADER = ("kube-controller-manager", "kube-scheduler")
# For shared clusters, as in kubectl: the objects in a page, and how often a request is repeated.
_PAGE_SIZE = 500
_MAX_RETRIES = 10
# The API server's flow control asks for 32 s at most. A longer Retry-After counts as a refusal.
_MAX_PAUSE_SECONDS = 60


class ApiUnavailable(KubedrillError):
    """The API did not answer, or its answer cannot be used."""


class ApiForbidden(ApiUnavailable):
    """The user lacks the permission for a request."""


class Kube:
    """A client of one cluster's API. Every method raises ApiUnavailable if the API does not answer.

    Args:
        kubeconfig: the text, not a path; its current context is used.
        timeout: seconds that a single request may take.
        is_shared: whether the cluster is a user's own, which may be large, busy and far away. Then
            `items` and `read` obey Retry-After and ask for gzip, and `items` reads in pages. Never
            set this for a probe: a refused request is its measurement.
    """

    def __init__(self, kubeconfig: str, *, timeout: float = 5, is_shared: bool = False) -> None:
        self._login = CertificateLogin.from_kubeconfig(kubeconfig) or Credentials(kubeconfig)
        self._timeout = timeout
        self._is_shared = is_shared
        self._pools = self._login.pools()

    def cluster(self) -> ClusterSnapshot:
        """Return the nodes, CoreDNS, the network plugin and kube-proxy."""
        daemon_sets = self.items(_DAEMON_SETS)
        flannel = None
        kube_proxy = None
        for item in daemon_sets:
            namespace = item["metadata"]["namespace"]
            name = item["metadata"]["name"]
            if namespace == namespaces.FLANNEL and flannel is None:
                flannel = snapshots.daemon_set(item)
            if (namespace, name) == ("kube-system", "kube-proxy"):
                kube_proxy = snapshots.daemon_set(item)
        # If kubedrill's flannel is the only network plugin, save the request for all Deployments.
        has_only_our_flannel = flannel is not None and not any(map(plugins.is_agent, daemon_sets))
        plugin = None
        if not has_only_our_flannel:
            plugin = plugins.find(daemon_sets, self.items(_DEPLOYMENTS))
        return ClusterSnapshot(self.nodes(), self.coredns(), flannel, kube_proxy, plugin)

    def plugin(self) -> plugins.Plugin | None:
        """Return the user's network plugin; None if there is none, or only kubedrill's flannel."""
        return plugins.find(self.items(_DAEMON_SETS), self.items(_DEPLOYMENTS))

    def log(self, namespace: str, pod: str, container: str, lines: int) -> str:
        """Return the last lines of a container's newest log."""
        query = {"container": container, "tailLines": str(lines)}
        log = self._get(f"/api/v1/namespaces/{namespace}/pods/{pod}/log", query=query)
        return log.decode(errors="replace")

    def coredns(self) -> WorkloadSnapshot | None:
        """Return CoreDNS, or None if the cluster has none."""
        items = self._list_named("/apis/apps/v1/namespaces/kube-system/deployments", "coredns")
        return snapshots.deployment(items[0]) if items else None

    def readyz(self, *without: str) -> str:
        """Return the answer of a ready API server: 'ok'.

        Args:
            without: names of checks to skip. A client in system:masters can skip ROLES_CHECK, and a
                client that creates no pods can skip PRIORITY_CLASSES_CHECK.

        Raises:
            ApiUnavailable: the API server does not answer, or is not ready.
        """
        query = "&".join(f"exclude={check}" for check in without)
        return self._get(f"/readyz?{query}" if query else "/readyz").decode()

    def kubelet_health(self, node: str) -> str:
        """Return a kubelet's 'ok', fetched through the API server. This proves that logs work."""
        return self._get(f"/api/v1/nodes/{node}/proxy/healthz").decode()

    def has_config_map(self, namespace: str, name: str) -> bool:
        return bool(self._list_named(f"/api/v1/namespaces/{namespace}/configmaps", name))

    def config_map(self, namespace: str, name: str) -> dict[str, Any]:
        """Return a ConfigMap as the API writes it; empty if there is none."""
        items = self._list_named(f"/api/v1/namespaces/{namespace}/configmaps", name)
        return items[0] if items else {}

    def replace_config_map(self, changed: Mapping[str, Any]) -> None:
        """Write a changed copy of what `config_map` returned.

        Raises:
            ApiUnavailable: the API does not respond, or refuses because the ConfigMap has changed
                since it was read.
        """
        metadata = changed["metadata"]
        path = f"/api/v1/namespaces/{metadata['namespace']}/configmaps/{metadata['name']}"
        body = json.dumps({"apiVersion": "v1", "kind": "ConfigMap", **changed})
        response = self._request("PUT", path, body=body, headers=_WRITE_HEADERS)
        if response.status != 200:
            raise _refusal_error(path, response)

    def has_namespace(self, name: str) -> bool:
        return bool(self._list_named("/api/v1/namespaces", name))

    def make_priority_class(self, made: Mapping[str, Any]) -> None:
        """Create a PriorityClass, unless one of that name exists.

        Args:
            made: the object without `apiVersion` and `kind`.

        Raises:
            ApiUnavailable: the API does not answer, or refuses the object.
        """
        self.make_class({"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", **made})

    def make_class(self, made: Mapping[str, Any]) -> None:
        """Create a PriorityClass or a StorageClass, unless one of that name exists.

        Raises:
            ApiUnavailable: the API does not answer, or refuses the object.
        """
        resource = f"{made['kind'].lower()}es"  # priorityclasses or storageclasses
        path = f"/apis/{made['apiVersion']}/{resource}"
        response = self._request("POST", path, body=json.dumps(made), headers=_WRITE_HEADERS)
        if response.status not in (201, 409):  # created, or exists already
            raise _refusal_error(path, response)

    def has_cluster_role(self, name: str) -> bool:
        return bool(self._list_named("/apis/rbac.authorization.k8s.io/v1/clusterroles", name))

    def nodes(self) -> tuple[NodeSnapshot, ...]:
        """Return all nodes except hollow ones, sorted by name."""
        items = self.items("/api/v1/nodes", labelSelector=f"!{HOLLOW}")
        nodes = [snapshots.node(item) for item in items]
        return tuple(sorted(nodes, key=lambda node: node.name))

    def hollow(self) -> Mapping[str, bool]:
        """Return whether each hollow node is Ready, by name."""
        # Listing thousands of nodes takes longer than the usual timeout.
        items = self.items("/api/v1/nodes", patience=10, labelSelector=HOLLOW)
        return {item["metadata"]["name"]: snapshots.node(item).ready for item in items}

    def heartbeats(self) -> Mapping[str, float]:
        """Return when the kubelet of each node last renewed its lease, in seconds since 1970."""
        leases = self.items(f"{_LEASE_NAMESPACES}/kube-node-lease/leases")
        heartbeats = {}
        for lease in leases:
            renew_time = lease["spec"].get("renewTime")
            if renew_time:
                heartbeats[lease["metadata"]["name"]] = objects.parse_time(renew_time)
        return heartbeats

    def leaders(self) -> Mapping[str, float]:
        """Return when the leaders of controller manager and scheduler last renewed their leases.

        Times are seconds since 1970, and 0 if nobody leads. A component that elects no leader is
        left out.
        """
        leases = self.items(f"{_LEASE_NAMESPACES}/kube-system/leases")
        specs = {lease["metadata"]["name"]: lease["spec"] for lease in leases}
        renewals = {}
        for component in _COMPONENTS_WITH_LEADER:
            if component not in specs:
                continue
            spec = specs[component]
            # A leader that shuts down cleanly renews its Lease once more, with an empty holder.
            has_holder = bool(spec.get("holderIdentity"))
            renewals[component] = objects.parse_time(spec.get("renewTime")) if has_holder else 0.0
        return renewals

    def find_leader(self, component: str) -> str:
        """Return the node whose controller manager or scheduler holds the Lease; '' for none."""
        leases = self._list_named(f"{_LEASE_NAMESPACES}/kube-system/leases", component)
        identity: str = leases[0]["spec"].get("holderIdentity", "") if leases else ""
        return identity.rpartition("_")[0]  # client-go writes NODE_UUID

    def events(self, namespace: str | None = None) -> tuple[EventSnapshot, ...]:
        """Return the Events of a namespace, or of all namespaces."""
        path = "/api/v1/events" if namespace is None else f"/api/v1/namespaces/{namespace}/events"
        return tuple(snapshots.event(item) for item in self.items(path))

    def pods(self, namespace: str | None = None, selector: str = "") -> tuple[PodSnapshot, ...]:
        """Return the pods of a namespace, or of all namespaces."""
        path = "/api/v1/pods" if namespace is None else f"/api/v1/namespaces/{namespace}/pods"
        items = self.items(path, labelSelector=selector)
        pods = [snapshots.pod(item) for item in items]
        return tuple(sorted(pods, key=lambda pod: (pod.namespace, pod.name)))

    def items(self, path: str, *, patience: float = 1, **query: str) -> list[dict[str, Any]]:
        """Return the objects at a list path, such as '/api/v1/nodes', as JSON dicts.

        Args:
            query: URL parameters, such as labelSelector. Empty values are dropped.
        """
        query = {key: value for key, value in query.items() if value}
        if self._is_shared:
            return self._list_in_pages(path, patience, query)
        return _parse_page(path, self._get_objects(path, patience, query))[0]

    def _list_in_pages(
        self, path: str, patience: float, query: Mapping[str, str]
    ) -> list[dict[str, Any]]:
        items: list[dict[str, Any]] = []
        paging = {"limit": str(_PAGE_SIZE)}
        while True:
            response = self._get_objects(path, patience, {**query, **paging})
            if response.status == 410 and "continue" in paging:
                # The token has expired. The API server offers one for the rest of the list as it is
                # now. If that does not help, read the list at once, as client-go's pager does.
                token = _read_offered_token(response)
                if token in ("", paging["continue"]):
                    return _parse_page(path, self._get_objects(path, patience, query))[0]
            else:
                page, token = _parse_page(path, response)
                items += page
                if not token:
                    return items
            paging["continue"] = token

    def read(self, path: str, *, patience: float = 1) -> dict[str, Any] | None:
        """Return the JSON object at a path; None if the API has nothing there."""
        response = self._get_objects(path, patience, {})
        if response.status == 404:
            return None
        if response.status != 200:
            raise _refusal_error(path, response)
        try:
            return dict(json.loads(response.data))
        except (ValueError, TypeError) as error:
            raise ApiUnavailable(f"{path} is not a JSON object") from error

    def list_resources(self) -> dict[str, str]:
        """Return {list path: kind} for each resource whose objects can be listed and deleted."""
        groups = json.loads(self._get("/apis"))["groups"]
        versions = [f"/apis/{group['preferredVersion']['groupVersion']}" for group in groups]
        kinds = {}
        for version in ("/api/v1", *versions):
            response = self._request("GET", version)
            # 503: the server of an aggregated API is down. Its objects are not in our etcd anyway.
            if response.status == 503:
                continue
            if response.status != 200:
                raise _refusal_error(version, response)
            for resource in json.loads(response.data)["resources"]:
                if {"list", "delete"} <= set(resource["verbs"] or ()):
                    kinds[f"{version}/{resource['name']}"] = resource["kind"]
        return kinds

    def changes(
        self, path: str, selector: str, version: str, seconds: int, labels: str = ""
    ) -> Iterator[dict[str, Any]]:
        """Watch the objects at a list path, and yield each watch event as it arrives.

        Args:
            selector: a field selector.
            version: the resourceVersion to continue from. With '', an ADDED event for each existing
                object comes first, followed by a BOOKMARK.
            seconds: how long to watch.
            labels: a label selector.
        """
        query = {"fieldSelector": selector}
        if labels:
            query["labelSelector"] = labels
        if not version:
            listing = json.loads(self._get(path, patience=3, query=query))
            yield from ({"type": "ADDED", "object": item} for item in listing["items"] or ())
            yield {"type": "BOOKMARK", "object": listing}
            version = listing["metadata"]["resourceVersion"]
        query |= {"watch": "true", "allowWatchBookmarks": "true"}
        query |= {"resourceVersion": version, "timeoutSeconds": str(seconds)}
        yield from self._stream_events(path, query, seconds)

    def read_version(self, path: str) -> str:
        """Return the resourceVersion that the objects at a list path have reached."""
        listing = json.loads(self._get(path, query={"limit": "1"}))
        return str(listing["metadata"]["resourceVersion"])

    def _stream_events(
        self, path: str, query: Mapping[str, str], seconds: int
    ) -> Iterator[dict[str, Any]]:
        """Send a watch request, and yield each line of the response as a parsed event."""
        response = self._request(
            "GET", path, patience=1 + seconds, fields=query, preload_content=False
        )
        with translate_connection_errors(), contextlib.closing(response):
            if response.status != 200:
                raise _refusal_error(path, response)
            unfinished_line = b""
            for chunk in response.stream(None):
                *lines, unfinished_line = (unfinished_line + chunk).split(b"\n")
                yield from map(json.loads, lines)

    def _list_named(self, path: str, name: str) -> list[dict[str, Any]]:
        return self.items(path, fieldSelector=f"metadata.name={name}")

    def _get(self, path: str, patience: float = 1, query: Mapping[str, str] | None = None) -> bytes:
        response = self._request("GET", path, patience, fields=query or None)
        if response.status != 200:
            raise _refusal_error(path, response)
        return bytes(response.data)

    def _get_objects(self, path: str, patience: float, query: Mapping[str, str]) -> Any:
        """Return the response to a GET. A shared cluster may ask to repeat the request later."""
        if not self._is_shared:
            return self._request("GET", path, patience, fields=query or None)
        headers = {"Accept-Encoding": "gzip"}
        # Not urllib3's Retry, which ignores the header in a 500 or 504, and may wait for hours.
        return wait.repeat_after_pauses(
            lambda: self._request("GET", path, patience, headers, fields=query or None),
            _read_retry_after,
            retries=_MAX_RETRIES,
        )

    def _request(
        self,
        method: str,
        path: str,
        patience: float = 1,
        headers: Mapping[str, str] | None = None,
        **content: Any,
    ) -> Any:
        """Send a request, and return the response.

        If the login has expired, log in again and repeat the request.

        The generated methods of the kubernetes library are not used. They lack /readyz, take half a
        second of a core to import, and build a model of each object, which costs many times the CPU
        of reading JSON. A starting cluster has no core to spare.
        """
        login_headers = self._login.headers()
        with translate_connection_errors():
            response = self._pools.request(
                method,
                f"{self._login.server}{path}",
                headers={**(headers or {}), **login_headers},
                timeout=self._timeout * patience,
                retries=False,
                **content,
            )
        if response.status == 401 and self._login.renew(login_headers):
            self._pools = self._login.pools()
            return self._request(method, path, patience, headers, **content)
        return response


def _read_retry_after(response: Any) -> int | None:
    """Return the seconds after which to repeat a refused request; None if it is final."""
    seconds = response.headers.get("Retry-After", "")
    is_temporary = response.status == 429 or response.status >= 500
    if is_temporary and seconds.isdecimal() and int(seconds) <= _MAX_PAUSE_SECONDS:
        return int(seconds)
    return None


def _parse_page(path: str, response: Any) -> tuple[list[dict[str, Any]], str]:
    """Return the objects in a response, and the token of the next page; '' after the last."""
    if response.status != 200:
        raise _refusal_error(path, response)
    try:
        page = json.loads(response.data)
        return page["items"] or [], (page.get("metadata") or {}).get("continue") or ""
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        excerpt = response.data[-300:].decode(errors="replace")
        raise ApiUnavailable(f"{path} is not a list", evidence=[excerpt]) from error


def _read_offered_token(response: Any) -> str:
    """Return the continue token in the Status of a refusal; '' if it has none."""
    try:
        return json.loads(response.data)["metadata"]["continue"] or ""
    except ValueError, KeyError, TypeError:
        return ""


def _refusal_error(path: str, response: Any) -> ApiUnavailable:
    body = response.data.decode(errors="replace")
    # /readyz prints a line for each of its checks, and marks the failed ones.
    failed_checks = "; ".join(line for line in body.splitlines() if line.startswith("[-]"))
    error_class = ApiForbidden if response.status == 403 else ApiUnavailable
    excerpt = failed_checks[:300] if failed_checks else body[-300:]
    return error_class(f"{path} returned {response.status}", evidence=[excerpt])


def list_unready_servers(servers: Mapping[str, Kube]) -> list[str]:
    """Return 'NAME: reason' for each API server that is not ready, given clients by name."""
    reasons = []
    for name, api in servers.items():
        try:
            api.readyz()
        except ApiUnavailable as error:
            reasons.append(f"{name}: {'; '.join([error.what, *error.evidence])}")
    return reasons


def is_connection_failure(output: str) -> bool:
    """Return whether kubectl's output says that the API did not respond, rather than refused."""
    return any(message in output for message in _NO_RESPONSE_MESSAGES)


def create_library_client(kubeconfig: str) -> Any:
    """Return a new `ApiClient`, as `Credentials.client` does, for the text of a kubeconfig."""
    return Credentials(kubeconfig).client()


@contextlib.contextmanager
def translate_connection_errors() -> Iterator[None]:
    """Turn urllib3 and socket errors inside the `with` block into ApiUnavailable."""
    import urllib3.exceptions

    try:
        yield
    except (urllib3.exceptions.HTTPError, OSError) as error:
        raise ApiUnavailable(
            "the API does not respond", evidence=[connection_errors.describe_cause(error)]
        ) from error
