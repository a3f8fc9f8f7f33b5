"""Replace the keys in an EncryptionConfiguration, so that no real key reaches a test cluster."""

from __future__ import annotations

import base64
import hashlib
from typing import Any

import yaml

from kubedrill.system.documents import loading
from kubedrill.system.documents.limits import Allowance, Malformed


def replace_keys(text: str) -> tuple[str, set[str]]:
    """Return the YAML text with dummy keys, and the set of these dummy keys.

    A text that is no EncryptionConfiguration is returned unchanged, with an empty set. Each dummy
    key depends only on its position, so that loading the same file twice gives identical settings.
    """
    try:
        document = loading.load(text, Allowance("the EncryptionConfiguration"))
        keys = _list_keys(document)
        for number, key in enumerate(keys):
            digest = hashlib.sha256(f"kubedrill {number}".encode()).digest()
            key["secret"] = base64.b64encode(digest).decode()
    except (Malformed, LookupError, TypeError, AttributeError):  # another kind of file
        return text, set()
    if not keys:
        return text, set()
    return yaml.safe_dump(document), {key["secret"] for key in keys}


def _list_keys(document: dict[str, Any]) -> list[dict[str, Any]]:
    keys = []
    for resource in document["resources"]:
        for provider in resource["providers"]:
            # A provider has one entry, such as {"aescbc": {"keys": [...]}}.
            for settings in provider.values():
                keys += (settings or {}).get("keys", ())
    return keys
