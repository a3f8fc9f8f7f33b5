"""Render the user's Helm chart or kustomization into manifests, without a cluster."""

import json
import re
import shutil
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from kubedrill.cluster.config import versions
from kubedrill.cluster.kube.objects import Object
from kubedrill.system import shell
from kubedrill.system.documents import parsing, reading, yaml_errors
from kubedrill.system.documents.limits import MANIFESTS, Allowance, Malformed
from kubedrill.system.errors import CommandFailed, InvalidSpec, MissingPrerequisite
from kubedrill.system.masking import masks, user_data
from kubedrill.system.paths import expand_home

KUSTOMIZATIONS = ("kustomization.yaml", "kustomization.yml", "Kustomization")
# Environment variables that must be cleared, because they would point Helm to another cluster, user
# or release storage.
HELM_OVERRIDE_VARIABLES = (
    "HELM_KUBEAPISERVER",
    "HELM_KUBEASGROUPS",
    "HELM_KUBEASUSER",
    "HELM_KUBECAFILE",
    "HELM_KUBECONTEXT",
    "HELM_KUBEINSECURE_SKIP_TLS_VERIFY",
    "HELM_KUBETLS_SERVER_NAME",
    "HELM_KUBETOKEN",
    "HELM_DRIVER",
)
_CHART_FIELD = re.compile(r"""^(name|version|appVersion): ["']?([\w.+-]+)""", re.MULTILINE)
_UNKNOWN_KIND = re.compile(r"unable to get apiresource from unstructured: (\S+), Kind=(\w+)")
_KUBECONFIG = """\
current-context: dry
contexts: [{{name: dry, context: {{cluster: dry}}}}]
clusters: [{{name: dry, cluster: {{server: "{url}"}}}}]
"""
# Lines of Helm's output about flags that the user cannot control. They are left out of errors.
_REMARKS_ON_FLAGS = ("Flag --validate has been deprecated", "Use --debug flag")
# Seconds. A kustomization may clone its bases.
_TIMEOUT_SECONDS = 120
_QUOTED_LINES = 10


@dataclass(frozen=True)
class HelmChart:
    """A local Helm chart, with the options to render it.

    Args:
        values: values files; later ones override earlier ones.
        api_versions: what the chart may find in `.Capabilities`, such as 'policy/v1/Eviction'.
        release: the release name; '' to use the chart's name.
        settings: the values of `--set`.
        kubernetes: the version to render for without a cluster; '' for the newest.
        versions: the chart's `version` and `appVersion`, once `add_chart_metadata` has read them.
        owner: if the chart's files are temporary, the object whose lifetime keeps them on disk.
    """

    path: str
    values: Sequence[str] = ()
    api_versions: Sequence[str] = ()
    release: str = ""
    settings: Sequence[str] = ()
    kubernetes: str = ""
    versions: Sequence[str] = ()
    owner: object = field(default=None, compare=False, repr=False)

    def __post_init__(self) -> None:
        # As Helm reads --set: a=1,b={x,y}, where a backslash escapes the next character.
        for setting in self.settings:
            name = ""
            for item in re.findall(r"(?:\\.|[^,])+", setting, re.DOTALL):
                name, text = item.split("=", 1) if "=" in item else (name, item)
                text = text.strip("{}")
                masks.register(text, name)
                masks.register(re.sub(r"\\(.)", r"\1", text), name)
                user_data.register({name: text})


def is_chart(path: str) -> bool:
    """Return whether a path is a chart's directory or archive."""
    chart = expand_home(path)
    return (chart / "Chart.yaml").is_file() or (chart.suffix == ".tgz" and chart.is_file())


def render_chart(chart: HelmChart, namespace: str, stored: Sequence[Object] = ()) -> str:
    """Return what `helm install` would create.

    Args:
        stored: the objects that the chart can look up.

    Raises:
        InvalidSpec: the chart or a file of values is missing, or Helm refuses them.
    """
    return _dry_run(["template", "--validate", "--include-crds"], chart, namespace, stored)


def render_upgrade(
    chart: HelmChart, namespace: str, stored: Sequence[Object], revision: int
) -> str:
    """Return the objects and hooks of the `helm upgrade` that follows a revision.

    Args:
        stored: the objects that the chart can look up.
    """
    # Helm has --dry-run=server since 3.13.
    command = ["upgrade", "--dry-run=server", "--output=json"]
    release = json.loads(_dry_run(command, chart, namespace, stored, revision))
    texts = [release.get("manifest") or ""]
    for hook in release.get("hooks") or ():
        texts.append(f"---\n# Source: {hook['path']}\n{hook['manifest']}\n")
    return "".join(texts)


def _dry_run(
    command: Sequence[str],
    chart: HelmChart,
    namespace: str,
    stored: Sequence[Object] = (),
    revision: int = 0,
    unlisted: Sequence[str] = (),
) -> str:
    """Run a Helm command against the fake API server, and return its output.

    Helm keeps its releases in memory here, so it never writes to the server.

    Args:
        revision: the revision of the release that Helm should find installed; 0 for none.
        unlisted: kinds that `lookup` may request, in addition to `chart.api_versions`.
    """
    from kubedrill.cluster.manifests.sources.dry_api import (
        DryApi,  # plain files need no HTTP server
    )

    chart = chart if chart.release else add_chart_metadata(chart)
    # Without --namespace, Helm would use the namespace from the user's environment.
    namespace = namespace or "default"
    arguments = [*command, f"--namespace={namespace}", *list_arguments(chart)]
    releases = [_build_installed_release(chart, namespace, revision)] if revision else []
    version = chart.kubernetes or versions.exact(versions.newest_minor())
    api = DryApi(version, chart.api_versions, stored, unlisted)
    upgrade_words = "the upgrade to " if revision else ""
    failure_message = f"Helm cannot render {upgrade_words}the chart {chart.path}"
    with tempfile.TemporaryDirectory(prefix="kubedrill-") as directory, api.serving() as url:
        environment = _prepare_helm_environment(directory, url, releases)
        try:
            return run_helm(arguments, failure_message, environment)
        except InvalidSpec as error:
            # The chart may `lookup` a kind that production has and the fake server lacks. In that
            # case, try again below with the kind added, but without any objects of it.
            kind = _find_unknown_kind(error)
            if not kind or kind in unlisted:
                raise
    return _dry_run(command, chart, namespace, stored, revision, [*unlisted, kind])


def _build_installed_release(chart: HelmChart, namespace: str, revision: int) -> Object:
    """Return Helm's record of a deployed release, which `helm upgrade` needs to find."""
    return {
        "name": chart.release,
        "namespace": namespace,
        "version": revision,
        "info": {"status": "deployed"},
        "chart": {"metadata": {"name": chart.release, "version": "0.0.0"}},
    }


def _prepare_helm_environment(directory: str, url: str, releases: list[Object]) -> dict[str, str]:
    """Write a kubeconfig for `url` and Helm's releases. Return the variables that select them."""
    kubeconfig = Path(directory, "kubeconfig")
    releases_file = Path(directory, "releases")
    kubeconfig.touch(0o600)
    kubeconfig.write_text(_KUBECONFIG.format(url=url))
    releases_file.write_text(json.dumps(releases))
    return {
        **dict.fromkeys(HELM_OVERRIDE_VARIABLES, ""),
        "HELM_DRIVER": "memory",
        "HELM_MEMORY_DRIVER_DATA": str(releases_file),
        "KUBECONFIG": str(kubeconfig),
        "KUBECACHEDIR": directory,
    }


def _find_unknown_kind(error: InvalidSpec) -> str:
    """Return APIVERSION/KIND if Helm failed to look up an unknown kind; otherwise ''."""
    match = _UNKNOWN_KIND.search(" ".join(error.evidence))
    if not match:
        return ""
    api_version, kind = match.groups()
    return f"{api_version.lstrip('/')}/{kind}"


def list_arguments(chart: HelmChart) -> list[str]:
    """Return the last arguments of Helm's commands: the values, the release and the chart."""
    _require_chart(chart)
    flags = []
    for name in chart.values:
        _register_values(name)
        # Helm parses this flag as CSV, so the path is quoted in case it contains a comma.
        flags += ["--values", '"{}"'.format(_make_absolute(name).replace('"', '""'))]
    flags += [f"--set={setting}" for setting in chart.settings]
    return [*flags, "--", chart.release, _make_absolute(chart.path)]


def _register_values(file: str) -> None:
    """Register the secrets in a file of values, before Helm can quote one."""
    text = reading.read_text(expand_home(file), MANIFESTS)
    try:
        documents = parsing.parse(text, Allowance(file, MANIFESTS))
    except Malformed:  # Helm will name the mistake
        user_data.register(text)
    else:
        user_data.register([document.value for document in documents])


def add_chart_metadata(chart: HelmChart) -> HelmChart:
    """Return the chart with `versions` filled in, and `release` defaulted to the chart's name."""
    _require_chart(chart)
    metadata = dict(_CHART_FIELD.findall(_run_helm_show(chart, "chart")))
    release = chart.release or metadata.get("name", "release").lower()
    numbers = [metadata[key] for key in ("version", "appVersion") if key in metadata]
    return replace(chart, release=release, versions=numbers)


def read_defaults(chart: HelmChart) -> object:
    """Return the content of a chart's values.yaml; None if it has none that can be read."""
    allowance = Allowance(f"the values of {chart.path}", MANIFESTS)
    try:
        documents = parsing.parse(_run_helm_show(chart, "values"), allowance)
    except Malformed:
        return None
    return documents[0].value if documents else None


def _run_helm_show(chart: HelmChart, part: str) -> str:
    what = f"Helm cannot render the chart {chart.path}"
    return run_helm(["show", part, _make_absolute(chart.path)], what)


def run_helm(
    arguments: Sequence[str],
    what: str,
    environment: Mapping[str, str] | None = None,
    *,
    timeout: float = _TIMEOUT_SECONDS,
) -> str:
    """Run Helm, and return its output. If it fails, raise InvalidSpec with the message `what`."""
    return _run_tool([find_helm(), *arguments], what, environment, timeout)


def _require_chart(chart: HelmChart) -> None:
    if not is_chart(chart.path):
        raise InvalidSpec(
            f"there is no chart at '{chart.path}'",
            evidence=["a chart is a directory with Chart.yaml, or a .tgz file"],
            todo=["to get one from a repository: helm pull REPOSITORY/CHART"],
        )
    for name in chart.values:
        if not expand_home(name).is_file():
            raise InvalidSpec(f"--values: there is no file '{name}'")


def find_kustomization(path: str) -> Path | None:
    """Return the kustomization that a path is, or that a directory has at its top."""
    named = expand_home(path)
    if named.name in KUSTOMIZATIONS and named.is_file():
        return named
    files = [named / name for name in KUSTOMIZATIONS]
    return next((file for file in files if file.is_file()), None)


def render_kustomization(file: Path) -> str:
    """Return what `kubectl apply --kustomize` would create."""
    from kubedrill.cluster.host import kubectl

    command = [kubectl.program(), "kustomize", _make_absolute(str(file.parent))]
    return _run_tool(command, f"kubectl cannot render {file}")


def _make_absolute(path: str) -> str:
    """Return an absolute path, which no tool can mistake for a flag, URL or repository."""
    return str(expand_home(path).absolute())


def _run_tool(
    command: Sequence[str],
    what: str,
    environment: Mapping[str, str] | None = None,
    timeout: float = _TIMEOUT_SECONDS,
) -> str:
    try:
        result = shell.run(command, env=environment or {}, check=False, timeout=timeout)
    except CommandFailed as error:
        raise InvalidSpec(what, evidence=[f"it did not end within {timeout:g} s"]) from error
    if result.status:
        errors = yaml_errors.hide_values(result.stderr)
        lines = [line for line in errors.splitlines() if line.strip()]
        lines = [line for line in lines if not line.startswith(_REMARKS_ON_FLAGS)]
        raise InvalidSpec(what, evidence=lines[-_QUOTED_LINES:])
    return result.stdout


def find_helm() -> str:
    """Return the path of the user's Helm. If there is none, download the one from conda-forge."""
    installed_helm = shutil.which("helm")
    if installed_helm:
        return installed_helm
    # These imports are slow, and a check-up of plain files needs none of them.
    from kubedrill.cluster.host import processor
    from kubedrill.cluster.images.prebuilt import conda_forge, pinned
    from kubedrill.system.terminal.console import note

    # The download is a Linux binary for the nodes' architecture, so the host must match them.
    if not processor.can_run_node_binaries():
        todo = ["install it: https://helm.sh/docs/intro/install/"]
        raise MissingPrerequisite("there is no command 'helm' on this machine", todo=todo)
    version = pinned.read_pins(conda_forge.CHANNEL)["helm"].version
    return str(conda_forge.binaries("helm", version, note) / "helm")
