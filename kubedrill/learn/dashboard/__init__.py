"""The command `dashboard`: a live, read-only web page of a cluster and its running drill.

The page is divided into named "sections", such as `nodes` and `pods`. The `Feed` computes them in
background threads, and publishes them to the `Hub`, from which the `Server` streams them to
browsers. Begin with `feed.py`. Times are Unix timestamps, unless a module says otherwise.
"""

from __future__ import annotations

import os
import sys
import webbrowser
from collections.abc import Callable

from kubedrill.cluster.nodes.base import Provider
from kubedrill.cluster.operate import cluster
from kubedrill.learn.dashboard.feed import Feed
from kubedrill.learn.dashboard.hub import Hub
from kubedrill.learn.dashboard.server import Server
from kubedrill.system import dry_run, paths


def show(
    provider: Provider, name: str, port: int, tell: Callable[[str], None], *, browser: bool
) -> None:
    """Serve the page of the cluster `name` until Ctrl-C.

    Args:
        browser: open the page in a browser, if there is a graphical display.
    """
    cluster.attach(provider, name)  # raises if the cluster does not exist
    hub = Hub()
    with Server(hub, port) as server:
        dry_run.stop_before_change()
        feed = Feed(provider, name, paths.state() / "runs", hub)
        feed.start()
        tell(f"the dashboard of {name} is at {server.url} (Ctrl-C stops it)")
        try:
            # Without a screen, a text browser might open and take over the terminal.
            if browser and _has_screen():
                webbrowser.open(server.url)
            server.serve_forever(poll_interval=0.1)
        except KeyboardInterrupt:
            tell("the dashboard has stopped")
        finally:
            feed.stop()


def _has_screen() -> bool:
    return sys.platform == "darwin" or "DISPLAY" in os.environ or "WAYLAND_DISPLAY" in os.environ
