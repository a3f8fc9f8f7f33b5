"""Load the files that a user's cluster configuration refers to, such as an audit policy."""

from pathlib import Path

from kubedrill.cluster.config.adapting.file_collector import FileCollector
from kubedrill.cluster.config.config_file import ConfigFile
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.twin.saved import twin_edits
from kubedrill.system.documents.limits import shorten_problems
from kubedrill.system.errors import InvalidSpec


def load_referenced_files(spec: ClusterSpec, file: ConfigFile, directory: Path) -> ClusterSpec:
    """Return the settings with the content of their files, and with flags and volumes adapted.

    Args:
        file: the parsed configuration file from which `spec` was made.
        directory: where to look for the files.

    Raises:
        InvalidSpec: a file is missing or unusable.
    """
    spec = _record_field_locations(spec, file)
    # Only a kubeadm configuration, extraVolumes or patches can refer to files.
    if not (spec.imported.is_kubeadms or spec.extra_volumes or spec.patches):
        return spec
    collector = FileCollector(spec, file, directory)
    collector.add_patches()
    _check_flags(collector)
    if spec.imported.is_kubeadms:
        collector.drop_orphans()
    imported = twin_edits.select_usable_edits(spec, collector)
    volumes = {}
    for component in spec.extra_volumes:
        volumes[component] = tuple(collector.adapt_volumes(component))
    if collector.problems:
        raise InvalidSpec(
            f"files that {file.name} needs cannot be used",
            evidence=shorten_problems(dict.fromkeys(collector.problems)),
            todo=[
                f"nothing was created; put them beside the configuration, in {directory.absolute()}"
            ],
        )
    distinct_changes = list(dict.fromkeys(collector.changes))
    imported = imported.with_files(collector.contents, distinct_changes)
    imported = imported.with_routine(collector.routine_changes)
    update = {"extra_args": collector.flags, "extra_volumes": volumes, "imported": imported}
    return spec.model_copy(update=update)


def _check_flags(collector: FileCollector) -> None:
    """Collect the files that flags name, and remove the flags that are unsafe."""
    for component, flags in collector.flags.items():
        # Iterate over a copy, because `check_flag` may delete the flag.
        for name in list(flags):
            collector.check_flag(component, name)


def _record_field_locations(spec: ClusterSpec, file: ConfigFile) -> ClusterSpec:
    """Record the file and line of each kubelet and kube-proxy field, for later error messages.

    Only kubeadm can validate these fields, and it does so when the first node is running.
    """
    lines = {}
    for component in ("kubeletConfig", "kubeProxy"):
        for field in spec.extra_args.get(component, {}):
            lines[field] = file.locate(("extraArgs", component, field))
    imported = spec.imported.model_copy(update={"lines": lines})
    return spec.model_copy(update={"imported": imported})
