"""An operator on kopf: each ConfigMap with the label `mirror` gets its word as an annotation."""

import kopf


@kopf.on.startup()
def configure(settings, **_):
    settings.posting.enabled = False


@kopf.on.event("configmaps", labels={"mirror": "yes"})
def mirror(body, patch, **_):
    patch.metadata.annotations["mirrored"] = body["data"]["word"]
