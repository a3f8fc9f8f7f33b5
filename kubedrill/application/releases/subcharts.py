"""Give the chart of a git revision the subcharts that it had then."""

from __future__ import annotations

import codecs
import os
import re
import shlex
import shutil
import tarfile
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path

import yaml

from kubedrill.application.releases.revisions import Revision
from kubedrill.application.sources import rendering
from kubedrill.errors import InvalidSpec
from kubedrill.system import paths

_LOCAL = "file://"
_NAME = re.compile(r"[A-Za-z0-9][\w.-]*", re.ASCII)
_EXACT_VERSION = re.compile(r"v?\d+\.\d+\.\d+([-+][\w.+-]+)?", re.ASCII)
_MAX_DEPTH = 10


@dataclass(frozen=True)
class Subchart:
    """An entry of a chart's `dependencies`. `version` may be a range."""

    name: str
    repository: str
    version: str
    locked: str = field(default="", compare=False)


def require_current(chart: Path) -> None:
    """Raise InvalidSpec if the archives in a chart's directory charts are not what it asks for.

    Helm would use them, and the comparison would miss each change of a subchart.
    """
    for subchart in _list_subcharts(chart):
        archives = _list_archives(subchart, chart)
        problem = ""
        if archives and subchart.repository.startswith(_LOCAL):
            source = chart / subchart.repository.removeprefix(_LOCAL)
            if source.is_dir() and all(_differs(archive, source) for archive in archives):
                problem = f"differs from {subchart.repository}"
        elif archives and subchart.locked:
            versions = [path.stem[len(subchart.name) + 1 :].lstrip("v") for path in archives]
            if subchart.locked.lstrip("v") not in versions:
                problem = f"is not version {subchart.locked}"
        if problem:
            raise InvalidSpec(
                f"the chart's subcharts are out of date: charts/{archives[-1].name} {problem}",
                todo=[shlex.join(["helm", "dependency", "update", str(chart)])],
            )


def _differs(archive: Path, source: Path) -> bool:
    """Compare templates and values. Helm rewrites Chart.yaml, and .helmignore may omit files."""
    packed = {}
    try:
        with tarfile.open(archive) as tar:
            for member in tar:
                name = member.name.partition("/")[2]
                is_compared = name == "values.yaml" or name.startswith("templates/")
                if is_compared and (file := tar.extractfile(member)):
                    packed[source / name] = file.read()
    except (tarfile.TarError, EOFError):  # Helm will say so
        return False
    if not (source / ".helmignore").exists():
        written = {path for path in source.glob("templates/**/[!.]*") if path.is_file()}
        if written - packed.keys():
            return True
    for path, content in packed.items():
        if not path.is_file() or path.read_bytes().removeprefix(codecs.BOM_UTF8) != content:
            return True
    return False


def add_to(revision: Revision, chart: Path, depth: int = 0) -> Iterator[str]:
    """Fill the directory charts of the revision's copy of a chart. Yield what was assumed.

    Args:
        chart: its place in the user's checkout, where it need not exist any more.
    """
    old_chart = Path(revision.find(str(chart)))
    if not old_chart.is_dir() or depth > _MAX_DEPTH:
        return
    for vendored in sorted(old_chart.glob("charts/*/")):
        if (chart / "charts" / vendored.name / "charts").is_dir():
            yield from add_to(revision, chart / "charts" / vendored.name, depth + 1)
    for subchart in _list_subcharts(old_chart):
        if not subchart.repository or _is_vendored(subchart, old_chart):
            continue
        (old_chart / "charts").mkdir(exist_ok=True)
        if subchart.repository.startswith(_LOCAL):
            yield from _add_local(revision, chart, subchart, depth)
            continue
        version = subchart.locked or subchart.version
        archive = chart / "charts" / f"{subchart.name}-{version}.tgz"
        current_archives = _list_archives(subchart, chart)
        if (
            not _EXACT_VERSION.fullmatch(version)
            and current_archives
            and subchart in _list_subcharts(chart)
        ):
            archive = current_archives[-1]
            yield f"{revision.name} has no Chart.lock, so {archive.name} stands for both versions"
        if not archive.is_file():
            archive = _pull(subchart, revision.name)
        shutil.copyfile(archive, old_chart / "charts" / archive.name)


def _add_local(revision: Revision, chart: Path, subchart: Subchart, depth: int) -> Iterator[str]:
    source = Path(os.path.normpath(chart / subchart.repository.removeprefix(_LOCAL)))
    revision.check_out([str(source)])
    copy = revision.find(str(source))
    if copy:
        yield from add_to(revision, source, depth + 1)
    elif (source / "Chart.yaml").is_file() and not revision.is_tracked(str(source)):
        copy = str(source)
        yield f"git does not have {subchart.repository}, so it stands for both versions"
    else:
        return  # the old chart is broken, and Helm will say so
    target = Path(revision.find(str(chart))) / "charts" / subchart.name
    if not target.exists() and not target.is_relative_to(copy):
        shutil.copytree(copy, target, ignore_dangling_symlinks=True)


def _list_subcharts(chart: Path) -> list[Subchart]:
    locked = _read_entries(chart, "Chart.lock", "requirements.lock")
    subcharts = []
    for name, repository, version in _read_entries(chart, "Chart.yaml", "requirements.yaml"):
        versions = [pinned for locked_name, _, pinned in locked if locked_name == name]
        exact = version if _EXACT_VERSION.fullmatch(version) else next(iter(versions), "")
        subcharts.append(Subchart(name, repository, version, exact))
    return subcharts


def _read_entries(chart: Path, *files: str) -> list[tuple[str, str, str]]:
    """Return the name, repository and version of each dependency in some files of a chart."""
    entries = []
    for file in files:
        try:
            content = yaml.load((chart / file).read_bytes(), yaml.BaseLoader)
        except (OSError, yaml.YAMLError):  # if that matters, Helm will say so
            continue
        if not isinstance(content, dict):
            continue
        for entry in content.get("dependencies") or ():
            if isinstance(entry, dict) and _NAME.fullmatch(str(entry.get("name", ""))):
                repository = str(entry.get("repository", ""))
                version = str(entry.get("version", ""))
                entries.append((entry["name"], repository, version))
    return entries


def _list_archives(subchart: Subchart, chart: Path) -> list[Path]:
    archives = sorted(chart.glob(f"charts/{subchart.name}-*.tgz"))
    return [
        path for path in archives if _EXACT_VERSION.fullmatch(path.stem[len(subchart.name) + 1 :])
    ]


def _is_vendored(subchart: Subchart, chart: Path) -> bool:
    is_directory = (chart / "charts" / subchart.name / "Chart.yaml").is_file()
    return is_directory or bool(_list_archives(subchart, chart))


def _pull(subchart: Subchart, revision: str) -> Path:
    """Return a subchart's archive from the cache. Let Helm fetch it if it is missing."""
    version = subchart.locked or subchart.version
    key = sha256(f"{subchart.repository} {version}".encode()).hexdigest()[:16]
    directory = paths.cache() / "subcharts" / f"{subchart.name}-{key}"
    if archives := sorted(directory.glob("*.tgz")):
        return archives[-1]
    directory.mkdir(parents=True, exist_ok=True)
    arguments = [f"--version={version}"]
    alias_or_oci = re.fullmatch(r"(?:@|alias:)(.+)|(oci://.+?)/?", subchart.repository)
    if alias_or_oci:
        source = alias_or_oci[1] or alias_or_oci[2]
        arguments += ["--", f"{source}/{subchart.name}"]
    else:
        arguments += [f"--repo={subchart.repository}", "--", subchart.name]
    command = shlex.join(["helm", "pull", f"--destination={directory}", *arguments])
    with tempfile.TemporaryDirectory(dir=directory) as download:
        try:
            rendering.run_helm(["pull", f"--destination={download}", *arguments], "")
        except InvalidSpec as error:
            raise InvalidSpec(
                f"--from: the subchart {subchart.name} {version} of {revision} is not available",
                evidence=error.evidence[-2:],
                todo=[f"get it: {command}", "or give --from a copy of the old chart that has it"],
            ) from error
        archive = next(Path(download).glob("*.tgz"))
        return archive.replace(directory / archive.name)
