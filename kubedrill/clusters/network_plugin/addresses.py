"""Rewrite the addresses in a network plugin's settings, so that they fit the local cluster.

The settings may name the API server or the pod subnet by a placeholder, such as ${API_ENDPOINT}, or
by a production address. Only a twin knows which placeholder such an address stands for.

Any other outside address is refused. It must not stay, because the plugin would connect to
production. Nor is its replacement guessed: naming one control plane instead of the load balancer is
exactly the kind of mistake that a drill should find.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from kubedrill.config.spec import ClusterSpec
from kubedrill.kube.network import API_PORT, Addresses

API_ENDPOINT = "API_ENDPOINT"
POD_SUBNET = "POD_SUBNET"
_PLACEHOLDER = re.compile(r"\$\{(API_ENDPOINT|CONTROL_PLANE_\d+|POD_SUBNET(?:_V6)?)\}")
# Patterns for the paths at which Cilium, Calico and flannel expect the API's host, the API's port
# and the pod subnet.
_API_HOST_PATH = re.compile(
    r"(^|\.)(k8sServiceHost|apiServerURLs|KUBERNETES_SERVICE_HOST|kubernetesServiceEndpoint\.host)$"
)
_API_PORT_PATH = re.compile(
    r"(^|\.)(k8sServicePort|KUBERNETES_SERVICE_PORT|kubernetesServiceEndpoint\.port)$"
)
_POD_SUBNET_PATH = re.compile(
    r"(^|\.)(clusterPoolIPv4PodCIDRList|ipv4NativeRoutingCIDR|podCidr|CALICO_IPV4POOL_CIDR|ipPools\.cidr)$"
)
# Paths whose value is some server.
_SERVER_PATH = re.compile(r"(?i)(address|endpoints?|server)$")
# Paths whose values may look like addresses, but are none.
_IGNORED_PATH = re.compile(
    r"(?i)(^|\.)(\w*annotations|\w*labels|image|tag|version|description)(\.|$)"
)
# A word that names a host, maybe as the value of a flag, with a scheme, and with a port.
_HOST = re.compile(
    r"(?P<flag>--[\w-]+=)?(?P<scheme>[a-z]+://)?(?P<host>[\w.-]+|\[[0-9a-fA-F:]+\]|[0-9a-fA-F:]+)"
    r"(?P<port>:\d+)?(?P<path>/\S*)?"
)
# A word of a value ends at white space or at a comma.
_WORD = re.compile(r"[^\s,]+")
# Host names that never leave the node or the cluster.
_LOCAL_NAME = re.compile(r"localhost|.*\.(svc|cluster\.local)\.?|kubernetes\.default")
# flannel's manifest has its subnet inside a JSON text.
_FLANNEL_SUBNET = re.compile(r'("Network"\s*:\s*")[\d./]+')


@dataclass
class AddressTranslator:
    """Rewrites the addresses in values and objects, and collects its changes and problems.

    Args:
        placeholders: {placeholder: its value in this cluster}.
        production: {address in production: the placeholder that it stands for}. Empty unless the
            cluster is a twin.
        subnets: this cluster's subnets for pods and Services.
        changes: receives a sentence for each replaced value.
        problems: receives a sentence for each value that cannot be used. The caller raises.
    """

    placeholders: Mapping[str, str]
    production: Mapping[str, str]
    subnets: tuple[str, ...]
    changes: list[str] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)

    @classmethod
    def for_cluster(cls, spec: ClusterSpec, addresses: Addresses) -> AddressTranslator:
        """Return the translator for a cluster."""
        values = {
            API_ENDPOINT: addresses.endpoint(spec),
            POD_SUBNET: spec.pod_subnet,
            f"{POD_SUBNET}_V6": spec.pod_subnet_v6,
        }
        for number in range(1, spec.control_planes + 1):
            values[f"CONTROL_PLANE_{number}"] = addresses.node(f"control-plane-{number}")
        subnets = (*spec.pod_subnets(), *spec.service_subnets())
        return cls(placeholders=values, production=spec.imported.addresses, subnets=subnets)

    def fill(self, text: str) -> str:
        """Return a text in which each placeholder is replaced by its value."""

        def look_up(placeholder: re.Match[str]) -> str:
            name = placeholder[1]  # without the ${ and }
            if name not in self.placeholders:
                self.problems.append(f"{placeholder[0]}: the cluster has no such control plane")
            return self.placeholders.get(name, "")

        return _PLACEHOLDER.sub(look_up, text)

    def translate(self, value: Any, path: str = "") -> Any:
        """Return a copy of Helm values or of a Kubernetes object, with this cluster's addresses.

        `path` is the value's dotted position, such as 'k8s.apiServerURLs'.
        """
        if isinstance(value, Mapping):
            return {
                key: self.translate(value[key], _extend_path(path, value, key)) for key in value
            }
        if isinstance(value, list):
            items = [self.translate(item, path) for item in value]
            # Keep only the first pod IP pool, because all pools would get the same subnet.
            return items[:1] if _POD_SUBNET_PATH.search(path) else items
        if _API_PORT_PATH.search(path):
            return self._translate_port(value, path)
        if not isinstance(value, str) or not value or _IGNORED_PATH.search(path):
            return value
        # Fill in placeholders here too, because a chart's default values have not been through
        # `fill`.
        return self._translate_text(self.fill(value), path)

    def _translate_port(self, port: object, path: str) -> object:
        if not str(port).isdigit() or int(str(port)) == API_PORT:
            return port
        self.changes.append(f"set {path} to {API_PORT}, the port of this cluster's API")
        return str(API_PORT) if isinstance(port, str) else API_PORT

    def _translate_text(self, text: str, path: str) -> str:
        """Replace the pod subnet in a string, or else each host name and IP address in it."""
        pod_subnet = self.placeholders[POD_SUBNET]
        is_production_subnet = self.production.get(text) == POD_SUBNET
        is_pod_subnet = is_production_subnet or bool(_POD_SUBNET_PATH.search(path))
        translated = _FLANNEL_SUBNET.sub(rf"\g<1>{pod_subnet}", text)
        is_ipv6 = ":" in text
        if is_pod_subnet and not is_ipv6:
            translated = pod_subnet
        if translated != text:
            self.changes.append(f"set {path} to this cluster's subnet for pods")
            return translated

        has_template_variable = re.search(r"[${<]", text) is not None
        if _API_HOST_PATH.search(path) and has_template_variable:
            self.problems.append(f"{path}: '{text}' is none of kubedrill's placeholders")
            return text
        # Do not look for hosts inside embedded YAML or JSON.
        is_document = "\n" in text.strip() or text.lstrip().startswith("{")
        if is_document:
            return text
        return _WORD.sub(lambda word: self._translate_word(word[0], path), text)

    def _translate_word(self, word: str, path: str) -> str:
        """If a word names a host outside the cluster, replace the host, or else note a problem."""
        parts = _HOST.fullmatch(word)
        # In 10.0.0.0/8, the pattern takes '/8' for a URL path.
        is_subnet = parts and not parts["scheme"] and parts["path"]
        if not parts or is_subnet:
            return word
        host = parts["host"].strip("[]")
        names_server = bool(parts["scheme"] or parts["port"] or _SERVER_PATH.search(path))
        if not self._is_foreign(host, path, names_server=names_server):
            return word

        placeholder = self.production.get(host, "")
        if placeholder not in self.placeholders:
            self.problems.append(f"{path}: {host} is not in this cluster")
            return word
        self.changes.append(
            f"set {path} to {_describe(placeholder)}, which it names in your cluster"
        )
        port = parts["port"]
        if port and _API_HOST_PATH.search(path):
            port = f":{API_PORT}"
        pieces = (
            parts["flag"],
            parts["scheme"],
            self.placeholders[placeholder],
            port,
            parts["path"],
        )
        return "".join(piece for piece in pieces if piece)

    def _is_foreign(self, host: str, path: str, *, names_server: bool) -> bool:
        """Return whether a host is outside the cluster.

        Args:
            names_server: whether the scheme, the port or the path shows that this is a server.
        """
        try:
            address = ipaddress.ip_address(host)
        except ValueError:
            # The host is a name, not an IP address.
            if _LOCAL_NAME.fullmatch(host):
                return False
            if _API_HOST_PATH.search(path):
                # With 'auto', Cilium looks the API up in the ConfigMap cluster-info.
                return host != "auto"
            return names_server and "." in host
        is_local = address.is_loopback or address.is_unspecified or address.is_link_local
        is_inside = any(address in ipaddress.ip_network(subnet) for subnet in self.subnets)
        return not (
            is_local or is_inside or address.is_multicast or host in self.placeholders.values()
        )


def list_overrides(values: Mapping[str, Any], translated: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fewest further values with which Helm turns `values` into `translated`."""
    overrides = {}
    for key, new in translated.items():
        if new != values[key]:
            overrides[key] = list_overrides(values[key], new) if isinstance(new, Mapping) else new
    return overrides


def _extend_path(path: str, fields: Mapping[str, Any], key: object) -> str:
    """Return the path of the field `key` in the mapping `fields`, which is at `path`.

    For an environment variable, {name: X, value: Y}, the path of the value ends with X.
    """
    is_variable = key == "value" and isinstance(fields.get("name"), str)
    name = fields["name"] if is_variable else key
    return f"{path}.{name}" if path else str(name)


def _describe(placeholder: str) -> str:
    if placeholder == API_ENDPOINT:
        return "the API's endpoint"
    return placeholder.lower().replace("_", "-")
