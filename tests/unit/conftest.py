"""Nothing of this user's own is read or written by a test in this folder, whatever it calls."""

import functools
import gc
import os
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from kubedrill.cluster.images import digest
from kubedrill.system import paths, wait

_IMAGES = paths.repository() / "images"
_hash_tree = digest.hash_tree
_hash_tree_once = functools.cache(digest.hash_tree)


def _hash_images_once(folder: Path, **options: tuple[str, ...]) -> str:
    """No test changes the checkout's images/, and hashing it would be a tenth of all work."""
    hash_tree = _hash_tree_once if folder.is_relative_to(_IMAGES) else _hash_tree
    return hash_tree(folder, **options)


class _ShortPauses:
    """Real time, in which a wait looks again soon. Fakes are ready long before a cluster is."""

    monotonic = staticmethod(time.monotonic)

    def sleep(self, seconds: float) -> None:
        time.sleep(min(seconds, 0.05))  # noqa: TID251


def pytest_collection_finish() -> None:
    """Modules and collected tests are never garbage. Searching them again and again is slow."""
    gc.freeze()
    gc.set_threshold(50_000)


@pytest.fixture
def pytester(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> pytest.Pytester:
    """Leave out what takes most of the time of a small session of pytest."""
    plugins = "-p no:xdist -p no:unraisableexception -p no:cacheprovider -p no:logging"
    monkeypatch.setenv("PYTEST_ADDOPTS", f"--assert=plain --tb=native {plugins}")
    return pytester


@pytest.fixture(scope="session")
def nobodys_home(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """One for all these tests."""
    return tmp_path_factory.mktemp("home")


# Of a module: this folder is no package, and what is of the session would last for tests/cluster,
# too.
@pytest.fixture(scope="module", autouse=True)
def at_nobodys_home(nobodys_home: Path) -> Iterator[None]:
    """A home without anything in it, shared by these tests:
    what forgets to name a folder of its own gets that one.

    Go's caches stay where they are: it looks after them itself, and to fill them takes minutes.
    """
    mine = Path.home()
    with pytest.MonkeyPatch.context() as patch:
        for variable, folder, name in (
            ("GOCACHE", os.environ.get("XDG_CACHE_HOME") or mine / ".cache", "go-build"),
            ("GOPATH", mine, "go"),
        ):
            patch.setenv(variable, os.environ.get(variable) or str(Path(folder) / name))
        patch.setenv("HOME", str(nobodys_home))
        for variable in (
            "DOCKER_CERT_PATH",
            "DOCKER_TLS",
            "DOCKER_TLS_VERIFY",
            "KUBECONFIG",
            "VAGRANT_HOME",
            "XDG_CACHE_HOME",
            "XDG_CONFIG_HOME",
            "XDG_STATE_HOME",
        ):
            patch.delenv(variable, raising=False)
        # A task that a test runs by mistake must not find this host's clusters.
        patch.setenv("DOCKER_HOST", f"unix://{nobodys_home}/docker.sock")
        patch.setattr(digest, "hash_tree", _hash_images_once)
        patch.setitem(wait.until.__kwdefaults__, "clock", _ShortPauses())
        yield
