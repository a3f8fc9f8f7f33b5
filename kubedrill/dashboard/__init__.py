"""A live, read-only page of a cluster and its running drill: `invoke dashboard`."""

from __future__ import annotations

import os
import sys
import webbrowser
from collections.abc import Callable

from kubedrill.clusters import cluster
from kubedrill.dashboard.feed import Feed
from kubedrill.dashboard.hub import Hub
from kubedrill.dashboard.server import Server
from kubedrill.providers.base import Provider
from kubedrill.system import dry_run, paths


def show(
    provider: Provider, name: str, port: int, tell: Callable[[str], None], *, browser: bool
) -> None:
    """Serve the page of a cluster until Ctrl-C.

    Args:
        port: a port of 127.0.0.1; 0 for any free one.
        browser: open the page in a browser, if there is a screen.
    """
    cluster.attach(provider, name)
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
            server.serve_forever(0.1)
        except KeyboardInterrupt:
            tell("the dashboard has stopped")
        finally:
            feed.stop()


def _has_screen() -> bool:
    return sys.platform == "darwin" or "DISPLAY" in os.environ or "WAYLAND_DISPLAY" in os.environ
