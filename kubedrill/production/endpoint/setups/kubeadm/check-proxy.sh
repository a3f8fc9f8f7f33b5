#!/bin/sh
# Succeeds if an API server responds through this node's HAProxy.
exec curl --silent --fail --insecure --max-time 2 --output /dev/null https://localhost:8443/healthz
