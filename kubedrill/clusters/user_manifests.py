"""Apply the user's manifests during a bring-up: `invoke up --apply`."""

from __future__ import annotations

import contextlib
import functools
import re
from collections.abc import Sequence

from kubedrill.application.objects import objects
from kubedrill.application.sources.files import ManifestFile
from kubedrill.bootstrap import init_phases
from kubedrill.clusters.cluster import Cluster
from kubedrill.errors import KubedrillError, TimedOut
from kubedrill.kube import client
from kubedrill.providers.base import File, Node
from kubedrill.providers.nodes import of_role
from kubedrill.system.wait import CheckResult, until
from kubedrill.terminal.console import Reporter, several

# Removed after each use, since manifests may hold Secrets.
_DIRECTORY = "/var/lib/kubedrill/apply"
_ADMIN_CONF = "/etc/kubernetes/admin.conf"
# Refusals that end once other objects exist: a namespace, a service account, a CRD, the pods of a
# webhook.
_TOO_EARLY = re.compile(
    r"not found|no matches for kind|could not find the requested resource|no PriorityClass|webhook"
)
_WEBHOOK = "failed calling webhook"
# kubectl keeps a copy of each object in an annotation, for which large CRDs are too large.
_TOO_LARGE = "metadata.annotations: Too long"
# Seconds of attempts while nodes join; once the cluster is up; and then, for a webhook or a CRD of
# theirs.
_EARLY, _LATE, _STARTING = 10, 10, 180


class UserManifests:
    """The manifests of one `up`.

    Their order does not matter: kubectl runs again while an object lacks another.
    """

    def __init__(self, manifests: Sequence[ManifestFile], console: Reporter) -> None:
        self._console, self._done, self._said = console, not manifests, ""
        self._files = {
            f"{_DIRECTORY}/{number:04d}.yaml": manifest for number, manifest in enumerate(manifests)
        }
        self._flags: list[str] = []
        self._applied = ""

    def apply_early(self, first: Node) -> None:
        """Apply the manifests while nodes still join.

        `finish` repeats what fails, and reports it.
        """
        with contextlib.suppress(KubedrillError):
            if not self._done:  # a control plane takes any pod until it is marked
                first.run(init_phases.mark(), timeout=300)
            self._apply(first, init_phases.SUPER_ADMIN_CONF, _EARLY)

    def finish(self, cluster: Cluster) -> None:
        """Apply the manifests unless that has worked."""
        if self._done:
            return
        first = of_role(cluster.nodes, "control-plane")[0]
        with contextlib.suppress(TimedOut):
            self._apply(first, _ADMIN_CONF, cluster.limit(_LATE))
        if not self._done and self._awaited():
            self._console.say(f"waiting for {self._awaited()}")
            with contextlib.suppress(TimedOut):
                self._apply(first, _ADMIN_CONF, cluster.limit(_STARTING))
        if not self._done:
            name = cluster.spec.name
            raise KubedrillError(
                f"{name} is up, but refused some of the manifests; the others were applied",
                evidence=self._said.splitlines()[:20],
                todo=[f"correct them, then: invoke up --name {name} --apply PATH"],
            )

    def _awaited(self) -> str:
        """Name what the manifests have brought, but the API cannot use yet;
        '' if there is nothing.
        """
        if _WEBHOOK in self._said:
            return "a webhook of the manifests"
        for item in objects(list(self._files.values())):
            is_applied = (
                f"customresourcedefinition.apiextensions.k8s.io/{item.name} " in self._applied
            )
            if item["kind"] == "CustomResourceDefinition" and is_applied:
                spec = item["spec"]
                for version in spec["versions"]:
                    missing = (
                        f'kind "{spec["names"]["kind"]}" in version '
                        f'"{spec["group"]}/{version["name"]}"'
                    )
                    if version.get("served") and missing in self._said:
                        return f"the CustomResourceDefinition {item.name}"
        return ""

    def _apply(self, node: Node, kubeconfig: str, within: float) -> None:
        if self._done:
            return
        node.write([File(path, file.text, 0o600) for path, file in self._files.items()])
        attempt = functools.partial(self._attempt, node, kubeconfig)
        try:
            # On a busy machine the first attempt alone may take longer than the limit.
            is_over, _ = attempt()
            if not is_over:
                until(attempt, lambda over: over, within=within, every=0.5, what="kubectl")
        finally:
            node.run(["rm", "-rf", _DIRECTORY], check=False, show=False)
        if self._done:
            self._console.say(f"applied {several(len(self._files), 'manifest')}")

    def _attempt(self, node: Node, kubeconfig: str) -> CheckResult:
        """Run kubectl once. Return true if it has worked, or if another attempt would not."""
        command = [
            "kubectl",
            "--kubeconfig",
            kubeconfig,
            "apply",
            *self._flags,
            "--filename",
            _DIRECTORY,
        ]
        result = node.run(command, check=False, timeout=300)
        self._done, self._said = result.status == 0, result.stderr
        self._applied = result.stdout
        for path, file in self._files.items():
            self._said = self._said.replace(path, file.name)
        if _TOO_LARGE in self._said and not self._flags:
            self._flags = ["--server-side"]
            return self._attempt(node, kubeconfig)
        return self._done or not (
            _TOO_EARLY.search(self._said) or client.unanswered(self._said)
        ), self._said
