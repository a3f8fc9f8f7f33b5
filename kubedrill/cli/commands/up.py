"""The command `up`: make a spec of the flags, create the cluster, and say how to use it.

Modules that `up` needs late or rarely are imported inside functions, so that `up` starts fast.
"""

import os
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from pydantic import BaseModel

from kubedrill.cli.commands.access import print_export_command
from kubedrill.cluster.config import reach, spec
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.host import kubectl
from kubedrill.cluster.kube.access import kubeconfig as user_config
from kubedrill.cluster.kube.environment import REAL, Environment
from kubedrill.cluster.loading import cluster_flags, spec_loader
from kubedrill.cluster.manifests import objects, omissions
from kubedrill.cluster.nodes.base import Provider
from kubedrill.cluster.operate import cluster, fault_journals
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.cluster.operate.up import up as bring_up
from kubedrill.system import dry_run
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.paths import expand_home
from kubedrill.system.terminal.console import Console, several
from kubedrill.system.terminal.hints import CLUSTER_VARIABLE, name_flag
from kubedrill.system.terminal.terminal_text import printable


def up(
    console: Console,
    config: str | None,
    flags: Mapping[str, Any],
    *,
    source: str,
    keep: bool,
    bare: bool = False,
    delete_data: bool = False,
    apply: Sequence[str] = (),
    like: str | None = None,
) -> None:
    """Create or repair a cluster, and print the commands to use and to remove it.

    Args:
        config: the path of a configuration file; '-' for standard input.
        flags: the settings given as flags, by field of the spec. They override `config` and `like`.
        source: the value of `--source`.
        keep: keep the nodes if the bring-up fails.
        bare: only create the nodes, and do not run kubeadm.
        delete_data: replace a half-joined node even if that deletes its volumes.
        apply: manifests to apply as soon as the API server responds.
        like: the kubeconfig context of the cluster to create a twin of.
    """
    _require_compatible_flags(config, like, apply, bare=bare)
    installation = objects.read(apply)
    manifests = objects.as_manifests(installation.objects)
    for line in omissions.describe(installation.omissions):
        console.say(printable(line))

    if like is None:
        requested_spec = _load_spec(console, config, flags)
    else:
        requested_spec = _load_twin_spec(console, like, flags)
    platform = cluster.local_platform(console)
    if not config and like is None:
        requested_spec = _with_stored_settings(platform.provider, requested_spec)
    fault_journals.require_no_lab(requested_spec.name)
    result = bring_up(
        platform,
        requested_spec,
        console,
        source=source,
        keep=keep,
        bare=bare,
        delete_data=delete_data,
        manifests=manifests,
    )
    if bare:
        _hand_over_bare_nodes(console, result.cluster)
        return
    from kubedrill.drill.results import history

    history.append_timings(result.timings)
    _print_how_to_use(console, result.cluster)


def collect_settings(
    name: str | None,
    cluster: Mapping[str, Any],
    *,
    host_context: str | None,
    host_image: str | None,
) -> dict[str, Any]:
    """Return the settings that the user has given as flags. `cluster` has `cluster_flags.FLAGS`."""
    settings = {field: cluster[field] for field in (*cluster_flags.FIELD_FLAGS, "reach")}
    # With --provider kubernetes, the nodes are pods in this host cluster.
    host_cluster = {"context": host_context, "image": host_image}
    settings |= {"name": name, "host_cluster": _drop_empty(host_cluster)}
    settings = _drop_empty(settings)
    if not cluster["setting"]:
        return settings
    from kubedrill.drill.run.settings import read_pairs

    cluster_flags.list_settings(cluster)  # raises if a key is given twice
    by_key = {spec.key_of(field): value for field, value in convert_flags(settings).items()}
    return spec_loader.merge(read_pairs(cluster["setting"]), by_key)


def _drop_empty(settings: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in settings.items() if value}


def _require_compatible_flags(
    config: str | None, like: str | None, apply: Sequence[str], *, bare: bool
) -> None:
    if like is not None and (config or bare):
        flag = "--config" if config else "--bare"
        raise InvalidSpec("--like gives the cluster its settings", todo=[f"leave out {flag}"])
    if apply and bare:
        raise InvalidSpec(
            "--bare creates no API that could take manifests", todo=["leave out --apply or --bare"]
        )
    if [config, *apply].count("-") > 1:
        raise InvalidSpec(
            "standard input can be read only once", todo=["write '-' for one flag alone"]
        )


def _load_twin_spec(console: Console, context: str, flags: Mapping[str, Any]) -> ClusterSpec:
    """Return the settings for a twin of the cluster of a context. Flags override them."""
    from kubedrill.production.survey import saving

    with saving.save_temporarily(context, console.say) as directory:
        twin_spec = _load_spec(console, str(directory), flags)
    if context == f"{user_config.PREFIX}{twin_spec.name}":
        raise InvalidSpec(
            f"a twin needs another name than '{twin_spec.name}', "
            "which is the cluster that it copies",
            todo=["add: --name twin"],
        )
    return twin_spec


def save_twin(
    console: Console,
    like: str | None,
    target: str,
    *,
    has_other_flags: bool,
    environment: Environment = REAL,
) -> None:
    """Write the configuration of a twin into the directory `target`: `up --like CONTEXT --save`.

    Args:
        like: the kubeconfig context of the cluster to copy.
        has_other_flags: whether the user also gave flags that only apply to creating a cluster.
    """
    from kubedrill.cluster.twin.saved import twin_directory
    from kubedrill.production.survey import saving

    if like is None or not target:
        raise InvalidSpec(
            "--save needs --like and a directory",
            todo=["kubedrill up --like CONTEXT --save DIRECTORY"],
        )
    if has_other_flags:
        todo = [f"give them when you create the twin: kubedrill up --config {shlex.quote(target)}"]
        raise InvalidSpec(
            "--save creates no cluster, so it takes no name and no settings for one", todo=todo
        )
    directory = expand_home(target)
    twin_directory.require_unused(directory)
    with saving.save_temporarily(like, console.say, environment) as temporary_twin:
        if dry_run.is_on():
            spec_loader.load(temporary_twin, {}, console.say)
        dry_run.stop_before_change(f"save the twin of {like} in {target}")
        files = [file for file in temporary_twin.iterdir() if file.name in twin_directory.FILES]
        twin_directory.write(directory, {file.name: file.read_text() for file in files})
    # Load the twin only now, so that the user has files to correct. This prints its differences.
    try:
        spec_loader.load(directory, {}, console.say)
    except InvalidSpec as error:
        check = f"kubedrill up --config {shlex.quote(target)} --dry"
        raise InvalidSpec(
            f"saved the twin in {target}, but by a fault of kubedrill it cannot start as it is",
            evidence=[error.what, *error.evidence],
            todo=[f"correct that, and check it: {check}"],
        ) from None
    console.say(
        f"saved the twin in {target}; "
        "add the files that the API cannot give, such as an audit policy"
    )
    console.line()
    console.next_commands(
        (f"kubedrill scenario ha-failover --config {shlex.quote(target)}", "break it"),
        (f"kubedrill up --config {shlex.quote(target)}", "create it"),
    )


def _load_spec(console: Console, config: str | None, flags: Mapping[str, Any]) -> ClusterSpec:
    """Return the spec that the configuration file and the flags describe.

    If neither names the cluster, its name comes from $KUBEDRILL_NAME, if that is set.
    """
    file = Path(config) if config else None
    settings = spec_loader.load(file, convert_flags(flags), console.say)
    name = os.environ.get(CLUSTER_VARIABLE)
    if name and "name" not in settings.model_fields_set:
        valid_name = spec.load_mapping({"name": name}, source=f"${CLUSTER_VARIABLE}").name
        settings = settings.model_copy(update={"name": valid_name})
    if settings.kind.is_pod:
        from kubedrill.cluster.kube.access.login import Login

        Login.of(settings.host_cluster.context).begin()  # fails early if the context is unknown
    return settings


def _hand_over_bare_nodes(console: Console, bare_cluster: Cluster) -> None:
    """Let the nodes reach each other by ssh, and print the commands with which a learner begins."""
    from kubedrill.cluster.operate.add_ons import node_ssh

    node_ssh.provide(bare_cluster, console)
    nodes = several(len(bare_cluster.nodes), "node")
    console.say(f"{bare_cluster.spec.name} has {nodes}, on which kubeadm has not run yet")
    console.line("kubedrill course by-hand        # each step, from kubeadm init on")
    console.line(f"kubedrill shell control-plane-1{name_flag(bare_cluster.spec.name)}")
    console.line(f"kubedrill course --check{name_flag(bare_cluster.spec.name)}")


def _print_how_to_use(console: Console, ready_cluster: Cluster) -> None:
    """Print that a cluster is up, and the commands to use and to remove it."""
    name = ready_cluster.spec.name
    nodes = several(len(ready_cluster.nodes), "node")
    console.say(
        f"{name} is up: Kubernetes {ready_cluster.spec.version()}, {nodes}, "
        f"API at {ready_cluster.server}"
    )
    if ready_cluster.spec.has_firewall:
        reached = reach.describe(ready_cluster.spec.reach or ())
        console.say(f"a firewall lets nodes and pods reach {reached}; to open a host: --reach")
    if ready_cluster.spec.network == "none":
        from kubedrill.cluster.operate.health.status import cluster_status

        network_note = cluster_status(ready_cluster).waits
        if network_note:
            console.say(network_note)
    kubectl.link_into_virtualenv()
    print_export_command(console)
    console.line()
    console.next_commands(
        ("kubectl get nodes", f"the context {user_config.PREFIX}{name} is current"),
        (f"kubedrill shell control-plane-1{name_flag(name)}", "open a shell in a node"),
        ("kubedrill scenario --list", "break it, and measure the downtime"),
        (f"kubedrill down --name {name}", "delete it"),
    )


def _with_stored_settings(provider: Provider, requested_spec: ClusterSpec) -> ClusterSpec:
    """Return the stored spec of the existing cluster, overridden by the settings the user gave.

    This lets a plain `kubedrill up --name NAME` repair any cluster. If the cluster does not exist,
    return `requested_spec`.
    """
    provider.check()
    # A cluster's spec is stored in the metadata of its network.
    network = provider.network(requested_spec.name)
    if network is None or "spec" not in network.metadata:
        return requested_spec
    stored_spec = ClusterSpec.from_metadata(network.metadata)
    given_settings = _select_given_fields(requested_spec)
    if "host_cluster" in given_settings:
        host_settings = _select_given_fields(requested_spec.host_cluster)
        given_settings["host_cluster"] = stored_spec.host_cluster.model_copy(update=host_settings)
    return stored_spec.model_copy(update=given_settings)


def _select_given_fields(model: BaseModel) -> dict[str, Any]:
    return {field: getattr(model, field) for field in model.model_fields_set}


def convert_flags(flags: Mapping[str, Any]) -> dict[str, Any]:
    """Convert flags to the types of the spec: counts become numbers."""
    values: dict[str, Any] = {}
    problems = []
    for key, value in flags.items():
        values[key] = value
        field = ClusterSpec.model_fields.get(key)
        is_count = field is not None and field.annotation is int
        if value is not None and is_count:
            try:
                values[key] = int(value)
            except ValueError:
                problems.append(f"--{key.replace('_', '-')}: '{value}' is not a number")
    if problems:
        raise InvalidSpec(
            "invalid cluster configuration (the flags)",
            evidence=problems,
            todo=["see the flags: kubedrill up --help"],
        )
    return values
