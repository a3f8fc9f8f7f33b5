"""Read the chart or the manifests of a network plugin, and fit them to one cluster."""

from __future__ import annotations

import contextlib
import ipaddress
import json
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from kubedrill.application import objects
from kubedrill.application.releases import charts
from kubedrill.application.sources import files, parsing, rendering
from kubedrill.application.sources.files import ManifestFile
from kubedrill.application.sources.rendering import HelmChart
from kubedrill.clusters.network_plugin.addresses import (
    API_ENDPOINT,
    AddressTranslator,
    list_overrides,
)
from kubedrill.config import config_file
from kubedrill.config.adapting import patches
from kubedrill.config.network_plugin import HOW_TO_INSTALL, NetworkPlugin
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import InvalidSpec
from kubedrill.kube import plugins
from kubedrill.kube.network import API_PORT, Addresses
from kubedrill.kube.objects import Object

_USUAL_NAMESPACE = "kube-system"
# Used until the nodes' subnet is chosen. RFC 5737 keeps this one out of every real network.
_FAKE_ADDRESSES = Addresses(ipaddress.IPv4Network("192.0.2.0/24"))
_CORRECT_VALUES = "correct `values`, and run the command again"
_DIRECTORY_PREFIX = "kubedrill-network-"
# Schemas and keys hold no address that a plugin calls.
_UNEXAMINED_KINDS = ("CustomResourceDefinition", "Secret")
_MAX_PROBLEMS = 10
_USE_PLACEHOLDERS = (
    "for the API, write ${API_ENDPOINT} if yours is a load balancer, "
    "or ${CONTROL_PLANE_1} if it is one node",
    "remove any other server; with a chart, a further file of values can override it",
)


@dataclass(frozen=True)
class FittedPlugin:
    """A plugin as one cluster gets it.

    Args:
        chart: None for manifests. Its files are in `directory`, a private and temporary one.
        objects: those of the manifests, or those that the chart renders.
        changes: in words, each value that differs from the user's.
    """

    chart: HelmChart | None
    namespace: str
    objects: Sequence[Object]
    changes: Sequence[str]
    directory: Path


class PluginSource:
    """The user's plugin on this machine.

    A chart from a repository or a registry is downloaded once.
    """

    def __init__(self, plugin: NetworkPlugin) -> None:
        if not plugin.chart and not plugin.manifests:
            raise InvalidSpec(
                "network needs a chart or manifests", todo=[f"write: {HOW_TO_INSTALL}"]
            )
        self._plugin = plugin
        is_remote = plugin.chart and not plugin.is_chart_local
        self._archive = _pull_chart(plugin) if is_remote else b""

    def check(self, spec: ClusterSpec) -> Sequence[str]:
        """Raise if a new cluster could not get the plugin.

        Otherwise return, in words, the changes that its values would get.
        """
        with self.fitted(spec, _FAKE_ADDRESSES) as plugin:
            if not any(map(plugins.is_sign_of_plugin, plugin.objects)):
                raise InvalidSpec(
                    "network: this is no network plugin, "
                    "since no DaemonSet of it mounts /etc/cni/net.d",
                    todo=[
                        "if it is one all the same, write `network: none`, and install it yourself"
                    ],
                )
            return plugin.changes

    @contextlib.contextmanager
    def fitted(self, spec: ClusterSpec, addresses: Addresses) -> Iterator[FittedPlugin]:
        """Yield the plugin with the addresses of a cluster.

        Raises:
            InvalidSpec: it names a server outside the cluster, or Helm cannot render it.
        """
        translator = AddressTranslator.of(spec, addresses)
        namespace = self._plugin.namespace or _USUAL_NAMESPACE
        with tempfile.TemporaryDirectory(prefix=_DIRECTORY_PREFIX) as name:
            directory = Path(name)
            if self._plugin.manifests:
                chart = None
                items = self._fit_manifests(translator)
            else:
                chart = self._fit_chart(translator, spec, directory)
                items = _render(chart, namespace, translator)
            changes = list(dict.fromkeys(translator.changes))
            yield FittedPlugin(chart, namespace, items, changes, directory)

    def _fit_manifests(self, translator: AddressTranslator) -> Sequence[Object]:
        try:
            manifests = files.read(self._plugin.manifests, lambda _: None)
        except InvalidSpec as error:  # its advice names the flags of other commands
            todo = [f"correct the file; if it belongs to a chart, write: {HOW_TO_INSTALL}"]
            raise InvalidSpec(
                f"network: {error.what}", evidence=error.evidence, todo=todo
            ) from None
        filled = [
            ManifestFile(manifest.name, translator.fill(manifest.text)) for manifest in manifests
        ]
        return _translate_objects(translator, objects.install(filled, "").objects)

    def _fit_chart(
        self, translator: AddressTranslator, spec: ClusterSpec, directory: Path
    ) -> HelmChart:
        """Return the chart with the user's files of values, and a last one for the addresses."""

        def write(name: str, content: bytes) -> str:
            (directory / name).write_bytes(content)
            return str(directory / name)

        path = write("chart.tgz", self._archive) if self._archive else self._plugin.chart
        is_version_known = spec.kubernetes[:1].isdigit()
        version = spec.kubernetes if is_version_known else ""
        (chart,) = charts.of_flags(path, kubernetes=version, release=self._plugin.release)
        chart = rendering.identify(chart)
        _require_version(self._plugin, chart)

        merged = rendering.read_defaults(chart) or {}
        value_files = []
        for number, name in enumerate(self._plugin.values, 1):
            text = translator.fill(_read_text(name))
            merged = patches.merge_fields(merged, _parse_values(name, text))
            value_files.append(write(f"{number}-{Path(name).name}", text.encode()))
        assert isinstance(merged, Mapping)
        overrides = list_overrides(merged, translator.translate(merged))
        _require_no_problems(translator)
        value_files.append(write("addresses.json", json.dumps(overrides).encode()))
        return replace(chart, values=value_files)


def _require_version(plugin: NetworkPlugin, chart: HelmChart) -> None:
    """Raise if a chart on this machine is not the version that the user names.

    Helm would ignore that.
    """
    wanted = plugin.version.removeprefix("v")
    actual = chart.versions[0].removeprefix("v") if chart.versions else ""
    if plugin.is_chart_local and wanted and wanted != actual:
        raise InvalidSpec(
            f"network: the chart {plugin.chart} has the version {actual}, and not {wanted}",
            todo=["leave out `version`"],
        )


def _pull_chart(plugin: NetworkPlugin) -> bytes:
    with tempfile.TemporaryDirectory(prefix=_DIRECTORY_PREFIX) as directory:
        flags = {"repo": plugin.repository, "version": plugin.version, "destination": directory}
        arguments = [f"--{name}={value}" for name, value in flags.items() if value]
        try:
            rendering.run_helm(
                ["pull", *arguments, "--", plugin.chart],
                f"Helm cannot get the chart {plugin.chart}",
            )
        except InvalidSpec as error:
            todo = [
                "name a directory, an oci:// reference, or a chart with the URL of its `repository`"
            ]
            raise InvalidSpec(error.what, evidence=error.evidence, todo=todo) from None
        return next(Path(directory).glob("*.tgz")).read_bytes()


def _render(chart: HelmChart, namespace: str, translator: AddressTranslator) -> Sequence[Object]:
    """Return the objects of a chart.

    Raise if its templates have addresses, which no value can replace.
    """
    cluster_info = _make_cluster_info(translator.own[API_ENDPOINT])
    text = rendering.render_chart(chart, namespace, [cluster_info])
    rendered = objects.objects(files.split_chart(chart, text))
    # Without the addresses of production, any foreign address counts as a problem, and raises.
    strict_translator = replace(translator, production={}, changes=[])
    _translate_objects(strict_translator, rendered)
    return rendered


def _read_text(name: str) -> str:
    try:
        return config_file.decoded(Path(name).read_bytes(), name)
    except OSError as error:
        raise InvalidSpec(
            f"network: cannot read {name}: {error.strerror}", todo=[_CORRECT_VALUES]
        ) from error


def _parse_values(name: str, text: str) -> Mapping[str, Any]:
    try:
        documents = parsing.parse(text)
    except parsing.Unreadable as error:
        evidence = [f"line {error.line}: {error}"]
        todo = [
            "if it is a template, save the result: "
            "helm get values RELEASE --namespace NAMESPACE --output yaml"
        ]
        raise InvalidSpec(f"network: {name} is not YAML", evidence=evidence, todo=todo) from None
    values: Any = {}
    for document in documents:
        if not isinstance(document.value, Mapping):
            raise InvalidSpec(
                f"network: {name} does not contain keys and values", todo=[_CORRECT_VALUES]
            )
        values = {**values, **document.value}
    return dict(values)


def _translate_objects(translator: AddressTranslator, items: Sequence[Object]) -> list[Object]:
    translated = []
    for item in items:
        if item["kind"] in _UNEXAMINED_KINDS:
            translated.append(item)
        else:
            title = f"{item['kind']}/{item['metadata'].get('name', '')}"
            translated.append(translator.translate(item, title))
    _require_no_problems(translator)
    return translated


def _require_no_problems(translator: AddressTranslator) -> None:
    if translator.problems:
        raise InvalidSpec(
            "the network plugin names an address that the cluster does not have; "
            "nothing was created",
            evidence=list(dict.fromkeys(translator.problems))[:_MAX_PROBLEMS],
            todo=_USE_PLACEHOLDERS,
        )


def _make_cluster_info(endpoint: str) -> Object:
    """Return kubeadm's ConfigMap in which Cilium's `k8sServiceHost: auto` looks up the API."""
    kubeconfig = {"clusters": [{"cluster": {"server": f"https://{endpoint}:{API_PORT}"}}]}
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "cluster-info", "namespace": "kube-public"},
        "data": {"kubeconfig": json.dumps(kubeconfig)},
    }
