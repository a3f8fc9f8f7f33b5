"""Put a cluster's own addresses into the settings of a network plugin. Nothing here does I/O.

An address of production must not stay: the plugin would connect to it. kubedrill does not guess the
replacement either: one control plane in place of the load balancer is the very mistake that a drill
should find.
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
# These patterns are for the path of a value, such as 'k8s.apiServerURLs'.
_API_HOST = re.compile(
    r"(^|\.)(k8sServiceHost|apiServerURLs|KUBERNETES_SERVICE_HOST|kubernetesServiceEndpoint\.host)$"
)
_API_PORT = re.compile(
    r"(^|\.)(k8sServicePort|KUBERNETES_SERVICE_PORT|kubernetesServiceEndpoint\.port)$"
)
_POD_SUBNET = re.compile(
    r"(^|\.)(clusterPoolIPv4PodCIDRList|ipv4NativeRoutingCIDR|podCidr|CALICO_IPV4POOL_CIDR|ipPools\.cidr)$"
)
_SERVER = re.compile(r"(?i)(address|endpoints?|server)$")
_WITHOUT_ADDRESSES = re.compile(
    r"(?i)(^|\.)(\w*annotations|\w*labels|image|tag|version|description)(\.|$)"
)
# A word that names a host, maybe as the value of a flag, with a scheme, and with a port.
_HOST = re.compile(
    r"(?P<flag>--[\w-]+=)?(?P<scheme>[a-z]+://)?(?P<host>[\w.-]+|\[[0-9a-fA-F:]+\]|[0-9a-fA-F:]+)"
    r"(?P<port>:\d+)?(?P<path>/\S*)?"
)
_LOCAL_NAME = re.compile(r"localhost|.*\.(svc|cluster\.local)\.?|kubernetes\.default")
# flannel's manifest has its subnet inside a JSON text.
_FLANNEL_SUBNET = re.compile(r'("Network"\s*:\s*")[\d./]+')


@dataclass
class AddressTranslator:
    """Translates values and objects, and collects what it has changed and what it refuses.

    Args:
        own: this cluster's value for each placeholder.
        production: for a twin, the placeholder that stands for each address of its source.
        subnets: the subnets for pods and Services.
    """

    own: Mapping[str, str]
    production: Mapping[str, str]
    subnets: tuple[str, ...]
    changes: list[str] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)

    @classmethod
    def of(cls, spec: ClusterSpec, addresses: Addresses) -> AddressTranslator:
        """Return the translator for a cluster."""
        values = {
            API_ENDPOINT: addresses.endpoint(spec),
            POD_SUBNET: spec.pod_subnet,
            f"{POD_SUBNET}_V6": spec.pod_subnet_v6,
        }
        for number in range(1, spec.control_planes + 1):
            values[f"CONTROL_PLANE_{number}"] = addresses.node(f"control-plane-{number}")
        subnets = (*spec.pod_subnets(), *spec.service_subnets())
        return cls(own=values, production=spec.imported.addresses, subnets=subnets)

    def fill(self, text: str) -> str:
        """Return the text of a file with the values of its placeholders."""

        def look_up(placeholder: re.Match[str]) -> str:
            if placeholder[1] not in self.own:
                self.problems.append(f"{placeholder[0]}: the cluster has no such control plane")
            return self.own.get(placeholder[1], "")

        return _PLACEHOLDER.sub(look_up, text)

    def translate(self, value: Any, path: str = "") -> Any:
        """Return values, or an object, with this cluster's addresses in place of all others."""
        if isinstance(value, Mapping):
            return {
                key: self.translate(value[key], _extend_path(path, value, key)) for key in value
            }
        if isinstance(value, list):
            items = [self.translate(item, path) for item in value]
            # Several pools would become the same one.
            return items[:1] if _POD_SUBNET.search(path) else items
        if _API_PORT.search(path):
            return self._translate_port(value, path)
        if not isinstance(value, str) or not value or _WITHOUT_ADDRESSES.search(path):
            return value
        # A chart's own values were not filled as a file.
        return self._translate_text(self.fill(value), path)

    def _translate_port(self, port: object, path: str) -> object:
        if not str(port).isdigit() or int(str(port)) == API_PORT:
            return port
        self.changes.append(f"set {path} to {API_PORT}, the port of this cluster's API")
        return str(API_PORT) if isinstance(port, str) else API_PORT

    def _translate_text(self, text: str, path: str) -> str:
        pod_subnet = self.own[POD_SUBNET]
        is_pod_subnet = self.production.get(text) == POD_SUBNET or bool(_POD_SUBNET.search(path))
        translated = _FLANNEL_SUBNET.sub(rf"\g<1>{pod_subnet}", text)
        if is_pod_subnet and ":" not in text:
            translated = pod_subnet
        if translated != text:
            self.changes.append(f"set {path} to this cluster's subnet for pods")
            return translated

        if _API_HOST.search(path) and re.search(r"[${<]", text):
            self.problems.append(f"{path}: '{text}' is none of kubedrill's placeholders")
            return text
        is_document = "\n" in text.strip() or text.lstrip().startswith("{")
        if is_document:
            return text
        return re.sub(r"[^\s,]+", lambda word: self._translate_word(word[0], path), text)

    def _translate_word(self, word: str, path: str) -> str:
        parts = _HOST.fullmatch(word)
        is_subnet = parts and not parts["scheme"] and parts["path"]
        if not parts or is_subnet:
            return word
        host = parts["host"].strip("[]")
        names_server = bool(parts["scheme"] or parts["port"] or _SERVER.search(path))
        if not self._is_foreign(host, path, names_server=names_server):
            return word

        placeholder = self.production.get(host, "")
        if placeholder not in self.own:
            self.problems.append(f"{path}: {host} is not in this cluster")
            return word
        self.changes.append(
            f"set {path} to {_describe(placeholder)}, which it names in your cluster"
        )
        port = f":{API_PORT}" if parts["port"] and _API_HOST.search(path) else parts["port"]
        pieces = (parts["flag"], parts["scheme"], self.own[placeholder], port, parts["path"])
        return "".join(filter(None, pieces))

    def _is_foreign(self, host: str, path: str, *, names_server: bool) -> bool:
        """Return whether a host is outside the cluster.

        Args:
            names_server: whether the scheme, the port or the path shows that this is a server.
        """
        try:
            address = ipaddress.ip_address(host)
        except ValueError:
            if _LOCAL_NAME.fullmatch(host):
                return False
            if _API_HOST.search(path):
                return host != "auto"
            return names_server and "." in host
        is_local = address.is_loopback or address.is_unspecified or address.is_link_local
        is_inside = any(address in ipaddress.ip_network(subnet) for subnet in self.subnets)
        return not (is_local or is_inside or address.is_multicast or host in self.own.values())


def list_overrides(values: Mapping[str, Any], translated: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fewest further values with which Helm turns `values` into `translated`."""
    overrides = {}
    for key, new in translated.items():
        if new != values[key]:
            overrides[key] = list_overrides(values[key], new) if isinstance(new, Mapping) else new
    return overrides


def _extend_path(path: str, fields: Mapping[str, Any], key: object) -> str:
    """Return the path of a field.

    The value of a container's variable goes by the variable's name.
    """
    is_variable = key == "value" and isinstance(fields.get("name"), str)
    name = fields["name"] if is_variable else key
    return f"{path}.{name}" if path else str(name)


def _describe(placeholder: str) -> str:
    if placeholder == API_ENDPOINT:
        return "the API's endpoint"
    return placeholder.lower().replace("_", "-")
