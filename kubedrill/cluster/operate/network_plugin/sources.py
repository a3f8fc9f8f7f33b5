"""Read the Helm chart and the manifests of the user's network plugin, and fit them to a cluster.

A plugin is fitted twice: with dummy addresses as a check before anything is created, and with the
real addresses for the installation.
"""

import contextlib
import ipaddress
import json
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from kubedrill.cluster.config.adapting import patches
from kubedrill.cluster.config.network_plugin import HOW_TO_INSTALL, NetworkPlugin
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.firewall import gaps
from kubedrill.cluster.kube import plugins
from kubedrill.cluster.kube.network import API_PORT, Addresses
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests import objects
from kubedrill.cluster.manifests.releases import charts
from kubedrill.cluster.manifests.sources import files, rendering
from kubedrill.cluster.manifests.sources.files import ManifestFile
from kubedrill.cluster.manifests.sources.rendering import HelmChart
from kubedrill.cluster.operate.network_plugin.addresses import (
    API_ENDPOINT,
    AddressTranslator,
    list_loopback_settings,
    list_overrides,
)
from kubedrill.cluster.twin.running import exit_check
from kubedrill.system.documents import measuring, parsing, reading
from kubedrill.system.documents.limits import Allowance, Malformed, shorten_problems
from kubedrill.system.errors import InvalidSpec

_USUAL_NAMESPACE = "kube-system"
# Dummy addresses for the check, when the nodes' subnet is not chosen yet. RFC 5737 reserves this
# subnet for documentation, so no real network uses it.
_FAKE_ADDRESSES = Addresses(ipaddress.IPv4Network("192.0.2.0/24"))
_CORRECT_VALUES = "correct `values`, and run the command again"
_DIRECTORY_PREFIX = "kubedrill-network-"
# These kinds are not searched for addresses: schemas and keys name no server that a plugin calls.
_UNEXAMINED_KINDS = ("CustomResourceDefinition", "Secret")
_USE_PLACEHOLDERS = (
    "for the API, write ${API_ENDPOINT} if yours is a load balancer, "
    "or ${CONTROL_PLANE_1} if it is one node",
    "remove any other server; with a chart, a further file of values can override it",
)


@dataclass(frozen=True)
class FittedPlugin:
    """A network plugin with one cluster's addresses filled in, ready to be installed.

    Args:
        chart: the chart with its files of values. None if the plugin consists of manifests.
        manifests: the objects in the manifests.
        rendered: the objects that the chart renders.
        changes: a sentence for each of the user's values that was replaced.
        directory: a private temporary directory, which holds the chart's files.
    """

    chart: HelmChart | None
    namespace: str
    manifests: Sequence[Object]
    rendered: Sequence[Object]
    changes: Sequence[str]
    directory: Path

    @property
    def objects(self) -> list[Object]:
        return [*self.manifests, *self.rendered]


class PluginSource:
    """The chart and the manifests of the user's plugin, available on this machine.

    The constructor downloads a chart from a repository or a registry, so that this happens only
    once.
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
        """Raise if a new cluster could not use the plugin.

        Otherwise return a sentence for each value that will be replaced.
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
            gaps.require_confinable(spec, plugin_objects=plugin.objects)
            return plugin.changes

    @contextlib.contextmanager
    def fitted(self, spec: ClusterSpec, addresses: Addresses) -> Iterator[FittedPlugin]:
        """Yield the plugin with the addresses of a cluster.

        Raises:
            InvalidSpec: it names a server outside the cluster, or Helm cannot render it.
        """
        translator = AddressTranslator.for_cluster(spec, addresses)
        namespace = self._plugin.namespace or _USUAL_NAMESPACE
        with tempfile.TemporaryDirectory(prefix=_DIRECTORY_PREFIX) as name:
            directory = Path(name)
            manifests = self._fit_manifests(translator) if self._plugin.manifests else ()
            chart = None
            rendered: Sequence[Object] = ()
            if self._plugin.chart:
                chart = self._fit_chart(translator, spec, directory, manifests)
                rendered = _render(chart, namespace, translator, manifests)
            changes = list(dict.fromkeys(translator.changes))
            plugin = FittedPlugin(chart, namespace, manifests, rendered, changes, directory)
            exit_check.require_no_source_address(spec, plugin.objects, translator.own_addresses)
            yield plugin

    def _fit_manifests(self, translator: AddressTranslator) -> Sequence[Object]:
        try:
            manifests = files.read(self._plugin.manifests, lambda _: None)
        except InvalidSpec as error:
            # Replace the error's advice, which names flags of other commands.
            todo = [f"correct the file; if it belongs to a chart, write: {HOW_TO_INSTALL}"]
            raise InvalidSpec(
                f"network: {error.what}", evidence=error.evidence, todo=todo
            ) from None
        filled = [
            ManifestFile(manifest.name, translator.fill(manifest.text)) for manifest in manifests
        ]
        return _translate_objects(translator, objects.install(filled, "").objects)

    def _fit_chart(
        self,
        translator: AddressTranslator,
        spec: ClusterSpec,
        directory: Path,
        manifests: Sequence[Object],
    ) -> HelmChart:
        """Return the chart with the user's files of values, and a last one for the addresses."""

        def write(name: str, content: bytes) -> str:
            (directory / name).write_bytes(content)
            return str(directory / name)

        path = write("chart.tgz", self._archive) if self._archive else self._plugin.chart
        # The version may still be a word such as 'default', which Helm would not understand.
        is_version_known = spec.kubernetes[:1].isdigit()
        version = spec.kubernetes if is_version_known else ""
        (chart,) = charts.build_from_flags(
            path, installed=manifests, kubernetes=version, release=self._plugin.release
        )
        chart = rendering.add_chart_metadata(chart)
        _require_version(self._plugin, chart)

        # Merge the chart's defaults and the user's files as Helm would. Then translate the result,
        # and write the differences to a last file of values, which overrides the others.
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
    """Raise if a local chart does not have the version that the user asks for.

    Helm itself ignores the requested version of a local chart.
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


def _render(
    chart: HelmChart, namespace: str, translator: AddressTranslator, manifests: Sequence[Object]
) -> Sequence[Object]:
    """Render a chart as in a cluster that has the manifests' objects, and return its objects.

    Raise if they still name an outside address. Such an address is hard-coded in a template, so no
    value can replace it.
    """
    cluster_info = _make_cluster_info(translator.placeholders[API_ENDPOINT])
    stored = [{**item, "metadata": {"namespace": "", **item["metadata"]}} for item in manifests]
    text = rendering.render_chart(chart, namespace, [cluster_info, *stored])
    rendered = objects.objects(files.split_chart(chart, text))
    # Translate only to check, and discard the result. Without production addresses to replace,
    # every outside address is a problem, and raises.
    strict_translator = replace(translator, production={}, changes=[])
    if translator.has_workers:
        for setting in list_loopback_settings(rendered):
            strict_translator.problems.append(f"{setting}, but workers have no API server")
    _translate_objects(strict_translator, rendered)
    return rendered


def _read_text(name: str) -> str:
    try:
        return reading.read_text(Path(name))
    except OSError as error:
        raise InvalidSpec(
            f"network: cannot read {name}: {error.strerror}", todo=[_CORRECT_VALUES]
        ) from error


def _parse_values(name: str, text: str) -> Mapping[str, Any]:
    try:
        documents = parsing.parse(text, Allowance(name))
        if reading.REPLACEMENT in text:
            measuring.measure(text, Allowance(name))  # unlike kubectl, Helm refuses it in a value
    except Malformed as error:
        evidence = [f"line {error.line}: {error.why}"]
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
    """Return the objects with this cluster's addresses. Raise if an address cannot be replaced."""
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
            evidence=shorten_problems(dict.fromkeys(translator.problems)),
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
