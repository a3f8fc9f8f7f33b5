"""Detect readiness requests that work for the kubelet, but not through a Service.

The kubelet calls a pod by its IP, and some servers reject any other Host header.
"""

import json
from collections.abc import Mapping
from dataclasses import replace

from kubedrill.apps.rehearsal.install.site import Site
from kubedrill.apps.rehearsal.plan import service_probes
from kubedrill.apps.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.apps.rehearsal.plan.rows import Rows
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests import ports
from kubedrill.drill.probes import own_service
from kubedrill.drill.probes.own_service import UserService
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.run.lab import Lab
from kubedrill.system.terminal import command_log


def replace_rejected_requests(
    lab: Lab, site: Site, plan: RehearsalPlan, services: Mapping[str, Object]
) -> Rows:
    """Return the plan's rows, with a TCP connection in place of each rejected request.

    Args:
        services: the application's Services, by NAMESPACE/NAME.
    """
    user_requests = {probe.text for probe in service_probes.parse_service_flags(plan.settings)}
    requests = {}
    for name, probe in plan.rows.probe_pod_requests.items():
        service = services.get(service_probes.get_service_name(probe))
        # Try only requests that were copied from a readinessProbe, not those of `--service`.
        if probe.as_kubelet and probe.text not in user_requests and service:
            requests[name] = _build_curl_config(
                own_service.add_service_url(probe, service), service
            )
    requests = {name: request for name, request in requests.items() if request}
    rows = plan.rows
    if not requests:
        return rows
    # Keep the command out of the run's log, because a header may hold a token.
    with command_log.keeping_nothing():
        configuration = "next\n".join(requests.values())
        result = lab.control_planes()[0].run(["curl", "-K", "-"], stdin=configuration, check=False)
    for name, status in zip(requests, result.stdout.split(), strict=False):
        is_client_error = status.startswith("4")
        if is_client_error and not rows.probes[name].is_good(int(status)):
            note = (
                f"{name} only gets connections: through its Service, the request of its "
                f"readiness probe gives {status}; name another with --service"
            )
            omissions = (*rows.omissions, Doubt("request", note))
            rows = replace(rows.with_tcp_connection_only(name), omissions=omissions)
    return rows


def _build_curl_config(probe: UserService, service: Object) -> str:
    """Return curl's configuration for a request; '' if a node cannot send it."""
    address = service["spec"].get("clusterIP")
    if not address or ports.is_headless(service) or not probe.url.startswith("http"):
        return ""
    headers = [f"{name}: {value}" for name, value in probe.headers]
    if probe.host:
        headers.append(f"Host: {probe.host}")
    is_ipv6 = ":" in address
    options = [
        ("url", probe.url),
        ("connect-to", f"::[{address}]:" if is_ipv6 else f"::{address}:"),
        ("user-agent", "kube-probe/1"),
        *(("header", header) for header in headers),
        ("output", "/dev/null"),
        ("noproxy", "*"),
        # Give up soon: a NetworkPolicy may block the node. The probe will report real problems.
        ("max-time", "1"),
        ("write-out", "%{http_code}\n"),
    ]
    lines = [f"{option} = {json.dumps(value, ensure_ascii=False)}\n" for option, value in options]
    return "".join([*lines, "silent\ninsecure\ngloboff\n"])
