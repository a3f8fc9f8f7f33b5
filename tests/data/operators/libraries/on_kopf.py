"""A controller on kopf. It writes to the ConfigMap itself, so that kopf's own client does."""

import os

import kopf

NAME = os.environ["NAME"]


@kopf.on.startup()
def configure(settings, **_):
    settings.posting.enabled = False
    settings.scanning.disabled = True
    if NAME.endswith("-cured"):
        settings.watching.client_timeout = 60
        settings.networking.request_timeout = 30


@kopf.on.event("configmaps", labels={"role": "word"})
def mirror(body, patch, **_):
    if body.metadata.annotations.get(NAME) != body["data"]["word"]:
        patch.metadata.annotations[NAME] = body["data"]["word"]
