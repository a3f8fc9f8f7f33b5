"""Take all pods of the application's webhooks away at once, and await their return."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from functools import partial

from kubedrill.application.webhooks import Webhook
from kubedrill.errors import CommandFailed
from kubedrill.faults.changes import Script
from kubedrill.faults.pods import FreezePod
from kubedrill.images.nodes.store import HELLO
from kubedrill.judge.verdict import Inconclusive, Unmet
from kubedrill.kube import namespaces, objects
from kubedrill.kube.objects import Object
from kubedrill.rehearsal.evidence import EventFailure
from kubedrill.rehearsal.install import adjustments
from kubedrill.rehearsal.play.application import Application
from kubedrill.rehearsal.play.setbacks import Unsettled
from kubedrill.scenario.lab import Lab
from kubedrill.system.wait import CheckResult

# This file on a control plane says that the webhooks are not back yet.
_DOWN_MARKER = "/var/lib/kubedrill-webhooks-down"
# The API's words for a webhook that does not respond, and for one that refuses a request.
_UNREACHABLE = "failed calling webhook"
_DENIED = "denied the request"
_NEW_POD = "after-the-webhooks"


def lose(lab: Lab, app: Application, webhooks: Sequence[Webhook], pods: Sequence[Object]) -> None:
    """Remove the pods of some webhooks, and wait until all is as before, or raise Unsettled."""
    node = lab.control_planes()[0]
    # No webhook may intercept a request about its configuration, so nothing blocks this undo.
    configurations = [webhook.configuration for webhook in webhooks]
    names = {f"{item['kind']}/{item['metadata']['name']}" for item in configurations}
    delete = shlex.join(["kubectl", "delete", "--ignore-not-found", "--", *sorted(names)])
    undo = f"if [ -e {_DOWN_MARKER} ]; then {delete}; rm {_DOWN_MARKER}; fi"
    # A pod that ends gracefully would still admit its own successor.
    freezes = [FreezePod(pod["spec"]["nodeName"], *_locate(pod)) for pod in pods]
    with adjustments.journalled(lab, Script(node.name, f"touch {_DOWN_MARKER}", undo)):
        try:
            with lab.fault(*freezes, role="serves a webhook"):
                _delete_pods(lab, pods)
                app.await_replacements(pods)
            _start_a_pod(lab, app)
        except Unsettled as error:
            lab.note("the application's webhooks are deleted, so that they block nothing more")
            raise _blame_webhooks(error, webhooks) from None
        node.run(["rm", _DOWN_MARKER])
    app.await_normal("all Services respond")


def _locate(pod: Object) -> tuple[str, str]:
    return pod["metadata"]["namespace"], pod["metadata"]["name"]


def _delete_pods(lab: Lab, pods: Sequence[Object]) -> None:
    for namespace, name in map(_locate, pods):
        flags = (f"--namespace={namespace}", "--now", "--wait=false", "--ignore-not-found")
        try:
            lab.kubectl("delete", "pod", *flags, "--", name)
        except CommandFailed as error:
            if _UNREACHABLE not in error.output:
                raise
            text = f"the dead pod {namespace}/{name} cannot be deleted: {_UNREACHABLE}"
            raise Unsettled(text, EventFailure.NOT_READY) from error


def _blame_webhooks(error: Unsettled, webhooks: Sequence[Webhook]) -> Unsettled:
    """Return the error with its cause. No busy host excuses a deadlock."""
    if error.setback is EventFailure.NO_ROOM:
        return error
    deadlocks = [deadlock for webhook in webhooks for deadlock in webhook.find_deadlocks()]
    own_deadlocks = [deadlock for deadlock in deadlocks if deadlock.is_of_own_pods]
    deadlocks = own_deadlocks or deadlocks
    causes = [f"{deadlock.what}; fix: {deadlock.fix}" for deadlock in deadlocks]
    # Only a Deployment tells why it gets no pods.
    is_proven = any(
        _UNREACHABLE in str(error) or (deadlock.is_of_own_pods and not deadlock.unknown)
        for deadlock in deadlocks
    )
    setback = EventFailure.DEADLOCK if is_proven else error.setback
    return Unsettled("; ".join([str(error), *causes]), setback, (), error.harms)


def _start_a_pod(lab: Lab, app: Application) -> None:
    """Start a pod outside the application, which the webhooks may have to admit."""
    pod = adjustments.outside_events(_NEW_POD, "", {"name": "hello", "image": HELLO})
    create = partial(lab.kubectl, "create", "--filename=-", stdin=adjustments.as_yaml([pod]))
    obstacle = objects.Obstacle()

    def read_state() -> CheckResult:
        nonlocal obstacle
        path = f"/api/v1/namespaces/{namespaces.PROBES}/pods"
        for new_pod in lab.api.items(path, fieldSelector=f"metadata.name={_NEW_POD}"):
            obstacle = objects.find_obstacle(new_pod)
            return objects.is_ready(new_pod), obstacle.why or "it is starting"
        refusal = create(check=False).stderr.strip()
        if _DENIED in refusal:
            lab.note("no new pod was started: a webhook responds again, and denies kubedrill's")
        return _DENIED in refusal, refusal or "it is created"

    try:
        lab.expect("a new pod starts", read_state, lambda state: state, within=app.timeout)
    except (Inconclusive, Unmet) as error:
        setback = EventFailure.NO_ROOM if obstacle.lacks else EventFailure.NOT_READY
        raise Unsettled(str(error), setback) from error
    finally:
        flags = (f"--namespace={namespaces.PROBES}", "--wait=false")
        lab.kubectl("delete", "pod", _NEW_POD, *flags, check=False)
