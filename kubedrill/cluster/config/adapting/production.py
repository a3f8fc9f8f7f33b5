"""Rules for which settings of a production cluster must not be copied into a test cluster.

A setting is left out if it would contact the real servers, holds a secret, or cannot work in a
container. `dependencies.py` then finds the settings that need it.
"""

import json
import re
from collections.abc import Callable
from typing import Any

import yaml

from kubedrill.system.documents import loading
from kubedrill.system.documents.limits import Allowance, Malformed
from kubedrill.system.masking import redaction

# Reasons that the user is shown for a setting that is left out.
WHY_NO_SERVERS = "it names a server outside the cluster"
WHY_NO_ADDRESSES = "kubedrill chooses addresses and ports"
WHY_NO_IMAGES = "nodes run kubedrill's own images"
WHY_NO_CERTIFICATES = "the cluster gets its own keys and certificates"
WHY_NO_NAME = "--name names the cluster"
WHY_NO_SECRETS = "it holds a secret"
WHY_NO_PATHS = "nodes keep kubeadm's usual paths"
WHY_NO_IPVS = "kubedrill cannot run IPVS, so kube-proxy uses iptables"
# The placeholder that a saved twin has in place of a value that must not leave the real cluster.
WITHHELD = "<left out>"
_SERVER_OR_SECRET = "it names a server outside the cluster, or holds a secret"
_SHARED_HOST = "nodes share the host's kernel, memory and disk"
# These reasons hold for every copy of a cluster, and the user can do nothing about them.
ROUTINE_REASONS = (WHY_NO_ADDRESSES, WHY_NO_IMAGES, WHY_NO_CERTIFICATES, WHY_NO_NAME, _SHARED_HOST)
_WHY_NO_WEBHOOKS = "it belongs to a webhook, whose server the new cluster must not contact"
# {pattern of a flag's or field's name, in lower case and without dashes: reason to leave it out}
_REASONS_BY_NAME = {
    ".*cloud.*|providerid|.*credentialprovider.*": "there is no cloud provider",
    "oidc.*": "it belongs to OIDC, whose issuer the new cluster must not contact",
    ".*webhook.+": _WHY_NO_WEBHOOKS,
    "tracing.*": "it belongs to tracing, whose collector the new cluster must not contact",
    "egressselector.*|staticpodurl.*|manifesturl.*|.*jwksuri|.*signingendpoint": WHY_NO_SERVERS,
    "ipvs": WHY_NO_IPVS,
    ".*address|.*addresses|.*addresstypes|nodeip|(secure|insecure|healthz)?port|.*urls": (
        WHY_NO_ADDRESSES
    ),
    "etcdservers.*|initialcluster.*|discovery.*|name|master|.*hostname.*": WHY_NO_ADDRESSES,
    "clusterdns|.*cidr.*|serviceclusteriprange|resolvconf": WHY_NO_ADDRESSES,
    "clientconnection": "kube-proxy keeps kubeadm's connection to the API",
    ".*(cert|key|ca|crl)file|certdir|tlssni.*|.*certallowedcn": WHY_NO_CERTIFICATES,
    "kubeletclient.*|.*authority|.*kubeconfig": WHY_NO_CERTIFICATES,
    "containerruntime.*|imageserviceendpoint|podinfra.*|networkplugin": "nodes run containerd",
    "(data|wal|root|podlogs)dir|staticpodpath|podmanifestpath": WHY_NO_PATHS,
    "etcdprefix": "the new cluster keeps its objects under /registry in etcd",
    "tokenauthfile": WHY_NO_SECRETS,
    ".*cgroup.*|.*reserved.*|enforcenodeallocatable": _SHARED_HOST,
    "eviction(hard|soft|minimum).*|mergedefaulteviction.*|kernelmemcg.*": _SHARED_HOST,
    "imagegc.*|image(minimum|maximum)gcage|.*swap.*|protectkernel.*": _SHARED_HOST,
    "(cpu|memory|topology)managerpolicy.*|oomscoreadj|conntrack": _SHARED_HOST,
}
# The files that kubeadm creates in each cluster. Those of another cluster are never copied.
_CREATED_BY_KUBEADM = re.compile(
    r"/etc/kubernetes/((super-)?admin|kubelet|scheduler|controller-manager)\.conf"
    r"|/etc/kubernetes/pki/(ca|sa|front-proxy-(ca|client)|apiserver(-(kubelet|etcd)-client)?"
    r"|etcd/(ca|peer|server|healthcheck-client))\.(crt|key|pub)"
)
# Four signs that a text names a server.
_URL = r"://"
_IPV4_ADDRESS = r"\b\d{1,3}(\.\d{1,3}){3}\b"
_IPV6_ADDRESS = r"\b[0-9a-f]{4}:[0-9a-f:]*:[0-9a-f]"
_HOST_AND_PORT = r"(^|[=,@])([\w-]+(\.[\w-]+)*|\[[\w:]+\]):\d+(,|$)"
_SERVER = re.compile(f"{_URL}|{_IPV4_ADDRESS}|{_IPV6_ADDRESS}|{_HOST_AND_PORT}")
_LOCAL_ADDRESS = re.compile(r"(http://)?(0\.0\.0\.0|127\.0\.0\.1)(:\d+)?")
# Names of the addresses on which a component serves metrics and health. They are harmless if they
# are local.
_LISTEN_ADDRESS_NAME = re.compile(r"(metrics|healthz)?bindaddress|listenmetricsurls")
# The default issuer of service account tokens. It looks like a URL, but names no outside server.
_OWN_ISSUER = re.compile(r"https://kubernetes\.default\b[\w.-]*")
# In these flags, a word with a dot is the name of a host.
_FLAGS_WITH_HOST_NAMES = (
    "serviceaccountissuer",
    "apiaudiences",
    "corsallowedorigins",
    "requestheaderallowednames",
)
# {(component, flag): {item to remove from its comma-separated value: reason}}
UNWANTED_ITEMS = {
    ("apiserver", "authorization-mode"): {"Webhook": _WHY_NO_WEBHOOKS},
    ("apiserver", "enable-admission-plugins"): {
        "ImagePolicyWebhook": _WHY_NO_WEBHOOKS,
        "AlwaysPullImages": WHY_NO_IMAGES,
    },
    ("controllerManager", "controllers"): dict.fromkeys(
        ("-nodeipam", "-node-ipam-controller"), WHY_NO_ADDRESSES
    ),
}
# A document is invalid if one of these lists loses all its items.
_NEEDED_LISTS = ("providers", "resources", "authorizers", "clusters", "egressSelections")
# Sentinel that `_prune` returns for a value to delete. None is a valid YAML value.
_REMOVED: Any = object()
# A function (key, value) that returns whether a string in a file must be removed.
IsUnwanted = Callable[[str, str], bool]


def is_created_by_kubeadm(path: str) -> bool:
    """Return whether a path is that of a key, certificate or kubeconfig that each cluster gets."""
    return bool(_CREATED_BY_KUBEADM.fullmatch(path))


def why_left_out(component: str, name: str, value: str) -> str:
    """Return why a flag or configuration field must be left out; '' if it is safe to copy."""
    plain_name = name.replace("-", "").lower()
    value = value.strip('"')
    is_listen_address = component != "apiserver" and _LISTEN_ADDRESS_NAME.fullmatch(plain_name)
    listens_locally = is_listen_address and _LOCAL_ADDRESS.fullmatch(value)
    # The webhook of these components is their own cluster's API server.
    has_own_webhook = component in ("kubelet", "controllerManager", "scheduler")
    if listens_locally or (has_own_webhook and "webhookcache" in plain_name):
        return ""
    for pattern, reason in _REASONS_BY_NAME.items():
        if re.fullmatch(pattern, plain_name):
            # The new cluster has such a file, too. That removes no other reason.
            has_own_file = reason == WHY_NO_CERTIFICATES and is_created_by_kubeadm(value)
            return "" if has_own_file else reason
    if WITHHELD in value:
        return _SERVER_OR_SECRET
    if redaction.holds_secret(name, value):
        return WHY_NO_SECRETS
    # The kubelet's `authentication` field, as JSON, may name a CA file that nodes lack.
    if plain_name == "authentication":
        files = re.findall(r'"(/[^"]*)"', value)  # JSON strings that begin with a slash
        if not all(is_created_by_kubeadm(file) for file in files):
            return WHY_NO_CERTIFICATES
    without_own_issuer = _OWN_ISSUER.sub("", value)
    has_host_name = plain_name in _FLAGS_WITH_HOST_NAMES and "." in without_own_issuer
    return WHY_NO_SERVERS if has_host_name or names_server(without_own_issuer) else ""


def names_server(text: str) -> bool:
    """Return whether a text has a URL, an address, or a host with a port."""
    return bool(_SERVER.search(text))


def points_outside(key: str, value: str) -> bool:
    """Return whether a value in a file or patch names an outside server, an image or a secret."""
    flag = re.fullmatch(r"--([\w-]+)=(.*)", value)
    if flag:
        flag_name, flag_value = flag.groups()
        return bool(why_left_out(component="", name=flag_name, value=flag_value))
    if key.lower().startswith("kubeconfig"):
        return bool(value) and not is_created_by_kubeadm(value)
    is_image = key == "path" and value.endswith("/image")  # a JSON patch that replaces an image
    is_server = names_server(value) and not _LOCAL_ADDRESS.fullmatch(value)
    return is_image or is_server or redaction.holds_secret(key, value)


def prune(text: str, is_unwanted: IsUnwanted) -> tuple[str | None, list[str]]:
    """Remove each unwanted value from a YAML file, together with the list item that contains it.

    Such an item is one webhook, one issuer, one extender or one operation of a patch.

    Returns:
        The new text, or None if nothing usable is left; and the dotted paths of the removed items.
    """
    try:
        documents = loading.load_all(text, Allowance("the file of a component"))
    except Malformed:
        documents = [text]
    if not all(isinstance(document, dict | list | None) for document in documents):
        # The file has no structure, so it stays or goes as a whole.
        return (None, []) if "://" in text else (text, [])
    removed: list[str] = []
    kept = [_prune(document, (), is_unwanted, removed) for document in documents]
    if any(document is _REMOVED for document in kept):
        return None, []
    if not removed:
        return text, []
    is_json = text.lstrip().startswith(("[", "{"))
    pruned_text = json.dumps(kept[0]) if is_json else yaml.safe_dump_all(kept)
    return pruned_text, removed


def _prune(value: Any, path: tuple[str, ...], is_unwanted: IsUnwanted, removed: list[str]) -> Any:
    """Return a value without its unwanted parts, or _REMOVED. Add their places to `removed`."""
    if isinstance(value, dict):
        return _prune_mapping(value, path, is_unwanted, removed)
    if isinstance(value, list):
        return _prune_list(value, path, is_unwanted, removed)
    key = path[-1] if path else ""
    return _REMOVED if isinstance(value, str) and is_unwanted(key, value) else value


def _prune_mapping(
    mapping: dict[Any, Any], path: tuple[str, ...], is_unwanted: IsUnwanted, removed: list[str]
) -> Any:
    """Return a mapping without `image`, or _REMOVED if any other value in it is unwanted."""
    kept = {}
    for key, value in mapping.items():
        place = (*path, str(key))
        if key == "image":
            removed.append(".".join(place))
            continue
        kept[key] = _prune(value, place, is_unwanted, removed)
        if kept[key] is _REMOVED:
            return _REMOVED
    return kept


def _prune_list(
    items: list[Any], path: tuple[str, ...], is_unwanted: IsUnwanted, removed: list[str]
) -> Any:
    kept = []
    for index, item in enumerate(items):
        place = (*path, str(index))
        pruned_item = _prune(item, place, is_unwanted, removed)
        if pruned_item is _REMOVED:
            removed.append(".".join(place))
        else:
            kept.append(pruned_item)
    is_needed = bool(path) and path[-1] in _NEEDED_LISTS
    has_lost_all_items = bool(items) and not kept
    return _REMOVED if is_needed and has_lost_all_items else kept
