"""Let Helm install, upgrade and roll back objects in a rehearsal's cluster.

Helm gets a chart that only holds the objects, since they are adapted to the cluster. So the hooks,
the merging and the removal of objects are Helm's own, with any version of it.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

from kubedrill.application import files, rendering
from kubedrill.application.files import Manifest
from kubedrill.application.rendering import Chart
from kubedrill.kube.objects import Object
from kubedrill.rehearsal.plan.manifests import stub
from kubedrill.system import shell
from kubedrill.system.wait import until

# Each of these would lead Helm to another cluster, another user or another store of releases.
_OVERRIDES = (
    "HELM_KUBEAPISERVER",
    "HELM_KUBEASGROUPS",
    "HELM_KUBEASUSER",
    "HELM_KUBECAFILE",
    "HELM_KUBECONTEXT",
    "HELM_KUBETLS_SERVER_NAME",
    "HELM_KUBETOKEN",
    "HELM_DRIVER",
)
# An installation, an upgrade and a rollback.
_REVISIONS = 3
# After `kill -9` of this process, Helm would go on creating what `invoke heal` removes.
_START = """\
echo $$ >"$0"
while kill -0 $$; do kill -0 $PPID || kill -9 $$; sleep 1; done </dev/null >/dev/null 2>&1 &
exec "$@"
"""


class Helm:
    """One release.

    Args:
        directory: a private one, for the kubeconfig and the chart.
        timeout: seconds for each hook.
    """

    def __init__(
        self, name: str, namespace: str, kubeconfig: str, directory: Path, timeout: float
    ) -> None:
        self._name = name
        self._namespace = namespace
        self._directory = directory
        self._timeout = timeout
        (directory / "kubeconfig").write_text(kubeconfig)

    def list_records(self) -> list[Object]:
        """Return the Secrets in which Helm will store the release, as stubs."""
        names = [f"sh.helm.release.v1.{self._name}.v{number + 1}" for number in range(_REVISIONS)]
        return [stub("v1", "Secret", name, self._namespace) for name in names]

    def install(self, objects: Sequence[Object]) -> list[str]:
        """Return the arguments that install objects."""
        return ["install", "--create-namespace", "--", self._name, self._wrap(objects)]

    def upgrade(self, objects: Sequence[Object]) -> list[str]:
        """Return the arguments that upgrade the release to other objects."""
        return ["upgrade", "--", self._name, self._wrap(objects)]

    def rollback(self) -> list[str]:
        """Return the arguments that go back to the installed objects."""
        return ["rollback", "--", self._name, "1"]

    def render_upgrade(self, chart: Chart) -> list[str]:
        """Return the arguments that render a chart with `lookup` and `.Release.IsUpgrade`."""
        return ["upgrade", "--dry-run=server", "--output=json", *rendering.list_arguments(chart)]

    @contextlib.contextmanager
    def running(self, arguments: Sequence[str]) -> Iterator[Future[shell.Result]]:
        """Run Helm beside a block, and end it with the block."""
        verb, *rest = arguments
        pid_file = self._directory / "pid"
        pid_file.write_text("")
        flags = [f"--namespace={self._namespace}", f"--timeout={self._timeout:g}s"]
        flags.append(f"--kubeconfig={self._directory / 'kubeconfig'}")
        helm = [rendering.find_helm(), verb, *flags, *rest]
        command = ["sh", "-c", _START, str(pid_file), *helm]
        with ThreadPoolExecutor(1) as pool:
            result = pool.submit(shell.run, command, env=dict.fromkeys(_OVERRIDES, ""), check=False)
            try:
                yield result
            finally:
                if not result.done():
                    _kill(pid_file)

    def _wrap(self, objects: Sequence[Object]) -> str:
        chart = self._directory / "chart"
        (chart / "templates").mkdir(parents=True, exist_ok=True)
        (chart / "Chart.yaml").write_text("{apiVersion: v2, name: rehearsal, version: 1.0.0}")
        # The text of a file is not taken for a template.
        (chart / "templates" / "objects.yaml").write_text('{{ .Files.Get "objects.txt" }}')
        documents = [f"---\n{json.dumps(item, ensure_ascii=False)}\n" for item in objects]
        (chart / "objects.txt").write_text("".join(documents), "utf-8", "replace")
        return str(chart)


def _kill(pid_file: Path) -> None:
    pid = until(pid_file.read_text, lambda text: (bool(text), ""), within=10, what="Helm's start")
    with contextlib.suppress(ProcessLookupError):
        os.kill(int(pid), signal.SIGKILL)


def read_rendered(output: str, chart: Chart) -> Manifest:
    """Return the objects and hooks in the output of `render_upgrade`."""
    release = json.loads(output)
    texts = [release.get("manifest") or ""]
    for hook in release.get("hooks") or ():
        texts.append(f"# Source: {hook['path']}\n{hook['manifest']}")
    return Manifest(f"{files.OF_CHART}{chart.path}", "\n---\n".join(texts))
