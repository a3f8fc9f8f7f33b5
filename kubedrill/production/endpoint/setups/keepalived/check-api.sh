#!/bin/sh
# Succeeds if this node's API server is ready. It ends before the next check is due.
exec curl --silent --fail --insecure --max-time 0.9 --output /dev/null https://localhost:6443/readyz
