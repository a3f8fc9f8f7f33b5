"""The load balancer, HAProxy: its configuration, and commands to the running process.

The functions only return commands. Callers run them on the load balancer's node.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Literal

from kubedrill.kube.network import API_PORT

CONFIG_PATH = "/etc/haproxy/haproxy.cfg"
SOCKET = "/run/haproxy.sock"
State = Literal["drain", "ready"]
# The port at which a self-hosted control plane tells HAProxy its weight
# (images/files/usr/local/sbin/kubedrill-weight).
WEIGHT_PORT = 6444
# Suffix of a control plane's second entry, which HAProxy uses when all first entries have weight 0.
ANYWAY = ":anyway"


def haproxy_config(control_planes: Mapping[str, str], closed: Collection[str] = ()) -> str:
    """Return HAProxy's configuration.

    TLS passes through, and the API server's /readyz decides about health.

    Args:
        control_planes: {node name: address}, including control planes that are not running yet.
        closed: names of control planes that get no connections before `admit` opens them. HAProxy
            treats a new server as healthy until its checks have failed. A control plane that is not
            running yet would get every other connection for a second, and HAProxy would close these
            when it finds the server down.
    """
    servers = "\n".join(_server_lines(control_planes, closed))
    # HAProxy removes a dead control plane after a failed connection and a failed check (1 s) and
    # closes its other connections at once, so that their clients notice the failure too. While
    # connections succeed, a check every 2 s is enough: each one costs the API server a TLS
    # handshake and a read from etcd. The check's TLS is not verified: the load balancer exists
    # before the CA, and the traffic that passes through is verified end to end.
    # Two API servers that share a port also share the checks: the ready one answers for the other.
    # While one replaces the other, the control plane therefore reports weight 0. If nothing listens
    # on the port for weights, as on all control planes that are not self-hosted, HAProxy relies on
    # its checks.
    # https://docs.haproxy.org/2.6/configuration.html#5.2-agent-check
    return f"""\
global
    log stdout format raw local0 notice
    maxconn 4096
    stats socket {SOCKET} mode 600 level admin

defaults
    mode tcp
    log global
    option dontlognull
    option tcpka
    timeout connect 2s
    timeout client 1h
    timeout server 1h
    timeout check 2s
    retries 2
    option redispatch 1

frontend api
    bind :{API_PORT}
    use_backend last-resort if {{ nbsrv(control-planes) eq 0 }}
    default_backend control-planes

frontend health
    mode http
    bind 127.0.0.1:8404
    stats enable
    stats uri /

backend control-planes
    balance roundrobin
    option allbackups
    timeout connect 500ms
    option httpchk
    http-check send meth GET uri /readyz
    http-check expect status 200
    default-server inter 2s fastinter 250ms downinter 500ms fall 2 rise 1 on-marked-down shutdown-sessions
    default-server observe layer4 error-limit 1 on-error sudden-death
    default-server agent-inter 1s
{servers}

{_last_resort_backend(control_planes)}
"""  # noqa: E501


def _server_lines(control_planes: Mapping[str, str], closed: Collection[str]) -> list[str]:
    """Return the servers of the main backend: each control plane, and then its backup entry."""
    checks = f"check check-ssl verify none agent-check agent-port {WEIGHT_PORT}"
    lines = []
    for name, address in control_planes.items():
        options = f"{checks} disabled" if name in closed else checks
        lines.append(f"    server {name} {address}:{API_PORT} {options}")
    # A control plane with weight 0 is better than none. These backup entries step in then, and
    # share the state of the first entries.
    for name, address in control_planes.items():
        options = f"track control-planes/{name} backup"
        lines.append(f"    server {name}{ANYWAY} {address}:{API_PORT} {options}")
    return lines


def _last_resort_backend(control_planes: Mapping[str, str]) -> str:
    """Return the backend for the time in which no API server is ready.

    /readyz fails if etcd takes 2 s, so a slow etcd fails it on all servers at once. They still
    serve, slowly. This check leaves etcd out, and still excludes servers that start or stop.

    Once a server is ready, its second entry closes all connections that were made here. They would
    otherwise stay open when their server loses etcd.
    """
    lines = [
        "backend last-resort",
        "balance roundrobin",
        "option allbackups",
        "timeout connect 2s",  # it also limits a check's handshake with an overloaded server
        "option httpchk",
        "http-check send meth GET uri /readyz?exclude=etcd&exclude=etcd-readiness",
        "http-check expect status 200",
        "default-server inter 5s fastinter 250ms fall 2 rise 1 on-marked-down shutdown-sessions",
        "default-server observe layer4 error-limit 1 on-error sudden-death",
    ]
    for name, address in control_planes.items():
        lines.append(f"server {name} {address}:{API_PORT} check check-ssl verify none backup")
        ready = f"track control-planes/{name} on-marked-up shutdown-backup-sessions"
        lines.append(f"server {name}:ready {address}:{API_PORT} {ready}")
    return "\n    ".join(lines)


def set_state(name: str, state: State) -> tuple[str, ...]:
    """Return the command that takes a control plane out of service, or returns it to service.

    With 'drain', the control plane gets no new connections, and existing ones continue.
    https://docs.haproxy.org/2.6/management.html#9.3 (set server)
    """
    return _socket_command(f"set server control-planes/{name} state {state}")


def trust(name: str) -> tuple[str, ...]:
    """Return the command that stops the checks of a control plane and treats it as healthy.

    An API server serves clients that do not depend on its built-in roles two seconds before it
    reports ready. The first control plane of a cluster needs the API most in these seconds, and has
    no other API server to use. https://docs.haproxy.org/2.6/management.html#9.3
    """
    return _socket_command(
        f"disable health control-planes/{name}; set server control-planes/{name} health up"
    )


def admit(name: str) -> tuple[str, ...]:
    """Return the command that opens a control plane. It gets connections once a check succeeds.

    `process` finds in the command's output which HAProxy process ran it.
    https://docs.haproxy.org/2.6/management.html#9.3 (set server, show info)
    """
    server = f"control-planes/{name}"
    return _socket_command(
        f"set server {server} state ready; set server {server} health down; show info"
    )


def ask() -> tuple[str, ...]:
    """Return the command from whose output `process` reads the PID of the running HAProxy."""
    return _socket_command("show info")


def process(said: str) -> str:
    """Return the PID in the output of `ask` or `admit`; '' if the load balancer has no socket."""
    match = re.search(r"^Pid: (\d+)", said, re.MULTILINE)
    return match[1] if match else ""


def check(name: str) -> tuple[str, ...]:
    """Return the command that resumes the checks of a control plane after `trust`."""
    return _socket_command(f"enable health control-planes/{name}")


def all_ready(count: int) -> str:
    """Return the shell command that succeeds if exactly `count` control planes are ready.

    https://docs.haproxy.org/2.6/management.html#9.1 (the fields pxname, svname and status)
    """
    ready = f'$1 == "control-planes" && $2 !~ /{ANYWAY}|BACKEND/ && $18 ~ /^UP/'
    return (
        f"echo 'show stat' | socat -t 5 - {SOCKET} | awk -F , '{ready}' | grep -c . "
        f"| grep -qx {count}"
    )


def take_in(name: str) -> tuple[str, ...]:
    """Return the command that gives full weight to a control plane that no longer reports any."""
    return _socket_command(
        f"set server control-planes/{name} state ready; "
        f"set server control-planes/{name} weight 100%"
    )


def _socket_command(commands: str) -> tuple[str, ...]:
    # A load balancer created by an older version has no such socket, but works all the same.
    return ("sh", "-c", f"[ -S {SOCKET} ] || exit 0; echo '{commands}' | socat -t 5 - {SOCKET}")
