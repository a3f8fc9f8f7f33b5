"""Give the components the library versions of Kubernetes, so that Go compiles each library once.

Run `python -m kubedrill.images.compiled.align [COMPONENT...]` after a go.mod of images/components
changed: a test says when it is due. A component keeps its own version of what `own-versions` in its
build.toml names.

Newer versions are excluded, not replaced: Go compiles a library again where its version came by a
`replace`.
"""

from __future__ import annotations

import sys
import tomllib
from pathlib import Path

from kubedrill.config import versions
from kubedrill.host.go import go_toolchain
from kubedrill.system import shell
from kubedrill.terminal.console import Console


def main(*names: str) -> None:
    """Write the requirements of components; without names, of all."""
    directory = versions.components_dir()
    wanted = built_of(directory / f"kubernetes-{versions.newest_minor()}")
    for found in sorted(directory.iterdir()):
        if not found.name.startswith("kubernetes-") and (not names or found.name in names):
            align(found, wanted)


def built_of(folder: Path) -> dict[str, str]:
    """The modules that a component is built of, with their versions."""
    packages = tomllib.loads((folder / "build.toml").read_text()).get("packages", ["tool"])
    # Kubernetes requires v0.0.0 of its own libraries, and says by a `replace` which version that
    # is.
    version = "{{with .Replace}}{{.Version}}{{else}}{{.Version}}{{end}}"
    form = f"{{{{with .Module}}}}{{{{if not .Main}}}}{{{{.Path}}}} {version}{{{{end}}}}{{{{end}}}}"
    lines = set(go(folder, "list", "-deps", "-f", form, *packages).splitlines())
    # What is replaced by a directory has no version.
    return dict(line.split() for line in lines if len(line.split()) == 2)


def align(folder: Path, wanted: dict[str, str]) -> None:
    """Require what Kubernetes requires, and exclude what is newer, until nothing differs."""
    own = tuple(tomllib.loads((folder / "build.toml").read_text()).get("own-versions", []))
    required = set[str]()
    while True:
        have = built_of(folder)
        shared = sorted(path for path in have.keys() & wanted.keys() if not path.startswith(own))
        differ = [path for path in shared if have[path] != wanted[path]]
        if not differ:
            return
        Console().line(f"{folder.name}: {', '.join(differ)}")
        edits = [f"-require={path}@{wanted[path]}" for path in differ]
        # What is there still although an older one was required: others ask for it.
        edits += [f"-exclude={path}@{have[path]}" for path in differ if path in required]
        required |= set(differ)
        go(folder, "mod", "edit", *edits)
        go(folder, "mod", "tidy")


def go(folder: Path, *arguments: str) -> str:
    """Run Go in a component's directory."""
    argv, env = go_toolchain.go_command()
    settings = {**env, "CGO_ENABLED": "0", "GOFLAGS": "", "GOWORK": "off"}
    return shell.run([*argv, *arguments], cwd=folder, env=settings).stdout


if __name__ == "__main__":
    main(*sys.argv[1:])
