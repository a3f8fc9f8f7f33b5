"""List the roles and priority classes that an API server creates when it starts.

An API server waits a second after it starts to serve. Then it creates some 140 objects one after
another (pkg/registry/rbac/rest/storage_rbac.go). Objects that exist already are compared and left
as they are. Until all of them exist, controllers, scheduler and kubelets are refused. So during
`kubeadm init` the node creates all objects at once
(images/files/usr/local/sbin/kubedrill-bootstrap-objects).
"""

from __future__ import annotations

import json
from pathlib import Path

from kubedrill.images import workshop

PROGRAM = "bootstrap-objects"
# File in a node with the certificate and key from its super-admin.conf. It exists only while the
# objects are created.
RIGHTS = "/run/kubedrill-rights.pem"
# Request that creates one object, in curl's configuration format.
REQUEST = f"""\
url = "https://127.0.0.1:6443{{path}}"
cacert = "/etc/kubernetes/pki/ca.crt"
cert = "{RIGHTS}"
header = "Content-Type: application/json"
output = "/dev/null"
write-out = "%{{{{http_code}}}}\\n"
data = {{data}}
"""


def print_objects(programs: Path) -> str:
    """Return requests for all objects of a Kubernetes version, as a configuration for curl."""
    return requests(workshop.output(programs / PROGRAM))


def requests(lines: str) -> str:
    """Return a configuration for curl that creates objects.

    Args:
        lines: the output of PROGRAM. Each line is JSON, with an object and its path in the API.
    """
    entries = []
    for line in lines.splitlines():
        item = json.loads(line)
        body = json.dumps(item["object"], separators=(",", ":"))
        # Encode again, because curl reads a quoted string. curl's escapes are the same as those
        # that occur in JSON without line breaks.
        quoted_body = json.dumps(body)
        entries.append(REQUEST.format(path=item["path"], data=quoted_body))
    return "next\n".join(entries)


# Name of earlier releases.
of = print_objects
