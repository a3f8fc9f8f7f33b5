"""Split the growing output of a runbook into the lines that are new."""

from __future__ import annotations

from collections.abc import Sequence

# A program that writes to a file would hold its output back. Python ignores stdbuf. A terminal
# would serve both, but it starts pagers, which wait for a key.
UNBUFFERED = ("env", "PYTHONUNBUFFERED=1", "stdbuf", "--output=L")


class OutputCursor:
    """Remembers how much of the output has been shown.

    Attributes:
        lines_read: the number of complete lines so far.
    """

    def __init__(self) -> None:
        self.lines_read = 0
        # The last line at the previous read, which had no newline, and how much of it was shown.
        self._unfinished = ""
        self._shown_length = 0

    def advance(self, lines: Sequence[str], unfinished: str, *, has_ended: bool) -> list[str]:
        """Return what to show of the lines after `lines_read`, and of the text that follows them.

        A line without a newline, such as a prompt, is shown at the second read that finds it. What
        it gains later is shown once it stops growing, so that a row of dots stays together.
        """
        news = list(lines)
        if lines:
            news[0] = news[0][self._shown_length :]
            self.lines_read += len(lines)
            self._unfinished = ""
            self._shown_length = 0
        is_overdue = self._unfinished != "" and self._shown_length == 0
        is_due = has_ended or is_overdue or unfinished == self._unfinished
        if is_due and len(unfinished) > self._shown_length:
            news.append(unfinished[self._shown_length :])
            self._shown_length = len(unfinished)
        self._unfinished = unfinished
        return news
