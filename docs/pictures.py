"""Take the manual's pictures: ha-failover in a terminal and on the dashboard, its report, and a lab.

Run it in the root of a checkout: python docs/pictures.py. It needs Chromium, its driver, and `script`.
"""

from __future__ import annotations

import io
import re
import shlex
import shutil
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from rich.console import Console as RichConsole
from rich.terminal_theme import MONOKAI
from rich.text import Text
from selenium.webdriver import Chrome, ChromeOptions
from selenium.webdriver.chrome.service import Service

from kubedrill.clusters import cluster
from kubedrill.dashboard.feed import Feed
from kubedrill.dashboard.hub import Hub
from kubedrill.dashboard.server import Server
from kubedrill.system import live_line, paths, shell
from kubedrill.system.wait import until
from kubedrill.terminal.console import Console

NAME = "demo"
WIDTH, COLUMNS, ROWS = 1280, 100, 30
LAB = "no-room"


def main() -> None:
    """Create a cluster, take the pictures, and remove the cluster."""
    if NAME in cluster.lab(Console()).provider.clusters():
        sys.exit(f"a cluster '{NAME}' exists, which this script would break and delete")
    try:
        on_terminal("up", "--control-planes", "3")
        with ThreadPoolExecutor(1) as pool, browser() as chrome:
            drill = pool.submit(on_terminal, "scenario", "ha-failover")
            photograph_dashboard(chrome)
            photograph_terminal(chrome, "drill", drill.result())
            newest = max((paths.state() / "runs").glob("*-ha-failover"))
            photograph(chrome, (newest / "index.html").as_uri(), "report", 1600)
            on_terminal("down")
            on_terminal("up")
            # The picture must not give the solution away.
            photograph_terminal(chrome, "lab", on_terminal("course", "--break", LAB) + on_terminal("course", "--check"))
    finally:
        on_terminal("down")


def photograph_dashboard(chrome: Chrome) -> None:
    """Wait until the drill has broken something, and take the picture then."""
    hub = Hub()
    feed = Feed(cluster.lab(Console()).provider, NAME, paths.state() / "runs", hub)
    with Server(hub, 0) as server, ThreadPoolExecutor(1) as pool:
        feed.start()
        pool.submit(server.serve_forever, 0.1)
        try:
            chrome.get(server.url)
            until(
                lambda: chrome.find_element("tag name", "body").text,
                lambda text: ("kill the node" in text, "nothing is broken yet"),
                within=300,
                what="the fault on the dashboard",
            )
            photograph(chrome, "", "dashboard", 900)
        finally:
            server.shutdown()
            feed.stop()


def on_terminal(*words: str) -> str:
    """Run kubedrill in a terminal, and return the lines that stay on it, with their colors."""
    line = f"stty cols {COLUMNS} rows {ROWS}; {shlex.join([sys.executable, '-m', 'kubedrill', *words])}"
    command = ["script", "--quiet", "--command", line, "/dev/null"]
    said = shell.run(command, env={"TERM": "xterm", "KUBEDRILL_NAME": NAME}, timeout=900, check=False).stdout
    # The live line begins with a carriage return, which has become a line break here.
    erase = re.escape(live_line.ERASE.replace("\r", "\n"))
    said = re.sub(rf"(?:{erase}.*)*{erase}", "", said)
    return f"$ kubedrill {shlex.join(words)}\n{said}"


def photograph_terminal(chrome: Chrome, name: str, text: str) -> None:
    """Take a picture of the last screen of a terminal."""
    lines = text.replace(str(Path.home()), "~").rstrip().splitlines()[-ROWS:]
    screen = RichConsole(record=True, width=COLUMNS, file=io.StringIO(), force_terminal=True)
    screen.print(Text.from_ansi("\n".join(lines)), overflow="fold")
    style = "margin: 0; padding: 24px; font: 15px/20px monospace; color: {foreground}; background: {background}"
    html = f'<!doctype html><meta charset="utf-8"><body style="{style}"><pre style="margin: 0; font: inherit">{{code}}'
    with tempfile.TemporaryDirectory() as folder:
        page = Path(folder) / "terminal.html"
        page.write_text(screen.export_html(theme=MONOKAI, code_format=html, inline_styles=True))
        chrome.get(page.as_uri())
        photograph(chrome, "", name, 20 * len(lines) + 48, width=960)


def photograph(chrome: Chrome, url: str, name: str, height: int, width: int = WIDTH) -> None:
    """Save a picture of a page, or of the page that is shown."""
    size = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
    chrome.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
    if url:
        chrome.get(url)
    target = Path("docs/pictures") / f"{name}.png"
    target.parent.mkdir(exist_ok=True)
    chrome.save_screenshot(str(target))


def browser() -> Chrome:
    """A Chromium without a window."""
    options = ChromeOptions()
    options.binary_location = shutil.which("chromium") or ""
    for flag in ("--headless=new", "--no-sandbox", "--disable-gpu", "--hide-scrollbars"):
        options.add_argument(flag)
    return Chrome(options=options, service=Service(shutil.which("chromedriver") or ""))


if __name__ == "__main__":
    main()
