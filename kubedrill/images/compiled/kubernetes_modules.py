"""Write the go.mod of Kubernetes versions that images/components lacks,
so that they can be compiled, too.
"""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path

from kubedrill.config import versions
from kubedrill.errors import BuildFailed, CommandFailed
from kubedrill.host import cache
from kubedrill.host.go import go_toolchain
from kubedrill.images import digest
from kubedrill.system import paths, shell

MODULE = "k8s.io/kubernetes"
# Older versions of kubeadm give etcd flags that the etcd of images/components no longer has.
OLDEST = "1.34"


def releases() -> tuple[str, ...]:
    """Return the versions that Go's module proxy lists, oldest first: '1.35.4'.

    Empty if the proxy does not answer, or if there is no Go toolchain yet.
    """
    if not go_toolchain.is_at_hand():
        return ()
    argv, env = go_toolchain.go_command()
    listed = shell.run(
        [*argv, "list", "-m", "-versions", MODULE],
        env={**env, "GOFLAGS": ""},
        check=False,
        cwd=paths.cache(),
    )
    found = [word.removeprefix("v") for word in listed.stdout.split()[1:]]
    able = [
        version
        for version in found
        if versions.is_supported(version) and versions.number(version) >= versions.number(OLDEST)
    ]
    return tuple(sorted(able, key=versions.number))


def folder(kubernetes: str) -> Path:
    """Return the directory with the go.mod of a Kubernetes version.

    It may not exist yet: see `ensure`.
    """
    if kubernetes in versions.kubernetes_minors():
        return versions.components_dir() / f"{versions.PREFIX}{kubernetes}"
    return paths.cache() / "modules" / f"{versions.PREFIX}{kubernetes}-{key(kubernetes)}"


def ensure(kubernetes: str) -> Path:
    """Return the directory with the go.mod of a Kubernetes version. Write it if it is missing."""
    try:
        return cache.ensure(folder(kubernetes), lambda target: _write(target, f"v{kubernetes}"))
    except CommandFailed as error:
        raise BuildFailed(
            f"Go cannot find all modules of Kubernetes {kubernetes}",
            evidence=error.evidence,
            todo=["see what is available: invoke build --list"],
        ) from error


def _template() -> Path:
    return versions.components_dir() / f"{versions.PREFIX}{versions.newest_minor()}"


def key(kubernetes: str) -> str:
    """Return the content address of the sources of a Kubernetes version. Needs no Go."""
    if kubernetes in versions.kubernetes_minors():
        return digest.of_tree(folder(kubernetes))
    template = _template()
    return digest.content_address(
        kubernetes, (template / "build.toml").read_bytes(), digest.of_tree(template / "cmd")
    )


def _write(target: Path, version: str) -> None:
    """Write a directory like those in images/components.

    Kubernetes' own go.mod replaces its libraries by directories that its module lacks. They are
    modules of their own, too.
    """
    argv, env = go_toolchain.go_command()
    settings = {**env, "CGO_ENABLED": "0", "GOFLAGS": "", "GOWORK": "off"}
    template = _template()
    target.mkdir()
    shutil.copy(template / "build.toml", target)
    shutil.copytree(template / "cmd", target / "cmd")
    told = shell.run(
        [*argv, "mod", "download", "-json", f"{MODULE}@{version}"], cwd=target, env=settings
    ).stdout
    theirs = Path(json.loads(told)["GoMod"]).read_text()
    libraries = re.findall(
        r"^\s*(?:replace )?(k8s\.io/\S+) => \./staging/", theirs, flags=re.MULTILINE
    )
    (go,) = re.findall(r"^go \S+$", theirs, flags=re.MULTILINE)
    (tools,) = re.findall(
        r"^tool \(.*?^\)$", (template / "go.mod").read_text(), flags=re.MULTILINE | re.DOTALL
    )
    staging = re.sub(r"^v1\.", "v0.", version)
    replaced = "".join(f"replace {library} => {library} {staging}\n" for library in libraries)
    (target / "go.mod").write_text(
        f"module kubedrill/components/kubernetes\n\n{go}\n\n{tools}\n\nrequire {MODULE} {version}\n"
        f"\n{replaced}"
    )
    shell.run([*argv, "mod", "tidy"], cwd=target, env=settings)
