"""Pass the content of the dashboard from the threads that compute it to waiting browsers.

The dashboard is a live web page that is divided into named "sections", such as `nodes` and `pods`.
The `Hub` holds the current JSON of each section.
"""

from __future__ import annotations

import json
import threading


class Hub:
    """The current sections of the page. This class is thread-safe.

    Every change increments a version number, so each browser can fetch only what is new to it.
    """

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
        """Wait until a section has changed after `version`, and return the changes.

        Args:
            version: the version that the last call returned; 0 in the first call, to get all
                sections.
            timeout: seconds to wait at most.

        Returns:
            The current version, and the JSON of each changed section by name (none after a
                timeout). None if the hub is closed.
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
