"""When `invoke setup` installs mmdebstrap."""

from __future__ import annotations

from dataclasses import replace

import pytest

from kubedrill import shell
from kubedrill.host import facts, setup
from kubedrill.host.go_toolchain import Choice, Toolchain

READY = setup.Machine(
    distribution=facts.Distribution("debian", (), "bookworm"),
    root=True,
    systemd=False,
    packages=(),
    engine="answers",
    go=Choice("enough", Toolchain("go", (1, 26, 8))),
    inotify=setup.INOTIFY,
)


@pytest.mark.parametrize("closed", [True, False])
def test_mmdebstrap_is_asked_for_only_without_a_base_image(closed: bool) -> None:
    found = setup.lacking(
        engine="answers",
        unprivileged=True,
        which=lambda program: program not in ("mmdebstrap", "newuidmap"),
        exists=lambda _: True,
        closed=lambda: closed,
    )
    assert found == (("mmdebstrap", "uidmap") if closed else ())


@pytest.mark.parametrize("late", [("mmdebstrap",), ()])
def test_a_new_docker_decides_about_mmdebstrap(late: tuple[str, ...]) -> None:
    ran: list[str] = []
    seen = iter([replace(READY, engine="silent"), replace(READY, packages=late)])
    setup.setup(
        lambda: True,
        look=lambda _: next(seen),
        run=lambda argv, **_: ran.append(argv[-1]) or shell.Result(0, "", ""),
        start_engine=lambda _: ran.append("docker") or "started",
    )
    assert ran == ["docker", *(["update", *late] if late else [])]
