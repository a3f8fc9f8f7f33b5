"""Parse Kubernetes quantities, such as 500m and 2Gi, and Go durations, such as 1m30s.

The grammar of quantities is in k8s.io/apimachinery/pkg/api/resource/quantity.go.
"""

from __future__ import annotations

import re

_FACTORS = {
    "n": 1e-9,
    "u": 1e-6,
    "m": 1e-3,
    "k": 1e3,
    "M": 1e6,
    "G": 1e9,
    "T": 1e12,
    "P": 1e15,
    "E": 1e18,
    "Ki": 2.0**10,
    "Mi": 2.0**20,
    "Gi": 2.0**30,
    "Ti": 2.0**40,
    "Pi": 2.0**50,
    "Ei": 2.0**60,
}
_NUMBER = r"[-+]?(?:\d+\.?\d*|\.\d+)"
_WITH_SUFFIX = re.compile(rf"(?P<number>{_NUMBER})(?P<suffix>{'|'.join(_FACTORS)})")
_WITHOUT_SUFFIX = re.compile(rf"{_NUMBER}(?:[eE][-+]?\d+)?")
_SECONDS_PER_UNIT = {"h": 3600, "m": 60, "s": 1, "ms": 0.001}
_DURATION_NUMBER = r"(\d+\.?\d*|\.\d+)"
_DURATION_UNIT = r"(ms|[hms])"
_DURATION = re.compile(f"({_DURATION_NUMBER}{_DURATION_UNIT})+")


def is_quantity(quantity: object) -> bool:
    """Return whether the API takes a value as a quantity."""
    text = str(quantity).strip()
    return bool(_WITHOUT_SUFFIX.fullmatch(text) or _WITH_SUFFIX.fullmatch(text))


def parse_quantity(quantity: object) -> float:
    """Return a quantity in its base unit, such as cores or bytes; 0 if the API would refuse it."""
    text = str(quantity).strip()
    if _WITHOUT_SUFFIX.fullmatch(text):
        return float(text)
    parts = _WITH_SUFFIX.fullmatch(text)
    if parts is None:
        return 0.0
    return float(parts["number"]) * _FACTORS[parts["suffix"]]


def is_duration(value: object) -> bool:
    """Return whether a value is a duration with units, such as '1m30s'."""
    return isinstance(value, str) and bool(_DURATION.fullmatch(value))


def parse_duration(text: str, unit: str = "s") -> float:
    """Return the seconds of '1m30s'; 0 for a text without numbers. A bare number is in `unit`."""
    parts = re.findall(f"{_DURATION_NUMBER}{_DURATION_UNIT}?", text)
    return sum(float(number) * _SECONDS_PER_UNIT[own_unit or unit] for number, own_unit in parts)
