"""Convert command-line flags of Kubernetes components to kubeadm's `extraArgs`."""

from collections.abc import Mapping, Sequence

from kubedrill.cluster.kube.network import to_yaml
from kubedrill.system import generated_yaml

_GATES_FLAG = "feature-gates"


def flags(values: Mapping[str, str | Sequence[str]]) -> list[dict[str, str]]:
    """Render flags as kubeadm's `extraArgs`, with an entry for each value of a flag.

    Leading dashes are ignored. If a flag is given both with and without them, the last one counts.
    """
    values_by_name = {name.lstrip("-"): value for name, value in values.items()}
    entries = []
    for name, value in values_by_name.items():
        entries += [{"name": name, "value": item} for item in as_list(value)]
    return entries


def as_list(value: str | Sequence[str]) -> list[str]:
    return [value] if isinstance(value, str) else list(value)


def with_arguments(
    configuration: str, part: str, arguments: Mapping[str, str | Sequence[str]]
) -> str:
    """Return the YAML text of a ClusterConfiguration with more flags for one component.

    Args:
        part: the component's section, such as 'apiServer' or 'scheduler'.
        arguments: {flag without dashes: value or values}. Feature gates are added to the existing
            ones. Any other flag replaces all existing ones of its name.
    """
    cluster = generated_yaml.load(configuration)
    component = cluster.get(part) or {}
    merged_flags: dict[str, str | Sequence[str]] = {}
    for argument in component.get("extraArgs") or []:
        earlier_values = merged_flags.get(argument["name"], [])
        merged_flags[argument["name"]] = [*earlier_values, argument["value"]]
    old_gates = merged_flags.get(_GATES_FLAG, [])
    merged_flags.update(arguments)
    if old_gates and _GATES_FLAG in arguments:
        merged_flags[_GATES_FLAG] = ",".join([*old_gates, *as_list(arguments[_GATES_FLAG])])
    cluster[part] = {**component, "extraArgs": flags(merged_flags)}
    return to_yaml([cluster])
