"""Build the description of a component from the gathered facts, without any I/O."""

from __future__ import annotations

import tomllib
from typing import Any

from kubedrill.inspect import files, parse
from kubedrill.inspect.facts import ApiFacts, InspectedNode
from kubedrill.inspect.find import Found
from kubedrill.inspect.model import Check, Component, Flag, Gate, Source
from kubedrill.system import redaction

_WRAPPED = (
    "kubeletconfig",
    "kubeproxy.config.k8s.io",
    "kubecontrollermanager.config.k8s.io",
    "componentconfig",
)
_BY_FLAG = "flags only, without the configuration file; configz has the values in effect"
_CERTIFICATE = " with the client certificate of admin.conf"


def component(found: Found, node: InspectedNode, api: ApiFacts) -> Component:
    """Return the full description of a component."""
    kind, process, pod = found.kind, found.process, found.pod
    flags, flags_from = _flags(found)
    part = _Parts(found, node, api)
    sources = part.sources()
    gates, gates_from = part.gates(flags, sources)
    checks = part.checks()
    version, version_from = part.version(sources)
    failing = [f"{check.name}: {check.answer}" for check in checks if not check.ok][:1]
    healthy = None if found.state == "absent" else found.state == "running" and not failing
    return Component(
        name=kind.name,
        node=node.name,
        state=found.state,
        healthy=healthy,
        why=found.why or "; ".join(failing),
        started=found.started,
        version=version,
        version_from=version_from,
        pid=process.pid if process else None,
        pod=f"{pod.namespace}/{pod.name}" if pod else "",
        image=found.image,
        flags=flags,
        flags_from=flags_from,
        files=files.files_of(found, node, api, flags, sources),
        gates=gates,
        gates_from=gates_from,
        checks=checks,
        sources=sources,
    )


def _flags(found: Found) -> tuple[tuple[Flag, ...], str]:
    if found.process:
        return parse.flags(found.process.argv[1:]), f"/proc/{found.process.pid}/cmdline"
    for container in ((found.manifest or {}).get("spec") or {}).get("containers") or []:
        if container.get("name") == found.kind.container:
            words = [*(container.get("command") or []), *(container.get("args") or [])]
            return parse.flags([str(word) for word in words[1:]]), found.started.path
    return (), ""


class _Parts:
    """Reader of one component's properties in the output of node.sh and api.sh."""

    def __init__(self, found: Found, node: InspectedNode, api: ApiFacts) -> None:
        self._found, self._node, self._api = found, node, api
        self._kubelet = found.kind.name == "kubelet"
        self._pid = found.process.pid if found.process else 0

    def sources(self) -> tuple[Source, ...]:
        """Return the sources of the component's effective configuration."""
        if self._found.state == "absent":
            return ()
        return tuple(
            [self._page(name) for name in self._found.kind.pages if self._pid] + self._own()
        )

    def checks(self) -> tuple[Check, ...]:
        """Return the results of the component's own health checks."""
        if not self._pid:
            return ()
        found = []
        for name in self._found.kind.health:
            answer = parse.answer(self._node.sections.get(f"{self._pid} {name}"))
            if answer is None:
                found.append(Check(name, "", False, "was not checked"))
            else:
                found.append(Check(name, answer.url, answer.ok, answer.short))
        if self._found.kind.name == "containerd":
            served = "Server:" in self._text("version")
            found.append(
                Check(
                    "ctr version",
                    "ctr version",
                    served,
                    "the server responds" if served else "no response",
                )
            )
        if self._found.kind.name == "flannel":
            lease = "FLANNEL_SUBNET=" in self._node.sections.get("text /run/flannel/subnet.env", "")
            words = "has this node's lease" if lease else "has no lease"
            found.append(Check("subnet.env", "/run/flannel/subnet.env", lease, words))
        return tuple(found)

    def gates(
        self, flags: tuple[Flag, ...], sources: tuple[Source, ...]
    ) -> tuple[tuple[Gate, ...], str]:
        """Return the component's feature gates, and where they were read."""
        if not self._pid or self._found.kind.name in ("containerd", "flannel", "coredns"):
            return (), ""
        metrics = parse.answer(self._section("metrics"))
        if metrics is None or not metrics.ok:
            return (
                (),
                f"metrics: {metrics.short if metrics else self._api.silent or 'were not read'}",
            )
        config = next((source.content for source in sources if source.name == "configz"), None)
        # If the component emulates another version, that version's defaults apply, and --help does
        # not show them.
        other = {flag.name for flag in flags} & {"emulated-version", "min-compatibility-version"}
        defaults = (
            {} if other else parse.gate_defaults(self._node.sections.get(f"{self._pid} help", ""))
        )
        named = parse.gates_set(flags, config)
        return parse.gates(metrics.body, defaults, named), _place(metrics.url)

    def version(self, sources: tuple[Source, ...]) -> tuple[str, str]:
        """Return the version of the running program, and where it was read."""
        metrics = parse.answer(self._section("metrics"))
        if metrics is not None and metrics.ok:
            for metric, label in (
                ("kubernetes_build_info", "git_version"),
                ("coredns_build_info", "version"),
                ("etcd_server_version", "server_version"),
            ):
                value = parse.label(metrics.body, metric, label)
                if value:
                    return f"v{value.removeprefix('v')}", f"metric {metric}"
        status = next(
            (source.content for source in sources if source.name == "statusz" and source.answered),
            None,
        )
        if isinstance(status, dict) and status.get("binaryVersion"):
            return f"v{status['binaryVersion']}", "statusz"
        lines = self._text("version").splitlines()
        if self._found.kind.name == "containerd" and "Server:" in lines:
            told = [
                line.split()[-1] for line in lines[lines.index("Server:") :] if "Version:" in line
            ]
            return (told[0], "ctr version") if told else ("", "")
        if self._found.kind.name in ("flannel", "kubelet") and lines:
            return lines[0].split()[-1], f"{self._found.kind.program} --version"
        tag = self._found.image.rpartition(":")[2] if ":" in self._found.image else ""
        return (tag, "image tag") if tag else ("", "")

    def _page(self, name: str) -> Source:
        section = self._section(name)
        answer = parse.answer(section)
        if answer is None:
            return Source(name, "", False, self._api.silent or "was not read")
        content = redaction.tree(parse.data(section))
        if content is None:
            note = "responds with plain text instead of JSON" if answer.ok else answer.short
            return Source(name, _place(answer.url), False, note)
        if isinstance(content, dict):
            wrapped = [key for key in content if key in _WRAPPED]
            content = content[wrapped[0]] if wrapped else content.get("flags", content)
        note = _BY_FLAG if name == "flagz" and "configz" in self._found.kind.pages else ""
        return Source(name, _place(answer.url), True, note, content)

    def _own(self) -> list[Source]:
        """Return the sources that only this component has."""
        match self._found.kind.name:
            case "coredns":
                return [self._config_map("Corefile", "kube-system", "coredns", "Corefile")]
            case "flannel":
                lease = self._node.sections.get("text /run/flannel/subnet.env", "")
                note = "" if lease else "is missing"
                return [
                    self._config_map(
                        "net-conf.json", "kube-flannel", "kube-flannel-cfg", "net-conf.json"
                    ),
                    Source(
                        "subnet.env", "/run/flannel/subnet.env", bool(lease), note, lease or None
                    ),
                ]
            case "etcd" if self._pid:
                status = redaction.tree(parse.as_json(self._text("etcdctl")))
                note = "" if status else "no response from etcdctl"
                return [
                    Source("endpoint status", "etcdctl endpoint status", bool(status), note, status)
                ]
            case "containerd" if self._pid:
                try:
                    dump: dict[str, Any] | None = (
                        redaction.tree(tomllib.loads(self._text("dump"))) or None
                    )
                except tomllib.TOMLDecodeError:
                    dump = None
                note = "" if dump else "no response from containerd"
                return [Source("config dump", "containerd config dump", bool(dump), note, dump)]
        return []

    def _config_map(self, name: str, namespace: str, config_map: str, key: str) -> Source:
        place = f"ConfigMap {namespace}/{config_map}"
        section = self._api.sections.get(f"configmap {namespace} {config_map}")
        content = parse.data(section)
        if isinstance(content, dict) and key in content:
            return Source(name, place, True, "", redaction.scrub(content[key].strip("\n")))
        mounted = self._text("corefile") if name == "Corefile" else ""
        if mounted:
            return Source(
                name,
                f"/proc/{self._pid}/root/etc/coredns/Corefile",
                True,
                "",
                redaction.scrub(mounted),
            )
        answer = parse.answer(section)
        return Source(
            name, place, False, answer.short if answer else self._api.silent or "was not read"
        )

    def _section(self, name: str) -> str | None:
        # Only clients that may read nodes/proxy can read the kubelet's pages. No worker has such a
        # client, so api.sh reads the pages from a control plane.
        if self._kubelet:
            return self._api.sections.get(f"kubelet {self._node.name} {name}")
        return self._node.sections.get(f"{self._pid} {name}")

    def _text(self, name: str) -> str:
        return self._node.sections.get(f"{self._pid} {name}", "") if self._pid else ""


def _place(url: str) -> str:
    """Return the command or URL with which a user can read the same page."""
    _, found, path = url.partition("/api/v1/nodes/")
    if found:
        return f"kubectl get --raw {found}{path}"
    return f"{url}{_CERTIFICATE if url.startswith('https') else ''}"
