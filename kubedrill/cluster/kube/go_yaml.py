"""A pattern for the strings that must be quoted in YAML for Kubernetes' Go programs.

Go's YAML parser reads some unquoted words as numbers or booleans, whereas PyYAML regards them as
strings and writes them without quotes. kubectl and kubeadm would then refuse the whole file.
"""

from __future__ import annotations

import re

_BOOLEAN = r"[yYnN]"
_FLOAT_WITH_EXPONENT = r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)[eE][-+]?[0-9]+"  # 1e-3, .5e3
_OCTAL = r"[-+]?0o[0-7]+"  # 0o17
# See resolve() in sigs.k8s.io/yaml/goyaml.v2
NEEDS_QUOTES = re.compile(f"{_BOOLEAN}|{_FLOAT_WITH_EXPONENT}|{_OCTAL}")
