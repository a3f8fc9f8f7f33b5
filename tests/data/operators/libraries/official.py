"""A controller on Python's official client."""

import contextlib
import os
import time

import urllib3
from kubernetes import client, config, watch

NAME = os.environ["NAME"]
timeout = {"_request_timeout": 60} if NAME.endswith("-cured") else {}
config.load_incluster_config()
api = client.CoreV1Api()
while True:
    with contextlib.suppress(client.ApiException, urllib3.exceptions.HTTPError):
        for event in watch.Watch().stream(api.list_namespaced_config_map, "default", **timeout):
            if event["object"].metadata.name == "word":
                patch = {"metadata": {"annotations": {NAME: event["object"].data["word"]}}}
                api.patch_namespaced_secret("echo", "default", patch, **timeout)
    time.sleep(1)
