"""The files and scripts that run a set-up on a node, and the script that removes them. Pure.

The units have the names of the programs, since checks call `systemctl`. The programs' output stays
out of the journal, which reports include.
"""

from __future__ import annotations

import re
import shlex
from pathlib import PurePosixPath

from kubedrill.endpoints import guard, syntax, vrrp
from kubedrill.endpoints.layout import BALANCER, Host, Layout
from kubedrill.endpoints.syntax import HAPROXY, KEEPALIVED, MAIN_FILES, NGINX
from kubedrill.kube.network import API_PORT
from kubedrill.providers.base import File

HOME = "/var/lib/kubedrill-endpoint"
FILES = f"{HOME}/files"
ARCHIVE = f"{HOME}/programs.tar"
ADDRESS_LOG = f"{HOME}/addresses.log"
ENVIRONMENT = (
    f"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:{HOME}/bin",
    f"LD_LIBRARY_PATH={HOME}/lib",
)
# Names of systemd units.
_MAIN = "kubedrill-endpoint"
_RELAY = "kubedrill-relay"
_UNITS = "/etc/systemd/system"
_DROP_IN = f"{_UNITS}/haproxy.service.d/{_MAIN}.conf"
_ENABLED = f"{_UNITS}/multi-user.target.wants/{_MAIN}.service"
_NAT = "ip kubedrill_endpoint"
_STREAM = "ngx_stream_module.so"
# The paths of the files that kubedrill brings along, by their names.
_PROVIDED = {
    _STREAM: f"{HOME}/nginx/modules/{_STREAM}",
    "mime.types": f"{HOME}/nginx/mime.types",
    **{name: f"{HOME}/bin/{name}" for name in ("killall", "nc", "netstat", "wget")},
}
# Each function notes its undo first, and leaves alone what exists.
_FUNCTIONS = f"""\
set -e
later() {{ echo "$*" >>{HOME}/undo; }}
directory() {{
    [ ! -e "$1" ] || return 0
    directory "$(dirname "$1")"; later rmdir "$1"; mkdir "$1"
}}
output() {{ [ -e "$1" ] || {{ directory "$(dirname "$1")"; later rm -f "$1"; }}; }}
link() {{ [ -e "$2" ] || [ -L "$2" ] || {{ output "$2"; ln -s "$1" "$2"; }}; }}
group() {{ getent group "$1" >/dev/null || {{ later groupdel "$1"; groupadd --system "$1"; }}; }}
enable() {{ file=/proc/sys/net/ipv4/$1; later "echo $(cat $file) >$file"; echo 1 >$file; }}
user() {{
    ! getent passwd "$1" >/dev/null || return 0
    group "$1"; later userdel "$1"; useradd --system --gid "$1" "$1"
}}
"""
_PATH = re.compile(r"(?<![\w/:.$}])(?:/[\w.+@-]+)+")
_LOG_ADDRESSES = f"""\
{{ echo boot; exec ip -4 -oneline monitor address; }} |
    while read -r line; do echo "$(date +%s.%N) $line"; done >>{ADDRESS_LOG}
"""


def log_of(program: str) -> str:
    """Return the path of a program's output."""
    return f"{HOME}/{program}.log"


def command_of(program: str, host: Host, *, only_check: bool = False) -> list[str]:
    """Return the command that runs a program in the foreground, or that checks its files."""
    file = f"{FILES}/{MAIN_FILES[program]}"
    if program == HAPROXY:
        mode = ["-c"] if only_check else ["-Ws", "-p", "/run/haproxy.pid"]
        files = [f"{FILES}/{name}" for name in syntax.list_haproxy_files(host.files)]
        return ["/usr/sbin/haproxy", *mode, "-f", f"{HOME}/limits.cfg", "--", *files]
    if program == KEEPALIVED:
        mode = ["--config-test"] if only_check else ["--dont-fork", "--log-console", "--no-syslog"]
        return [f"{HOME}/bin/keepalived", *mode, "--use-file", file]
    root = syntax.parse(NGINX, host.files)
    settings = "" if root.all("daemon") else "daemon off;"
    if not any(_STREAM in "".join(line.words) for line in root.all("load_module")):
        settings += f"load_module {_PROVIDED[_STREAM]};"  # other builds have it built in
    mode = ["-t", "-q"] if only_check else []
    return [f"{HOME}/bin/nginx", *mode, "-p", f"{HOME}/nginx", "-c", file, "-g", settings]


def list_files(layout: Layout, host: Host, firewall: str) -> list[File]:
    """Return all files of a node."""
    commands = {program: command_of(program, host) for program in host.programs}
    if _is_relay(layout, host):
        listen = f"TCP-LISTEN:{API_PORT},bind={layout.addresses.node(host.node)},fork,reuseaddr"
        connect = f"TCP:127.0.0.1:{layout.port},nodelay"
        commands[_RELAY] = ["/usr/bin/socat", f"{listen},nodelay,backlog=128", connect]
    main_unit = [
        "[Unit]",
        f"Wants={' '.join(f'{name}.service' for name in commands)}",
        "[Service]",
        f"ExecStartPre=/bin/sh {HOME}/prepare.sh",
        f"ExecStartPre=/bin/sh -e {HOME}/network.sh",
        f"ExecStart=/bin/sh {HOME}/log-addresses.sh",
    ]
    texts = {
        f"{HOME}/guard.nft": firewall,
        # A container may not open as many files as the maxconn of a large server needs.
        f"{HOME}/limits.cfg": "global\n    no strict-limits\n",
        f"{HOME}/prepare.sh": _render_prepare_script(layout, host),
        f"{HOME}/network.sh": _render_network_script(layout, host),
        f"{HOME}/log-addresses.sh": _LOG_ADDRESSES,
        f"{_UNITS}/{_MAIN}.service": "\n".join([*main_unit, ""]),
        _DROP_IN: f"[Unit]\nConditionPathExists=!{HOME}\n",
    }
    for name, command in commands.items():
        path = _DROP_IN if name == HAPROXY else f"{_UNITS}/{name}.service"
        texts[path] = _render_unit(name, command)
    files = [File(path, text) for path, text in texts.items()]
    for name, source in host.files.items():
        # keepalived refuses a configuration that is executable.
        mode = 0o600 if name.endswith((".conf", ".cfg")) else 0o755
        files.append(File(f"{FILES}/{name}", source.text, mode))
    return files


def start_script() -> str:
    """Return the script that stops a node's own HAProxy, and starts the set-up now and at boot."""
    return (
        f"set -e; touch {HOME}/started; ln -s ../{_MAIN}.service {_ENABLED}; "
        f"systemctl daemon-reload; systemctl stop haproxy; systemctl start {_MAIN}"
    )


def undo_script(layout: Layout, host: Host) -> str:
    """Return the script that removes everything. The firewall goes once nothing of it runs."""
    names = [KEEPALIVED, NGINX, _RELAY, _MAIN]
    units = [f"{_UNITS}/{name}.service" for name in names]
    lines = [
        "set -e",
        f"[ -d {HOME} ] || exit 0",
        f"if [ -e {HOME}/started ]; then",
        # keepalived is first, since a check may start a proxy. 5 means: no such unit.
        f"  for unit in {' '.join(names)} haproxy; do systemctl stop $unit || [ $? = 5 ]; done",
        "fi",
        f"rm -f {_ENABLED} {_DROP_IN} {' '.join(units)}",
        f"rmdir {PurePosixPath(_DROP_IN).parent} || true",
        f"systemctl daemon-reload; systemctl reset-failed haproxy {' '.join(names)} || true",
        f"[ ! -e {HOME}/undo ] || tac {HOME}/undo | sh || true",
        *(f"nft 'add table {table}; delete table {table}'" for table in (_NAT, guard.TABLE)),
    ]
    lines += [f"ip address flush to {address}/32" for address in layout.floating]
    # Connections keep their translation, and so would new ones from the same ports.
    lines.append(f"conntrack --delete --orig-dst {layout.addresses.balancer} >/dev/null || true")
    if host.node == BALANCER:
        lines.append("systemctl start haproxy")
    return "\n".join([*lines, f"rm -rf {HOME}"])


def _is_relay(layout: Layout, host: Host) -> bool:
    """Return whether a node passes the requests of other hosts on to its localhost."""
    return layout.is_local and host is layout.hosts[0]


def _render_unit(name: str, command: list[str]) -> str:
    proxies = " haproxy.service nginx.service" if name == KEEPALIVED else ""
    return f"""\
[Unit]
Requires={_MAIN}.service
After={_MAIN}.service{proxies}
[Service]
Environment={" ".join(ENVIRONMENT)}
WorkingDirectory={FILES}
ExecStart=
ExecStart={shlex.join(command)}
Restart=no
KillMode=mixed
TimeoutStopSec=5
StandardOutput=append:{log_of(name)}
StandardError=inherit
"""


def _render_prepare_script(layout: Layout, host: Host) -> str:
    """Return the script that loads the firewall, and adds what the files expect of their server."""
    if not host.files:
        return f"{_FUNCTIONS}enable ip_forward\n"
    user = vrrp.find_script_user(syntax.parse(KEEPALIVED, host.files))
    # Each call is a function of _FUNCTIONS with its arguments.
    calls: list[tuple[str, ...]] = [("user", user)]
    if layout.floating:  # a proxy may listen on an address that its node does not hold yet
        calls.append(("enable", "ip_nonlocal_bind"))
    calls += _list_links(host)
    for program in host.programs:
        for line in syntax.parse(program, host.files).walk():
            calls += _list_needs(line, host)
    if NGINX in host.programs:
        calls += [("link", f"{HOME}/nginx/logs", f"/var/{part}/nginx") for part in ("lib", "log")]
        calls.append(("link", _PROVIDED["mime.types"], f"{FILES}/mime.types"))
    lines = [_FUNCTIONS, f"nft -f {HOME}/guard.nft"]
    for call in dict.fromkeys(calls):
        # The undo has these words unquoted. The program will say if it lacks another one.
        if all(re.fullmatch(r"[\w/][\w/.+@-]*", word) for word in call):
            lines.append(" ".join(call))
    return "\n".join([*lines, ""])


def _list_links(host: Host) -> list[tuple[str, ...]]:
    """Return the calls of `link` that put files at the paths where the set-up expects them."""
    paths_by_name = dict(_PROVIDED)
    for name, source in host.files.items():
        paths_by_name[name] = f"{FILES}/{name}"
        paths_by_name[PurePosixPath(source.path).name] = f"{FILES}/{name}"
    calls: list[tuple[str, ...]] = []
    for source in host.files.values():
        for expected_path in _PATH.findall(syntax.drop_comments(source.text)):
            if actual_path := paths_by_name.get(PurePosixPath(expected_path).name):
                calls.append(("link", actual_path, expected_path))
    return calls


def _list_needs(line: syntax.Directive, host: Host) -> list[tuple[str, ...]]:
    """Return the calls of `_FUNCTIONS` that a directive needs."""
    paths = [word for word in line.words if word.startswith("/")][:1]
    if line.name in ("user", "script_user") and len(line.words) <= 2:
        return list(zip(("user", "group"), line.words, strict=False))
    if line.name == "group" and len(line.words) == 1:
        return [("group", line.words[0])]
    if line.name == "chroot":
        return [("directory", path) for path in paths]
    if line.name in ("pid", "pidfile", "error_log", "access_log") or "socket" in line.words[:1]:
        return [("output", path) for path in paths]
    if line.name == "include" and paths:
        directory = PurePosixPath(paths[0]).parent
        names = [name for name in host.files if syntax.is_included(name, paths[0])]
        return [
            ("link", f"{FILES}/{name}", f"{directory}/{PurePosixPath(name).name}") for name in names
        ]
    return []


def _render_network_script(layout: Layout, host: Host) -> str:
    """Return the script that leads the clients of the cluster's own load balancer to the set-up.

    No script has that address, so none of their requests is redirected. For clients outside the
    nodes, the cluster's load balancer acts as a router.
    """
    target = f"127.0.0.1:{layout.port}" if layout.is_local and host.files else layout.target
    address = layout.addresses.balancer
    redirect = f"ip daddr {address} tcp dport {API_PORT} dnat to {target}"
    rules = {"output": redirect}
    if host.node == BALANCER:
        rules |= {
            "prerouting": redirect,
            "postrouting": f"ct original ip daddr {address} masquerade",
        }
    lines = [f"nft 'add table {_NAT}'"]
    for hook, rule in rules.items():
        chain = f"add chain {_NAT} {hook} {{ type nat hook {hook} priority -110; }}"
        lines.append(f"nft '{chain}; add rule {_NAT} {hook} {rule}'")
    return "\n".join([*lines, ""])
