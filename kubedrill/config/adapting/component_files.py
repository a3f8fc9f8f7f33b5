"""Add the files that components need to a configuration. None may reach the user's real cluster."""

from __future__ import annotations

from pathlib import Path

from kubedrill.config.adapting import twin_edits
from kubedrill.config.adapting.file_collector import FileCollector
from kubedrill.config.config_file import ConfigFile
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import InvalidSpec


def bring_along(spec: ClusterSpec, file: ConfigFile, directory: Path) -> ClusterSpec:
    """Return a configuration with the content of its files, which lie beside it in a directory."""
    spec = _with_lines(spec, file)
    if not (spec.imported.is_kubeadms or spec.extra_volumes or spec.patches):
        return spec
    collector = FileCollector(spec, file, directory)
    collector.add_patches()
    for component, flags in collector.flags.items():
        for name in list(flags):
            collector.check_flag(component, name)
    imported = twin_edits.check(spec, collector)
    volumes = {}
    for component in spec.extra_volumes:
        volumes[component] = tuple(collector.adapt_volumes(component))
    if collector.problems:
        raise InvalidSpec(
            f"files that {file.name} needs cannot be used",
            evidence=list(dict.fromkeys(collector.problems)),
            todo=[
                f"nothing was created; put them beside the configuration, in {directory.absolute()}"
            ],
        )
    distinct_changes = list(dict.fromkeys(collector.changes))
    imported = imported.with_files(collector.contents, distinct_changes)
    update = {"extra_args": collector.flags, "extra_volumes": volumes, "imported": imported}
    return spec.model_copy(update=update)


def _with_lines(spec: ClusterSpec, file: ConfigFile) -> ClusterSpec:
    """Add the places of the fields that only kubeadm can check."""
    lines = {}
    for component in ("kubeletConfig", "kubeProxy"):
        for field in spec.extra_args.get(component, {}):
            lines[field] = file.locate(("extraArgs", component, field))
    imported = spec.imported.model_copy(update={"lines": lines})
    return spec.model_copy(update={"imported": imported})
