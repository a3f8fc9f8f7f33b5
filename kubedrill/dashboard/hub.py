"""Keep the current sections of the page, and pass changes to waiting browsers."""

from __future__ import annotations

import json
import threading


class Hub:
    """The current sections of the page. Versions let each browser get only what has changed."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._version = 0
        # For each section, the version of its last change, and its JSON.
        self._sections: dict[str, tuple[int, str]] = {}
        self._closed = False

    def publish(self, section: str, content: object) -> None:
        """Set the content of a section. Browsers are only notified if the content has changed."""
        text = json.dumps(content, separators=(",", ":"))
        with self._changed:
            _, old_text = self._sections.get(section, (0, ""))
            if text == old_text:
                return
            self._version += 1
            self._sections[section] = (self._version, text)
            self._changed.notify_all()

    def since(self, version: int, timeout: float) -> tuple[int, dict[str, str]] | None:
        """Wait for changes since a version.

        Args:
            version: the version that the last call returned; 0 in the first call, to get all
                sections.
            timeout: seconds to wait at most.

        Returns:
            (version, {name: JSON} of the changed sections). Without a change in time, there are no
            sections. None if the hub is closed.
        """
        with self._changed:
            self._changed.wait_for(lambda: self._version > version or self._closed, timeout)
            if self._closed:
                return None
            changes = {}
            for name, (changed_in, text) in self._sections.items():
                if changed_in > version:
                    changes[name] = text
            return self._version, changes

    def close(self) -> None:
        """Close the hub, and end all waiting calls."""
        with self._changed:
            self._closed = True
            self._changed.notify_all()
