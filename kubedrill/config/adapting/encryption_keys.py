"""Replace the keys in an API server's EncryptionConfiguration. Pure."""

from __future__ import annotations

import base64
import hashlib
from typing import Any

import yaml


def replace_all(text: str) -> tuple[str, set[str]]:
    """Return an EncryptionConfiguration with other keys, and these keys. Any other text stays.

    A key follows from its position alone, so that the same file always gives the same cluster.
    """
    try:
        document = yaml.safe_load(text)
        keys = _list_keys(document)
        for number, key in enumerate(keys):
            digest = hashlib.sha256(f"kubedrill {number}".encode()).digest()
            key["secret"] = base64.b64encode(digest).decode()
    except (yaml.YAMLError, LookupError, TypeError, AttributeError):  # another kind of file
        return text, set()
    if not keys:
        return text, set()
    return yaml.safe_dump(document), {key["secret"] for key in keys}


def _list_keys(document: dict[str, Any]) -> list[dict[str, Any]]:
    keys = []
    for resource in document["resources"]:
        for provider in resource["providers"]:
            for settings in provider.values():
                keys += (settings or {}).get("keys", ())
    return keys
