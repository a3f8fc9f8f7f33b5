"""Plain YAML text that Kubernetes' programs take for a number or a boolean, but PyYAML for text.

PyYAML writes such text without quotes, unless it is told otherwise. kubectl and kubeadm then refuse
the whole file.
"""

from __future__ import annotations

import re

# 1e-3, .5e3, 0o17, n. See resolve() in sigs.k8s.io/yaml/goyaml.v2
NEEDS_QUOTES = re.compile(r"[yYnN]|[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)[eE][-+]?[0-9]+|[-+]?0o[0-7]+")
