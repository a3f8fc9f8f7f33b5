"""Measure how long it takes to load four images into a cluster, and to start their pods.

The images have the sizes and the numbers of files of a small shop: an ingress controller, a
database, a Python application and a cache. Each is `hello` with random files beside it.
"""

from __future__ import annotations

import contextlib
import random
import tarfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from kubedrill.bench.figures import Figure, Reading, figure, timed, worst
from kubedrill.host import cache, kubectl
from kubedrill.images.compiled import components
from kubedrill.images.formats import oci
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.scenario import workload
from kubedrill.system import paths, shell

GROUP = "images"
LOADING = "load four images of 0.45 GB"
TOTAL = "until an application of these images is ready"
# Megabytes, and the number of files.
_CONTENTS = {"proxy": (270, 10), "database": (80, 500), "web": (60, 3000), "cache": (10, 50)}
NAMES = {part: f"kubedrill.local/bench-{part}:1" for part in _CONTENTS}
_READY_TIMEOUT = "300s"


@contextlib.contextmanager
def provide(docker: Docker, say: Callable[[str], None]) -> Iterator[None]:
    """Add the images to Docker, and remove them at the end of the block."""
    hello = components.build("kubedrill", components.go_version(), say) / "hello"
    with contextlib.ExitStack() as removals:
        for part, (megabytes, count) in _CONTENTS.items():
            with cache.workplace(paths.cache()) as directory:
                archive = directory / "files.tar"
                file_size = megabytes * 10**6 // count
                _write_files(archive, hello, file_size, count)
                removals.callback(docker.remove_image, NAMES[part])
                docker.import_configured(archive, NAMES[part], ['CMD ["/hello"]'])
        yield


def _write_files(target: Path, hello: Path, size: int, count: int) -> None:
    with tarfile.open(target, "w") as tar:
        oci.add(tar, "hello", hello.read_bytes(), 0o755)
        for number in range(count):
            oci.add(tar, f"files/{number}", random.randbytes(size))


def start(kubeconfig: Path) -> None:
    """Apply a Deployment for each image, and wait until all are available."""
    deployments = []
    for part, image in NAMES.items():
        deployment = workload.deployment(part, 1, spread=False)
        deployment["spec"]["template"]["spec"]["containers"][0]["image"] = image
        deployments.append(deployment)
    command = (kubectl.program(), f"--kubeconfig={kubeconfig}")
    shell.run([*command, "apply", "--filename=-"], stdin=workload.manifest(*deployments))
    wait = (
        "wait",
        "deployments",
        "--all",
        "--for=condition=Available",
        f"--timeout={_READY_TIMEOUT}",
    )
    shell.run([*command, *wait, f"--namespace={workload.NAMESPACE}"])


def measure(up: Reading, load: Callable[[Sequence[str]], None], kubeconfig: Path) -> list[Figure]:
    """Return the figures of one cluster, whose creation took `up`."""
    image_names = list(NAMES.values())
    loading = timed(lambda: load(image_names))
    starting = timed(lambda: start(kubeconfig))
    steps = [up, loading, starting]
    total = Reading(sum(step.value for step in steps), worst(steps))
    return [figure(LOADING, "s", [loading]), figure(TOTAL, "s", [total])]
