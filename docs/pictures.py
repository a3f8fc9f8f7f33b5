"""Take the manual's pictures from real runs. Needs Chromium and its driver.

    python docs/pictures.py                  run two drills and a rehearsal, and take their pictures
    python docs/pictures.py RUN_DIRECTORY    take the picture of a report again, from a stored run

The picture of a comparison needs its directory. It is from
`scenario endpoint-failover --compare endpoint=kubeadm,keepalived`.

Run it in the root of a checkout.
"""

import re
import shutil
import sys
import tempfile
from pathlib import Path

from selenium.webdriver import Chrome, ChromeOptions
from selenium.webdriver.chrome.service import Service

from kubedrill.cluster.operate import cluster
from kubedrill.drill.report.page import render
from kubedrill.drill.report.summary import stored
from kubedrill.drill.results import run_files
from kubedrill.learn.dashboard.feed import Feed
from kubedrill.learn.dashboard.hub import Hub
from kubedrill.learn.dashboard.server import Server
from kubedrill.system import parallel, paths, shell
from kubedrill.system.terminal.console import Console
from kubedrill.system.wait import until

NAME = "demo"
WIDTH = 1240
# The picture of each drill's report.
PICTURES = {"ha-failover": "timeline", "drain": "report", "rehearse": "rehearsal"}


def main() -> None:
    """Create a cluster, take the pictures, and remove the cluster."""
    if len(sys.argv) > 1:
        with browser() as chrome:
            photograph_report(chrome, Path(sys.argv[1]))
        return
    if NAME in cluster.local_platform(Console()).provider.clusters():
        sys.exit(f"a cluster '{NAME}' exists, which this script would break and delete")
    with browser() as chrome:
        try:
            kubedrill("up", "--control-planes", "3", "--name", NAME)
            failover = run_failover(chrome)
            kubedrill("down", "--name", NAME)
            kubedrill("up", "--name", NAME)  # the cluster of start/first-drill.md
            drain = run_drain()
        finally:
            kubedrill("down", "--name", NAME)
        photograph_report(chrome, failover)
        photograph_report(chrome, drain)
        photograph_report(chrome, run_rehearsal())


def run_failover(chrome: Chrome) -> Path:
    """Run ha-failover, and photograph the dashboard while etcd has no quorum."""
    hub = Hub()
    feed = Feed(cluster.local_platform(Console()).provider, NAME, paths.state() / "runs", hub)
    with Server(hub, 0) as server, parallel.ThreadPool(2) as pool:
        feed.start()
        pool.start(server.serve_forever, 0.1)
        try:
            resize(chrome, 800)
            chrome.get(server.url)
            drill = pool.start(run_drill, "ha-failover")
            text = until(
                lambda: str(chrome.find_element("tag name", "main").get_property("innerText")),
                lambda text: (shows_lost_quorum(text) or drill.done(), "the API is not down yet"),
                within=300,
                every=1,
                what="the lost quorum on the dashboard",
            )
            if not shows_lost_quorum(text):
                sys.exit("ha-failover ended before etcd lost its quorum; is your machine busy?")
            photograph(chrome, "dashboard", down_to=".pair")
            chrome.get("about:blank")
        finally:
            server.shutdown()
            feed.stop()
        return drill.result()


def shows_lost_quorum(text: str) -> bool:
    """Return whether the dashboard shows two faults, and five seconds without an API."""
    is_long = re.search(r"down ([5-9]\.\d|\d\d) s", text.partition("API of")[0])
    return text.count("Broken now") == 2 and bool(is_long)


def run_drain() -> Path:
    """Run the failing drill of start/first-drill.md."""
    node = cluster.attach(cluster.local_platform(Console()).provider, NAME).node("control-plane-1")
    container = ["--image=kubedrill.local/hello:1", "--port=8080"]
    for words in (
        ["create", "deployment", "web", *container, "--", "sh", "-c", "sleep 5; exec hello"],
        ["expose", "deployment", "web", "--port=8080"],
        ["rollout", "status", "deployment", "web"],
    ):
        node.run(["kubectl", "--kubeconfig=/etc/kubernetes/admin.conf", *words], timeout=90)
    return run_drill("drain", "--service", "default/web:8080/", "--within", "default/web 0s")


def run_rehearsal() -> Path:
    """Run the rehearsal of guides/application.md, which creates a cluster of its own."""
    return keep_run("rehearse", "rehearse", "--chart", "examples/web", "--event", "drain")


def run_drill(drill: str, *flags: str) -> Path:
    """Run a drill on the cluster of this script."""
    return keep_run(drill, "scenario", drill, *flags, "--name", NAME)


def keep_run(drill: str, *words: str) -> Path:
    """Run a command, whatever its verdict, and return the directory of the run that it stores."""
    runs = paths.state() / "runs"
    before = set(runs.glob(f"*-{drill}"))
    kubedrill(*words, check=False)
    (folder,) = set(runs.glob(f"*-{drill}")) - before
    return folder


def kubedrill(*words: str, check: bool = True) -> None:
    """Run a command of kubedrill, and print its output."""
    command = [sys.executable, "-m", "kubedrill", *words]
    sys.stdout.write(shell.run(command, timeout=900, check=check).output)


def photograph_report(chrome: Chrome, folder: Path) -> None:
    """Photograph the summary, the timeline and the first explained outage of a stored run."""
    if (folder / "comparison.json").exists():
        resize(chrome, 800)
        chrome.get((folder / "index.html").resolve().as_uri())
        photograph(chrome, "comparison", down_to=".spread tbody:nth-of-type(7)")
        return
    run = run_files.load(folder)
    if run.drill not in PICTURES:
        sys.exit(f"the manual has no picture of {run.drill}, only of {', '.join(PICTURES)}")
    samples = {lane.name: run_files.read_samples(folder, lane.name) for lane in run.lanes}
    with tempfile.TemporaryDirectory() as scratch:
        page = Path(scratch, "index.html")
        page.write_text(render(run, samples, stored.read(run, folder)))
        resize(chrome, 800)
        chrome.get(page.as_uri())
        until(
            lambda: chrome.find_element("id", "timeline").get_attribute("data-drawn"),
            lambda drawn: (drawn == "yes", "not drawn yet"),
            within=60,
            what="the timeline",
        )
        photograph(chrome, PICTURES[run.drill], down_to=".incident[open]")


def photograph(chrome: Chrome, name: str, *, down_to: str) -> None:
    """Save the page from its top to the end of the element with a CSS selector."""
    box = chrome.find_element("css selector", down_to).rect
    resize(chrome, int(box["y"] + box["height"]))
    chrome.save_screenshot(f"docs/pictures/{name}.png")


def resize(chrome: Chrome, height: int) -> None:
    """Set the height of the window's content, in pixels."""
    size = {"width": WIDTH, "height": height, "deviceScaleFactor": 1, "mobile": False}
    chrome.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)


def browser() -> Chrome:
    """Start a Chromium without a window."""
    options = ChromeOptions()
    options.binary_location = shutil.which("chromium") or ""
    for flag in ("--headless=new", "--no-sandbox", "--disable-gpu", "--hide-scrollbars"):
        options.add_argument(flag)
    return Chrome(options=options, service=Service(shutil.which("chromedriver") or ""))


if __name__ == "__main__":
    main()
