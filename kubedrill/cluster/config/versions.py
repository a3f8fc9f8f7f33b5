"""Parse, compare and resolve Kubernetes versions, and look up the versions of other components.

A version is written in one of these forms:

- '1.37': a minor version. In a user's request, it means any patch version. For a cluster or a
  build, it means the patch version that images/components pins.
- '1.34.3': an exact version.
- '~1.34.3': that version, or another patch version of 1.34 if no source of binaries has it.
- DEFAULT: the user named no version.
- PREVIOUS: the user wants an older version, from which an upgrade is possible.
"""

import datetime
import functools
import re
from collections.abc import Mapping
from pathlib import Path

from kubedrill.system.errors import KubedrillError
from kubedrill.system.paths import repository

# Download hosts of the official binaries and images. The first two serve Kubernetes; GitHub serves
# containerd, cri-tools, the CNI plugins and etcd; ghcr.io serves flannel's image.
OFFICIAL = ("dl.k8s.io", "registry.k8s.io", "github.com", "ghcr.io")
# Prefix of directories in images/components with a Kubernetes version.
PREFIX = "kubernetes-"
# The oldest Kubernetes version that kubedrill can run.
OLDEST_MINOR = "1.32"
DEFAULT = "default"
PREVIOUS = "previous"
# Fallbacks for DEFAULT and PREVIOUS, whose packages are listed in images/pinned.toml. They are used
# if a source offers none of the minor versions in images/components.
FIXED = {DEFAULT: "1.34.3", PREVIOUS: "1.33.4"}
# The last day on which each minor version gets patches: https://kubernetes.io/releases/
END_OF_SUPPORT = {
    "1.32": datetime.date(2026, 2, 28),
    "1.33": datetime.date(2026, 6, 28),
    "1.34": datetime.date(2026, 10, 27),
    "1.35": datetime.date(2027, 2, 28),
    "1.36": datetime.date(2027, 6, 28),
    "1.37": datetime.date(2027, 10, 28),
}
# Words of other tools for the newest version.
_WORDS_FOR_NEWEST = ("latest", "stable", "newest")
# Prefix of a version that another patch version may replace.
ABOUT = "~"
# Matches 1.34, v1.34.3, 1.34.x and ~1.34.3. The groups are that prefix, '1.34' and '.3'.
_VERSION_FORMAT = re.compile(rf"({ABOUT}?)v?(1\.\d+)(?:\.x|(\.\d+))?", flags=re.IGNORECASE)


def components_dir() -> Path:
    """Return the directory with a go.mod for each component."""
    return repository() / "images" / "components"


def kubernetes_minors() -> tuple[str, ...]:
    """Return the available Kubernetes minor versions, oldest first: ('1.36', '1.37')."""
    return _list_minors(components_dir())


@functools.cache
def _list_minors(directory: Path) -> tuple[str, ...]:
    minors = [path.name.removeprefix(PREFIX) for path in directory.glob(f"{PREFIX}*")]
    return tuple(sorted(minors, key=number))


def previous_minors() -> tuple[str, ...]:
    """Return the minor versions that PREVIOUS may stand for: all but the newest, oldest first."""
    return kubernetes_minors()[:-1]


def newest_minor() -> str:
    return kubernetes_minors()[-1]


def kubernetes_version(version: str) -> str:
    """Return the exact version: '1.37' gives 'v1.37.2', '1.34.3' gives 'v1.34.3'.

    Raises:
        KubedrillError: images/components does not pin this minor version.
    """
    if is_exact(version):
        return f"v{version}"
    if version not in kubernetes_minors():
        raise KubedrillError(
            f"Kubernetes {version} is not an exact version", todo=["see: kubedrill build --list"]
        )
    return required_version(components_dir() / f"{PREFIX}{version}" / "go.mod", "k8s.io/kubernetes")


def parse(written: str, *, oldest: str = "") -> str:
    """Parse a version like `parse_wanted`, into the form in which clusters and builds store it.

    The pinned patch version is shortened to its minor version: 'v1.37.2' gives '1.37'.
    """
    version = parse_wanted(written, oldest=oldest)
    if version in (DEFAULT, PREVIOUS) or minor_of(version) not in kubernetes_minors():
        return version
    minor = minor_of(version)
    return minor if exact(minor) == version.removeprefix(ABOUT) else version


def parse_wanted(written: str, *, oldest: str = "") -> str:
    """Return the Kubernetes version that a user asks for: 'v1.34.3' gives '1.34.3'.

    'latest' gives the newest minor version.

    Args:
        oldest: the oldest minor version that is accepted; OLDEST_MINOR by default.
    """
    word = written.strip()
    if word.lower() in _WORDS_FOR_NEWEST:
        return newest_minor()
    if word in (DEFAULT, PREVIOUS):
        return word
    match = _VERSION_FORMAT.fullmatch(word)
    if not match:
        raise ValueError(
            f"{written!r} is not a Kubernetes version; write it like 1.34, 1.34.3 or latest"
        )
    about, minor, patch = match.groups("")
    if number(minor) < number(oldest or OLDEST_MINOR):
        raise ValueError(
            f"Kubernetes {minor}{patch} is too old: kubedrill runs {OLDEST_MINOR} and newer"
        )
    return f"{about}{minor}{patch}" if patch else minor


def exact(version: str) -> str:
    """Return the exact version of a cluster or a build, without 'v': '1.37' gives '1.37.2'."""
    return kubernetes_version(version).removeprefix("v")


def fits(wanted: str, version: str) -> bool:
    """Return whether a build of an exact version, such as '1.34.3', gives what the user wants."""
    if wanted == DEFAULT and minor_of(version) in kubernetes_minors():
        return True
    if wanted == PREVIOUS and minor_of(version) in previous_minors():
        return True
    return covers(FIXED.get(wanted, wanted).removeprefix(ABOUT), version)


def support_ended(version: str, today: datetime.date | None = None) -> datetime.date | None:
    """Return the day on which upstream's support for a version ended. None if it lasts."""
    end = END_OF_SUPPORT.get(minor_of(version))
    today = today or datetime.date.today()
    return end if end and end < today else None


def is_exact(version: str) -> bool:
    """Return whether this is an exact version, such as '1.34.3'."""
    return bool(re.fullmatch(r"1\.\d+\.\d+", version))


def in_components(wanted: str) -> str | None:
    """Return the version to compile for a requested one.

    DEFAULT and PREVIOUS give their FIXED version, and an exact version is returned unchanged. A
    minor version is returned only if images/components pins it; otherwise the result is None.
    """
    wanted = FIXED.get(wanted, wanted)
    return wanted if wanted in kubernetes_minors() or is_exact(wanted) else None


def is_supported(version: str) -> bool:
    """Return whether kubedrill can run an exact version, which is a release such as '1.34.3'."""
    return is_exact(version) and number(version) >= number(OLDEST_MINOR)


def is_untested(version: str) -> bool:
    """Return whether a version is newer than all that kubedrill's own tests run."""
    return version not in FIXED and number(minor_of(version)) > number(newest_minor())


def warn_if_untested(version: str) -> list[str]:
    """Return the warning for a version that is newer than all that kubedrill's own tests run."""
    if not is_untested(version):
        return []
    tested = f"{OLDEST_MINOR} to {newest_minor()}"
    return [
        f"warning: kubedrill is tested with Kubernetes {tested}, and not with {minor_of(version)}"
    ]


def etcd_serves(etcd: str, kubernetes: str) -> bool:
    """Return whether an etcd, such as '3.6.5-0', starts with the flags of a version of kubeadm.

    From 1.36 on, kubeadm always sets flags that etcd got with 3.6 (kubernetes/kubernetes pull
    135701). Before 1.34 it sets experimental flags that etcd 3.7 has dropped.
    """
    etcd_minor = number(minor_of(etcd))
    kubeadm_minor = number(minor_of(kubernetes))
    is_too_old = etcd_minor < (3, 6) and kubeadm_minor >= (1, 36)
    is_too_new = etcd_minor >= (3, 7) and kubeadm_minor < (1, 34)
    return not (is_too_old or is_too_new)


def number(version: str) -> tuple[int, ...]:
    """Return a version as numbers that can be compared: 'v1.37.2' gives (1, 37, 2)."""
    return tuple(int(part) for part in version.removeprefix("v").split("."))


def covers(wanted: str, version: str) -> bool:
    """Return whether a version is a wanted one: '1.34' and '~1.34.0' cover '1.34' and '1.34.3'."""
    if wanted.startswith(ABOUT):
        wanted = minor_of(wanted)
    wanted_numbers = number(wanted)
    return number(version)[: len(wanted_numbers)] == wanted_numbers


def of_worker(wanted: str, cluster: str) -> str:
    """Return a worker's kubelet version, given its setting and the cluster's version.

    The setting PREVIOUS means the minor version before the cluster's.
    """
    return minor_before(FIXED.get(cluster, cluster)) if wanted == PREVIOUS else wanted


def minor_before(version: str) -> str:
    """Return the minor version before that of a version: '1.37.2' gives '1.36'."""
    major, minor_number = number(minor_of(version))
    return f"{major}.{minor_number - 1}"


def next_minor(minor: str) -> str:
    """Return the minor version after another one: '1.37' gives '1.38'."""
    major, minor_number = number(minor)
    return f"{major}.{minor_number + 1}"


def component_version(component: str, module: str) -> str:
    """Return the version of a module that a component's go.mod requires."""
    return required_version(components_dir() / component / "go.mod", module)


def required_version(go_mod: Path, module: str) -> str:
    """Return the version of a module that a go.mod requires."""
    version = _parse_requirements(go_mod.read_text()).get(module)
    if not version:
        raise KubedrillError(
            f"{go_mod} does not require {module}", todo=["restore the file: git checkout images"]
        )
    return version


@functools.cache
def _parse_requirements(go_mod: str) -> Mapping[str, str]:
    """Return the version of each module. Its first line counts: later ones replace or exclude."""
    pairs = re.findall(r"^(?:require)?\s*(\S+) (v\S+)", go_mod, flags=re.MULTILINE)
    return dict(reversed(pairs))


def minor_of(version: str) -> str:
    """Return the minor version: 'v1.37.2' gives '1.37'."""
    major, minor, *_ = version.removeprefix(ABOUT).removeprefix("v").split(".")
    return f"{major}.{minor}"
