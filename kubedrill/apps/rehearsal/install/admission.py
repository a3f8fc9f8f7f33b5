"""Adapt a Helm chart's pods to the test cluster with a MutatingAdmissionPolicy.

Plain manifests are simply edited. Helm renders a chart by itself, so the API server makes the
changes instead, when it admits a pod or a StorageClass.

In CEL, the policy's language, `a.?b` reads an optional field, and `list.map(x, condition, value)`
filters and maps. See
https://kubernetes.io/docs/reference/access-authn-authz/mutating-admission-policy/
"""

import contextlib
import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from kubedrill.apps.rehearsal.install import adjustments, admission_api
from kubedrill.apps.rehearsal.install.admission_api import GROUP, KIND
from kubedrill.apps.rehearsal.install.fitting import UNITS, Fit
from kubedrill.apps.rehearsal.install.site import Site
from kubedrill.cluster.images.formats import archives
from kubedrill.cluster.kube.components import storage
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.objects import Located
from kubedrill.cluster.manifests.pods import find_containers
from kubedrill.cluster.nodes.base import names
from kubedrill.drill.faults import perform
from kubedrill.drill.faults.control_plane import api_server
from kubedrill.drill.probes import manifest
from kubedrill.drill.probes.resources import build_resources
from kubedrill.drill.run.lab import Lab

# The prefix of the policies' names, and the name of the dry-run pod that tests them.
_NAME = "kubedrill-rehearsal"
_ADAPTED_ANNOTATION = "kubedrill.io/adapted"
_ANNOTATIONS = "/metadata/annotations"
_CONTAINER_FIELDS = ("containers", "initContainers")
_AFFINITY = "affinity.?nodeAffinity.?requiredDuringSchedulingIgnoredDuringExecution"
_OWNERS = "object.metadata.?ownerReferences.orValue([])"
# The name of the owner `o` without its last suffix: that of its Deployment or CronJob.
_PARENT = 'o.name.substring(0, o.name.lastIndexOf("-"))'
_HAS_HASH = 'object.metadata.?labels[?"pod-template-hash"].hasValue()'
# Each of these is a CEL list of KIND/NAME strings: the objects that the admitted pod may come from.
# `*` stands for the five random characters that the API server appends to a generateName.
_POD_BY_NAME = '["Pod/" + object.metadata.?name.orValue("")]'
_POD_BY_GENERATE_NAME = (
    f'(size({_OWNERS}) == 0 ? ["Pod/" + object.metadata.?generateName.orValue("") + "*"] : [])'
)
_OWNER_BY_NAME = f'{_OWNERS}.map(o, o.kind + "/" + o.name)'
_OWNER_BY_GENERATE_NAME = (
    f"{_OWNERS}.map(o, size(o.name) > 5, "
    'o.kind + "/" + o.name.substring(0, size(o.name) - 5) + "*")'
)
# A Deployment's ReplicaSets are called NAME-HASH.
_OWNING_DEPLOYMENT = (
    f'{_OWNERS}.map(o, o.kind == "ReplicaSet" && o.name.contains("-") && {_HAS_HASH}, '
    f'"Deployment/" + {_PARENT})'
)
# A CronJob's Jobs are called NAME-MINUTE.
_OWNING_CRON_JOB = (
    f'{_OWNERS}.map(o, o.kind == "Job" && o.name.matches("-[0-9]{{8}}$"), "CronJob/" + {_PARENT})'
)
_ORIGINS = (
    _POD_BY_NAME,
    _POD_BY_GENERATE_NAME,
    _OWNER_BY_NAME,
    _OWNER_BY_GENERATE_NAME,
    _OWNING_DEPLOYMENT,
    _OWNING_CRON_JOB,
)


class Scope(NamedTuple):
    """The objects that the policies may change.

    Args:
        written: the chart's objects. Their pods are the application's.
        own_namespaces: the namespaces in which every pod belongs to the application, including pods
            that an operator creates.
    """

    written: Sequence[Located]
    own_namespaces: Collection[str]

    def list_namespaces(self) -> list[str]:
        """Return the namespaces of the chart, and the namespace of the dry-run test pod."""
        namespaces = {item["metadata"]["namespace"] for item in self.written}
        return sorted({*namespaces, manifest.NAMESPACE})

    def select_classes(self) -> str:
        """Return the condition that a StorageClass is the chart's, in CEL."""
        classes = {item.name for item in self.written if item["kind"] == "StorageClass"}
        return f"object.metadata.name in {json.dumps(sorted(classes))}"

    def select_pods(self) -> str:
        """Return the CEL condition that a pod belongs to the application or is the test pod."""
        whole_namespaces = set(self.own_namespaces).intersection(self.list_namespaces())
        keys = {f"{manifest.NAMESPACE}/Pod/{_NAME}"}
        for item in self.written:
            name = item.name
            if item.has_generated_name:
                name = f"{item.written['metadata']['generateName']}*"
            keys.add(f"{item['metadata']['namespace']}/{item['kind']}/{name}")
        is_ours = f'request.namespace + "/" + origin in {json.dumps(sorted(keys))}'
        has_origin = f"({' + '.join(_ORIGINS)}).exists(origin, {is_ours})"
        return f"request.namespace in {json.dumps(sorted(whole_namespaces))} || {has_origin}"


def list_mutations(
    written: Sequence[Located], fitted: Fit, loaded: Collection[str]
) -> dict[str, list[Object]]:
    """Return the mutations that a chart needs, under the keys 'pods' and 'storageclasses'.

    Args:
        written: the chart's objects.
        fitted: the adaptations that `fitting.fit` has chosen for these objects.
        loaded: the full names of the images that were loaded onto the nodes.
    """
    pod_mutations: list[Object] = []
    containers = find_containers(written)
    pulled = sorted(
        {item["image"] for item in containers if _would_pull_loaded_image(item, loaded)}
    )
    if pulled:
        condition = f"c.image in {json.dumps(pulled)}"
        pod_mutations += _change_containers(condition, "imagePullPolicy", '"IfNotPresent"')
    for resource, factor in fitted.factors.items():
        if factor < 1:
            pod_mutations += _lower_requests(resource, factor)
    pod_mutations += _move_to_workers(fitted.aliases, fitted.avoided)
    class_mutations = _localize_storage_classes(written, fitted)
    by_resource = {"pods": pod_mutations, "storageclasses": class_mutations}
    return {resource: mutations for resource, mutations in by_resource.items() if mutations}


def _localize_storage_classes(written: Sequence[Located], fitted: Fit) -> list[Object]:
    """Return mutations that give StorageClasses with a cloud's driver the local provisioner."""
    class_mutations = []
    own_classes = {item.name for item in written if item["kind"] == "StorageClass"}
    classes = sorted(own_classes.intersection(fitted.cloud_storage_classes))
    if classes:
        local_class = storage.storage_class("", default=False)
        fields = {key: local_class[key] for key in ("provisioner", "volumeBindingMode")}
        patches = [
            _build_patch("add", f"/{key}", json.dumps(value)) for key, value in fields.items()
        ]
        class_mutations.append(
            _patch_if(f"object.metadata.name in {json.dumps(classes)}", *patches)
        )
    return class_mutations


def _would_pull_loaded_image(container: Object, loaded: Collection[str]) -> bool:
    """Return whether the kubelet would pull a container's image although the node has it."""
    name = archives.full_name(container["image"])
    default = "Always" if name.endswith(":latest") else ""
    return name in loaded and (container.get("imagePullPolicy") or default) == "Always"


def _change_containers(condition: str, field: str, value: str) -> Iterator[Object]:
    """Yield mutations that set a field in each container that meets a CEL condition.

    `condition` and `value` are CEL expressions, in which the container is called `c`.
    """
    for key in _CONTAINER_FIELDS:
        containers = f"object.spec.?{key}.orValue([])"
        index = f"{containers}.map(other, string(other.name)).indexOf(string(c.name))"
        path = f'"/spec/{key}/" + string({index}) + "/{field}"'
        patch = f'JSONPatch{{op: "add", path: {path}, value: {value}}}'
        yield _build_mutation(f"{containers}.map(c, {condition}, {patch})")


def _lower_requests(resource: str, factor: float) -> Iterator[Object]:
    """Return mutations that multiply the requests of 'cpu' or 'memory' by a factor.

    A container with only a limit is covered, too: the API server has already copied that limit to
    the request.
    """
    unit, size = UNITS[resource]
    requested = f"quantity(c.resources.requests.{resource}).asApproximateFloat()"
    amount = f"{requested} * {factor / size:e}"
    condition = f"c.?resources.?requests.?{resource}.hasValue() && {amount} >= 1.0"
    value = f'string(int({amount})) + "{unit}"'
    return _change_containers(condition, f"resources/requests/{resource}", value)


def _move_to_workers(
    aliases: Mapping[str, Mapping[str, str]], avoided: Collection[str]
) -> Iterator[Object]:
    """Yield mutations that let pods for other node pools run on this cluster's workers.

    They replace values in the nodeSelector, and remove a required node affinity that uses one of
    the labels.

    Args:
        aliases: by label key, a map from the value that a pod asks for to one that workers have.
        avoided: the label keys that all workers have, although some pods avoid them.
    """
    for key, by_value in aliases.items():
        # A JSON pointer writes '~' as '~0', and '/' as '~1'.
        path = f"/spec/nodeSelector/{key.replace('~', '~0').replace('/', '~1')}"
        for value, alias in by_value.items():
            selects = f'object.spec.?nodeSelector[?{json.dumps(key)}].orValue("")'
            yield _patch_if(
                f"{selects} == {json.dumps(value)}", _build_patch("add", path, json.dumps(alias))
            )
    keys = sorted({*aliases, *avoided})
    if keys:
        terms = f"object.spec.?{_AFFINITY}.?nodeSelectorTerms.orValue([])"
        names_key = f"t.?matchExpressions.orValue([]).exists(e, e.key in {json.dumps(keys)})"
        # Leave a DaemonSet's pod alone: its affinity also names its node, in matchFields.
        condition = f"{terms}.exists(t, !has(t.matchFields) && {names_key})"
        yield _patch_if(condition, _build_patch("remove", f"/spec/{_AFFINITY.replace('.?', '/')}"))


def _build_patch(operation: str, path: str, value: str = "") -> str:
    """Return one JSON patch operation in CEL. `value` is a CEL expression; '' for none."""
    fields = f'op: "{operation}", path: {json.dumps(path)}'
    return f"JSONPatch{{{fields}, value: {value}}}" if value else f"JSONPatch{{{fields}}}"


def _patch_if(condition: str, *patches: str) -> Object:
    return _build_mutation(f"{condition} ? [{', '.join(patches)}] : []")


def _build_mutation(expression: str) -> Object:
    """Return a mutation that applies the JSON patches of an expression in CEL.

    An ApplyConfiguration would refuse pods that repeat a variable or a port (Kubernetes' pull
    request 135560).
    """
    return {"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}


def build_policies(
    version: str, mutations: Mapping[str, Sequence[Object]], scope: Scope
) -> list[dict[str, Any]]:
    """Return a MutatingAdmissionPolicy and its binding for each resource in `mutations`.

    Each policy also annotates the objects that it handles, which shows that it is in effect.

    Args:
        version: the version of the policy API, such as 'v1beta1'.
    """
    marks = _mark_as_adapted()
    namespaces = scope.list_namespaces()
    in_namespaces = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": namespaces}
    policies = []
    for resource, changes in mutations.items():
        is_pod = resource == "pods"
        rule = {
            "apiGroups": ["" if is_pod else "storage.k8s.io"],
            "apiVersions": ["v1"],
            "operations": ["CREATE"] if is_pod else ["CREATE", "UPDATE"],
            "resources": [resource],
        }
        match = {
            "resourceRules": [rule],
            "namespaceSelector": {"matchExpressions": [in_namespaces]},
        }
        name = f"{_NAME}-{resource}"
        header = {"apiVersion": f"{GROUP}/{version}", "metadata": {"name": name}}
        condition = scope.select_pods() if is_pod else scope.select_classes()
        spec = {
            "matchConstraints": match,
            "matchConditions": [{"name": "of-the-application", "expression": condition}],
            "reinvocationPolicy": "Never",
        }
        policies.append({**header, "kind": KIND, "spec": {**spec, "mutations": [*changes, *marks]}})
        policies.append({**header, "kind": f"{KIND}Binding", "spec": {"policyName": name}})
    return policies


def _mark_as_adapted() -> list[Object]:
    """Return the mutations that add the annotation, whether or not the object has others."""
    return [
        _patch_if(
            "!has(object.metadata.annotations)",
            _build_patch("add", _ANNOTATIONS, f'{{"{_ADAPTED_ANNOTATION}": "true"}}'),
        ),
        _patch_if(
            "true",
            _build_patch(
                "add", f"{_ANNOTATIONS}/{_ADAPTED_ANNOTATION.replace('/', '~1')}", '"true"'
            ),
        ),
    ]


@contextlib.contextmanager
def install_policies(
    lab: Lab,
    site: Site,
    mutations: Mapping[str, Sequence[Object]],
    scope: Scope,
    *,
    leave_in_place: bool,
) -> Iterator[None]:
    """Install the admission policies for a `with` block, or for good if `leave_in_place`."""
    version = admission_api.choose_version(lab.cluster.spec)
    with contextlib.ExitStack() as undo:
        resources = lab.kubectl_retrying("api-resources", f"--api-group={GROUP}").stdout
        if KIND not in resources.split():
            _enable_policy_api(lab, undo if site.is_borrowed else None)
        # Create the policy for pods last, even if it is empty. `_await_effect` tests only that
        # policy, which then shows that the earlier ones work, too.
        ordered = {key: mutations[key] for key in mutations if key != "pods"}
        ordered["pods"] = mutations.get("pods", ())
        policies = build_policies(version, ordered, scope)
        if leave_in_place:
            lab.kubectl_retrying("apply", "--filename=-", stdin=adjustments.as_yaml(policies))
        else:
            undo.enter_context(adjustments.add_objects(lab, site.console, policies))
        _await_effect(lab)
        yield


def _enable_policy_api(lab: Lab, undo: contextlib.ExitStack | None) -> None:
    """Restart the API servers with the flags that enable the policy API.

    Args:
        undo: gets the removal of the flags; None to keep them.
    """
    nodes = tuple(names(lab.control_planes()))
    flags = admission_api.list_flags(lab.cluster.spec)
    change = api_server.ApiServerFlags(nodes, "admission", flags)
    lab.say("restarting the API server with admission policies, which adapt the chart's pods")
    if undo is not None:
        undo.enter_context(adjustments.apply_with_undo(lab, change))
    else:
        # Carry out the change directly, without recording an undo.
        injection_id = ""
        plan = change.plans(lab.cluster, injection_id)[0]
        for action in plan.inject:
            perform.perform(lab.cluster, action)
    for node in nodes:
        for step in api_server.list_restart_steps(node):
            perform.mend(lab.cluster, step)


def _await_effect(lab: Lab) -> None:
    """Wait until a dry-run pod gets the annotation. A new policy takes a moment to apply."""
    namespace = f"--namespace={manifest.NAMESPACE}"
    container = {"name": _NAME, "image": "none", "resources": build_resources()}
    overrides = f"--overrides={json.dumps({'spec': {'containers': [container]}})}"
    arguments = ("run", _NAME, "--image=none", overrides, namespace, "--dry-run=server")
    lab.poll(
        lambda: lab.kubectl(*arguments, "--output=json").stdout,
        lambda pod: (_ADAPTED_ANNOTATION in pod, "it has no effect yet"),
        within=60,
        what="the admission policy",
    )
