"""Record an application's rows and pods for the judge, during events or during a drill."""

import contextlib
from collections.abc import Iterator
from dataclasses import replace

from kubedrill.apps.rehearsal.install.installation import Installed
from kubedrill.apps.rehearsal.play import pod_history
from kubedrill.drill.run.lab import Lab


@contextlib.contextmanager
def observe(lab: Lab, installed: Installed) -> Iterator[None]:
    """Watch the pods during a block, at whose end sampling must have ended.

    Afterwards, the run gets the samples that do not come from its probe pod.
    """
    application = installed.application
    plan = installed.plan
    services = lab.services
    services.declare(
        replace(services.declared, rows=plan.rows.all, limits=plan.limits, advice=plan.advice)
    )
    with pod_history.record_pods(lab, application.selector, application.history):
        try:
            yield
        finally:
            pods = tuple(application.list_pod_histories())
            unwatched = tuple(application.history.list_unwatched(lab.now()))
            services.declare(replace(services.declared, pods=pods, unwatched=unwatched))
    for source in application.sources.values() if lab.monitor.samples() else ():
        lab.monitor.add_samples(source.probe, source.collect())
