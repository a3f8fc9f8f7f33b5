"""Install the user's network plugin during a bring-up: its local images first, then its objects."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from kubedrill.application.sources import rendering
from kubedrill.clusters import cluster as clusters
from kubedrill.clusters.cluster import Platform
from kubedrill.clusters.container_images import load, loaded_images
from kubedrill.clusters.health import host_sysctls
from kubedrill.clusters.network_plugin.sources import FittedPlugin, PluginSource
from kubedrill.config.network_plugin import NetworkPlugin
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import KubedrillError
from kubedrill.images.formats import archives
from kubedrill.providers.base import Node
from kubedrill.system.shell import Result
from kubedrill.system.wait import until
from kubedrill.terminal.console import Reporter, several
from kubedrill.terminal.terminal_text import printable

# Seconds for Helm with the chart's hooks.
_HELM_SECONDS = 600
# Seconds for the CRDs of manifests to be served.
_CRD_SECONDS = 60
_UNKNOWN_KIND = "no matches for kind"


@dataclass(frozen=True)
class PluginInstaller:
    """Gives the nodes of one bring-up the user's plugin.

    Args:
        source: None if the cluster has had its plugin since an earlier `up`.
        existing: the nodes that had joined before.
        changes: in words, each value that differs from the user's.
    """

    platform: Platform
    console: Reporter
    source: PluginSource | None
    existing: Mapping[str, Node]
    changes: Sequence[str] = ()

    def install(self, spec: ClusterSpec, nodes: Sequence[Node], kubeconfig: str) -> None:
        """Install the plugin.

        If the cluster has it, give new nodes the images that were loaded for it.
        """
        if self.source is None:
            new_nodes = [node for node in nodes if node.name not in self.existing]
            loaded_images.spread(spec.name, nodes, new_nodes, self.console)
            return
        host_sysctls.require_protected(spec, nodes[0])
        addresses = clusters.addresses(self.platform.provider, spec.name)
        with self.source.fitted(spec, addresses) as plugin:
            self._load_local_images(plugin, nodes)
            if plugin.chart:
                self._run_helm(plugin, nodes[0], kubeconfig)
            else:
                self._apply(plugin, nodes[0])

    def _load_local_images(self, plugin: FittedPlugin, nodes: Sequence[Node]) -> None:
        docker = self.platform.docker
        for image in dict.fromkeys(_list_images(plugin.objects)):
            if not archives.full_name(image) or not docker.has_image(image):
                continue
            with contextlib.ExitStack() as open_files:
                try:
                    with self.console.step(f"read {image} from Docker"):
                        archive = open_files.enter_context(load.open_archive(docker, image))
                except KubedrillError as error:
                    # Docker may have an image without all its layers, or only for another
                    # processor.
                    self.console.say(
                        f"Docker could not export {image}, so the nodes will pull it: {error.what}"
                    )
                    continue
                with self.console.step(f"loaded {image}"):
                    load.distribute(archive, nodes)

    def _run_helm(self, plugin: FittedPlugin, control_plane: Node, kubeconfig: str) -> None:
        chart = plugin.chart
        assert chart
        kubeconfig_file = plugin.directory / "kubeconfig"
        kubeconfig_file.touch(0o600)
        kubeconfig_file.write_text(kubeconfig)
        environment = dict.fromkeys(rendering.OVERRIDES, "")
        environment |= {"KUBECONFIG": str(kubeconfig_file), "KUBECACHEDIR": str(plugin.directory)}

        flags = [
            f"--namespace={plugin.namespace}",
            f"--timeout={_HELM_SECONDS}s",
            "--create-namespace",
        ]
        arguments = ["install", *flags, *rendering.list_arguments(chart)]
        with self.console.step(f"helm install {chart.release}"):
            if self.existing:
                # Helm refuses a release that an interrupted `up` has begun. Without its record, it
                # adopts the objects.
                release_secret = [
                    "secret",
                    f"--namespace={plugin.namespace}",
                    f"--selector=owner=helm,name={chart.release}",
                ]
                control_plane.run(["kubectl", "delete", *release_secret])
            rendering.run_helm(
                arguments,
                "Helm cannot install the network plugin",
                environment,
                timeout=_HELM_SECONDS + 30,
            )

    def _apply(self, plugin: FittedPlugin, control_plane: Node) -> None:
        # Without --server-side, kubectl copies each object into an annotation, for which CRDs are
        # too large.
        command = ["kubectl", "apply", "--server-side", "--force-conflicts", "--filename=-"]
        manifest = "\n".join(map(json.dumps, plugin.objects))

        def apply() -> Result:
            return control_plane.run(command, stdin=manifest, check=False, show=False, timeout=300)

        count = several(len(plugin.objects), "object")
        with self.console.step(f"applied the network plugin's {count}"):
            result = until(
                apply,
                lambda attempt: (_UNKNOWN_KIND not in attempt.stderr, attempt.stderr.strip()),
                within=_CRD_SECONDS,
                every=2,
                what="the API to know all kinds of the plugin's objects",
            )
            if result.status:
                evidence = result.stderr.splitlines()[:10]
                todo = ["correct the manifests, and create the cluster again"]
                raise KubedrillError(
                    "the API refuses objects of the network plugin", evidence=evidence, todo=todo
                )


def prepare(
    platform: Platform,
    spec: ClusterSpec,
    console: Reporter,
    existing: Mapping[str, Node],
    *,
    is_installed: bool,
) -> PluginInstaller:
    """Return the installer of a cluster's plugin, and say what it will change.

    Raise if it cannot be used.
    """
    assert isinstance(spec.network, NetworkPlugin)
    if is_installed:
        return PluginInstaller(platform, console, None, existing)
    source = PluginSource(spec.network)
    changes = [f"network plugin: {printable(change)}" for change in source.check(spec)]
    for change in changes:
        console.say(change)
    return PluginInstaller(platform, console, source, existing, changes)


def _list_images(value: object) -> Iterator[str]:
    """Yield the image of each container, at any depth."""
    if isinstance(value, Mapping):
        if isinstance(value.get("image"), str):
            yield value["image"]
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            yield from _list_images(item)
