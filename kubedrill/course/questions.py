"""Ask a cluster whether a lab is solved, as its users would notice.

A failed check says what a user would see: the last line of its command, or the state of its pod.
"""

from __future__ import annotations

import contextlib
import re
import secrets
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from kubedrill.course import steps
from kubedrill.course.catalogue import Question, on_cluster
from kubedrill.errors import CommandFailed, KubedrillError, TimedOut
from kubedrill.faults import perform
from kubedrill.faults.model import ANY_CONTROL_PLANE, Command
from kubedrill.images.nodes.store import HELLO
from kubedrill.kube.network import to_yaml
from kubedrill.providers import speed
from kubedrill.providers.base import ClusterNodes
from kubedrill.system.shell import Result
from kubedrill.system.wait import CheckResult, until
from kubedrill.terminal import terminal_text

# Seconds in which a healthy cluster responds, and in which a kubelet accepts a new pod.
WITHIN = 4.0
# Seconds for one command, and for the start of a pod that a kubelet works on: a busy host is slow,
# but not broken.
_BUSY = 30.0
LABEL = "asked-by"
_CREATING, _NO_SANDBOX = "ContainerCreating", "FailedCreatePodSandBox"
_STATES = (
    "jsonpath={range .items[*]}{.metadata.name} {.status.phase} "
    '{.status.containerStatuses[*].state.waiting.reason}{"\\n"}{end}'
)
_LONGEST_LINE = 240
# How kubectl and helm say that a request got no response. They add advice that does not help,
# such as to turn validation off. A line with "Error from server" is a response.
_NO_RESPONSE = re.compile(
    r"^(?!Error from server).*(The connection to the server|Unable to connect to the server"
    r'|\b(Get|Post|Put|Patch|Delete) \\?"https?://)'
)
_REASON = re.compile(r"^Error from server \(\w+\): ")


def ask(
    cluster: ClusterNodes, name: str, question: Question, *, within: float = WITHIN
) -> CheckResult:
    """Return whether a user's wish is fulfilled, and what was seen.

    Args:
        name: of the cluster.
        within: seconds to wait for a good answer.
    """
    began, within = time.monotonic(), speed.limit(within, cluster.slow)
    script = ("sh", "-c", steps.READ_FIRST + on_cluster(question.run, name))

    def run() -> Result:
        if question.at:
            return cluster.node(question.at).run(
                script, stdin=steps.prelude(), check=False, show=False, timeout=_BUSY
            )
        command = Command(ANY_CONTROL_PLANE, script, steps.prelude(), timeout=_BUSY)
        return perform.on_a_control_plane(cluster, command, check=False)

    if question.pods:
        wrong = _NewPods(cluster, name, question).failure(script, within)
    else:
        wrong = _failure(run, within) or (question.stays and _relapse(run, question.stays)) or ""
    return not wrong, wrong or f"{time.monotonic() - began:.1f} s"


def _attempt(run: Callable[[], Result]) -> str:
    """Run a command once. Return '' if it succeeds, else its last words."""
    try:
        result = run()
    except CommandFailed:
        return f"the check did not end within {_BUSY:g} s"
    except KubedrillError as error:
        return error.what
    if result.status == 0:
        return ""
    return describe_failure(result)


def describe_failure(result: Result) -> str:
    """Return what a failed check saw: that the API is not available, else its last line."""
    # kubectl exec adds a line of its own.
    errors = [
        line
        for line in result.stderr.splitlines()
        if not line.startswith("command terminated with")
    ]
    for line in reversed(errors):
        if _NO_RESPONSE.match(line):
            return _describe_api_failure(line)
    lines = [line.strip() for line in (*result.stdout.splitlines(), *errors) if line.strip()]
    if not lines:
        return f"the check ended with exit status {result.status}"
    last = _REASON.sub("", terminal_text.printable(lines[-1]))
    return (
        last
        if len(last) <= _LONGEST_LINE
        else f"{last[: _LONGEST_LINE // 2]} ... {last[-_LONGEST_LINE // 2 :]}"
    )


def _describe_api_failure(line: str) -> str:
    if "certificate has expired" in line:
        return "kubectl cannot use the API server: a certificate has expired"
    if "x509: " in line or "tls: " in line:
        return "kubectl cannot use the API server: a certificate is not accepted"
    return "the API server does not respond"


def _failure(run: Callable[[], Result], within: float) -> str:
    """Repeat a command until it succeeds. Return '' then, else what it said last."""
    seen: list[str] = []

    def attempt() -> str:
        seen.append(_attempt(run))
        return seen[-1]

    with contextlib.suppress(TimedOut):
        until(attempt, lambda said: (not said, said), within=within, what="success")
    return seen[-1]


def _relapse(run: Callable[[], Result], seconds: float) -> str:
    """Return '' if a command goes on succeeding for so long,
    else when it failed and what it said.
    """
    began = time.monotonic()
    said = until(
        lambda: _attempt(run),
        lambda said: (bool(said) or time.monotonic() - began >= seconds, "it still succeeds"),
        within=seconds + _BUSY,
        every=1,
        what="the end of the question",
    )
    return said and f"it held for {time.monotonic() - began:.0f} s, then: {said}"


class _NewPods:
    """The pods of one question: one on each of its nodes."""

    def __init__(self, cluster: ClusterNodes, name: str, question: Question) -> None:
        self._cluster, self._question, self._mark = cluster, question, secrets.token_hex(4)
        nodes = [on_cluster(f"{{{node}}}", name) for node in question.pods]
        self._nodes = {f"ask-{self._mark}-{number}": node for number, node in enumerate(nodes, 1)}
        self._mine = ("pods", "--selector", f"{LABEL}={self._mark}")

    def failure(self, script: tuple[str, ...], within: float) -> str:
        """Return '' if all pods start and the script succeeds in each,
        else what was seen on which node.
        """
        began = time.monotonic()
        pods = to_yaml([self._pod(pod, within) for pod in self._nodes])
        try:
            if refused := _failure(lambda: self._kubectl("apply", "-f", "-", stdin=pods), within):
                return refused
            stuck = wrong = self._not_running(began + within)
            if not stuck and self._question.run:

                def one(pod: str) -> str:
                    inside = ("-i", pod, "--", *script)
                    return _failure(
                        lambda: self._kubectl("exec", *inside, stdin=steps.prelude()), within / 2
                    )

                with ThreadPoolExecutor(max_workers=len(self._nodes)) as pool:
                    wrong = dict(zip(self._nodes, pool.map(one, self._nodes), strict=True))
        finally:
            _attempt(
                lambda: self._kubectl(
                    "delete", *self._mine, "--wait=false", "--grace-period=0", "--force"
                )
            )
        failed = [pod for pod, said in wrong.items() if said]
        if not failed:
            return ""
        said = wrong[failed[0]]
        nodes = " and ".join(self._nodes[pod] for pod in failed if wrong[pod] == said)
        if stuck:
            return f"a new pod for {nodes} does not start ({said})"
        return f"in a new pod on {nodes}: {said}"

    def _not_running(self, due: float) -> Mapping[str, str]:
        """Wait until the pods run, or until one is overdue and no kubelet works on it.

        Return the states of such.
        """
        waiting = dict.fromkeys(self._nodes, "Pending")

        def read() -> Mapping[str, str]:
            """Return the pods that are stuck."""
            late = time.monotonic() >= due
            for pod, *states in map(
                str.split, self._read("get", *self._mine, "--output", _STATES).splitlines()
            ):
                waiting[pod] = states[-1]
                if states == ["Running"]:
                    del waiting[pod]
            for pod in [pod for pod, state in waiting.items() if late and state == _CREATING]:
                if self._read(
                    "get",
                    "events",
                    f"--field-selector=reason={_NO_SANDBOX},involvedObject.name={pod}",
                ):
                    waiting[pod] = _NO_SANDBOX
            return {pod: state for pod, state in waiting.items() if late and state != _CREATING}

        limit = max(due - time.monotonic(), 0) + speed.limit(_BUSY, self._cluster.slow)
        with contextlib.suppress(TimedOut):
            return until(
                read,
                lambda stuck: (bool(stuck) or not waiting, "starting"),
                within=limit,
                what="new pods",
            )
        return waiting

    def _read(self, *arguments: str) -> str:
        """Return what kubectl prints; '' without an API,
        so that pods keep the state that was seen last.
        """
        try:
            return self._kubectl(*arguments).stdout.strip()
        except KubedrillError:
            return ""

    def _kubectl(self, verb: str, *arguments: str, stdin: str = "") -> Result:
        limit = (
            ()
            if verb == "exec"
            else (f"--request-timeout={speed.limit(3, self._cluster.slow):g}s",)
        )
        argv = ("kubectl", verb, "--namespace", self._question.namespace, *limit, *arguments)
        command = Command(ANY_CONTROL_PLANE, argv, stdin, timeout=_BUSY)
        return perform.on_a_control_plane(self._cluster, command, check=False)

    def _pod(self, pod: str, within: float) -> dict[str, Any]:
        """Return a pod that the scheduler must bring to its node.

        It ends by itself if this process is killed.
        """
        sleep = ["sleep", f"{2 * within + 4 * speed.limit(_BUSY, self._cluster.slow):.0f}"]
        return {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": pod, "labels": {**self._question.labels, LABEL: self._mark}},
            "spec": {
                "nodeSelector": {"kubernetes.io/hostname": self._nodes[pod]},
                "restartPolicy": "Never",
                "terminationGracePeriodSeconds": 0,
                "containers": [
                    {"name": "ask", "image": HELLO, "imagePullPolicy": "Never", "command": sleep}
                ],
            },
        }
