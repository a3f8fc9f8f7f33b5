"""Carry out the `webhook-failure` event of a rehearsal."""

import shlex
from collections.abc import Sequence
from functools import partial

from kubedrill.apps.rehearsal.install import adjustments
from kubedrill.apps.rehearsal.play.application import Application
from kubedrill.apps.rehearsal.play.setbacks import NotRecovered
from kubedrill.cluster.images.nodes.store import HELLO
from kubedrill.cluster.kube import namespaces, objects
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.webhooks import Webhook
from kubedrill.drill.faults.changes import Script
from kubedrill.drill.faults.pods import FreezePod
from kubedrill.drill.judge.services.events import EventFailure
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.run.lab import Lab
from kubedrill.system.errors import CommandFailed
from kubedrill.system.wait import CheckResult

# This file exists on a control plane node while the webhooks are down. If it still exists when the
# event is undone, the undo deletes the webhook configurations.
_DOWN_MARKER = "/var/lib/kubedrill-webhooks-down"
# The API's words for a webhook that does not respond, and for one that refuses a request.
_UNREACHABLE_MESSAGE = "failed calling webhook"
_DENIED_MESSAGE = "denied the request"
_NEW_POD_NAME = "after-the-webhooks"


def remove_webhook_pods(
    lab: Lab, app: Application, webhooks: Sequence[Webhook], pods: Sequence[Object]
) -> None:
    """Remove the webhooks' pods, and wait for the application to recover, or raise NotRecovered."""
    node = lab.control_planes()[0]
    undo = _build_undo_script(webhooks)
    # Freeze the pods before deleting them. A pod that is shutting down gracefully would still admit
    # its own replacement.
    freezes = [FreezePod(pod["spec"]["nodeName"], *_namespace_and_name(pod)) for pod in pods]
    with adjustments.apply_with_undo(lab, Script(node.name, f"touch {_DOWN_MARKER}", undo)):
        try:
            with lab.fault(*freezes, role="serves a webhook"):
                _delete_pods(lab, pods)
                app.await_replacements(pods)
            _start_test_pod(lab, app)
        except NotRecovered as error:
            lab.note("the application's webhooks are deleted, so that they block nothing more")
            raise _blame_webhooks(error, webhooks) from None
        node.run(["rm", _DOWN_MARKER])
    app.await_healthy("all Services respond")


def _build_undo_script(webhooks: Sequence[Webhook]) -> str:
    """Return a script that deletes the webhook configurations if `_DOWN_MARKER` still exists."""
    # This undo always works: the API server never calls a webhook about webhook configurations.
    configurations = [webhook.configuration for webhook in webhooks]
    names = {f"{item['kind']}/{item['metadata']['name']}" for item in configurations}
    delete = shlex.join(["kubectl", "delete", "--ignore-not-found", "--", *sorted(names)])
    return f"if [ -e {_DOWN_MARKER} ]; then {delete}; rm {_DOWN_MARKER}; fi"


def _namespace_and_name(pod: Object) -> tuple[str, str]:
    return pod["metadata"]["namespace"], pod["metadata"]["name"]


def _delete_pods(lab: Lab, pods: Sequence[Object]) -> None:
    for namespace, name in map(_namespace_and_name, pods):
        flags = (f"--namespace={namespace}", "--now", "--wait=false", "--ignore-not-found")
        try:
            lab.kubectl("delete", "pod", *flags, "--", name)
        except CommandFailed as error:
            if _UNREACHABLE_MESSAGE not in error.output:
                raise
            text = f"the dead pod {namespace}/{name} cannot be deleted: {_UNREACHABLE_MESSAGE}"
            raise NotRecovered(text, EventFailure.NOT_READY) from error


def _blame_webhooks(error: NotRecovered, webhooks: Sequence[Webhook]) -> NotRecovered:
    """Return the error with any deadlocks in the webhook configurations added as its cause.

    A proven deadlock becomes DEADLOCK, which fails the run even if the host was overloaded.
    """
    # A pod lacked a node or an image, which is not the webhooks' fault.
    if error.kind is EventFailure.NO_ROOM:
        return error
    deadlocks = [deadlock for webhook in webhooks for deadlock in webhook.find_deadlocks()]
    own_deadlocks = [deadlock for deadlock in deadlocks if deadlock.blocks_own_pods]
    deadlocks = own_deadlocks or deadlocks
    causes = [f"{deadlock.what}; fix: {deadlock.fix}" for deadlock in deadlocks]
    # The API's message proves a deadlock, but only a Deployment reports that message. For other
    # kinds, rely on a configuration that intercepts the webhook's own pods, with no `unknown` fact
    # that could prevent it.
    is_reported = bool(deadlocks) and _UNREACHABLE_MESSAGE in str(error)
    is_certain = any(not deadlock.unknown for deadlock in own_deadlocks)
    is_proven = is_reported or is_certain
    failure_kind = EventFailure.DEADLOCK if is_proven else error.kind
    return NotRecovered("; ".join([str(error), *causes]), failure_kind, (), error.harms)


def _start_test_pod(lab: Lab, app: Application) -> None:
    """Start a pod outside the application, which the webhooks may have to admit."""
    # The scheduler picks the pod's node.
    pod = adjustments.build_helper_pod(_NEW_POD_NAME, "", {"name": "hello", "image": HELLO})
    create = partial(lab.kubectl, "create", "--filename=-", stdin=adjustments.as_yaml([pod]))
    obstacle = objects.Obstacle()

    def read_state() -> CheckResult:
        """Return whether the pod is ready, or create it if it is missing. A denial passes, too."""
        nonlocal obstacle
        path = f"/api/v1/namespaces/{namespaces.PROBES}/pods"
        for new_pod in lab.api.items(path, fieldSelector=f"metadata.name={_NEW_POD_NAME}"):
            obstacle = objects.find_obstacle(new_pod)
            return objects.is_ready(new_pod), obstacle.why or "it is starting"
        refusal = create(check=False).stderr.strip()
        if _DENIED_MESSAGE in refusal:
            lab.note("no new pod was started: a webhook responds again, and denies kubedrill's")
        return _DENIED_MESSAGE in refusal, refusal or "it is created"

    try:
        lab.expect("a new pod starts", read_state, lambda state: state, within=app.timeout)
    except (Inconclusive, Unmet) as error:
        failure_kind = EventFailure.NO_ROOM if obstacle.lacks else EventFailure.NOT_READY
        raise NotRecovered(str(error), failure_kind) from error
    finally:
        flags = (f"--namespace={namespaces.PROBES}", "--wait=false")
        lab.kubectl("delete", "pod", _NEW_POD_NAME, *flags, check=False)
