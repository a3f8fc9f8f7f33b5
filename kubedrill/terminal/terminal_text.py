"""Lay out text for a terminal: wrap it at words, and find the verdicts in it. Pure."""

from __future__ import annotations

import re
import unicodedata

# A command reaches to the end of its line, or to a mark that ends it in a sentence. It is never
# wrapped, since users paste it. The terminal itself continues a longer one on the next line.
_COMMAND = (
    # In backticks, or after a prompt.
    r"`[^`]*`|(?:(?<=\$ )|(?<= # )).*"
    # Or a known program at the start of a line, a clause or a column,
    r"|(?:^|(?<=: )|(?<=：)|(?<=> )|(?<=\()|(?<=  ))"
    r"(?:invoke|kubedrill|kubectl|kubeadm|docker|sudo|export|apt-get|python3?|pip|curl|systemctl"
    r"|mv|rm|ssh) "
    # with its arguments.
    r"(?:'[^']*'|\"[^\"]*\"|(?!; (?:or|to|then|in) |\. [A-Z]|[。；]).)*"
)
# A Chinese character, with the punctuation that follows it.
_WIDE = r"[\u2e80-\u9fff][\u3000-\u303f\uff00-\uffef]*"
# A number stays with its unit.
_FIGURE = r"\(?\d[\d.]* (?:s|ms|min|%)(?!\w)[^\s\u2e80-\u9fff]*"
# Spaces, and the pieces of a line that are never split. The last alternative is an ordinary word.
_PIECES = rf"\s+|(?:{_COMMAND})[^\s\u2e80-\u9fff]*|{_WIDE}|{_FIGURE}|\(?[^\s\u2e80-\u9fff]+"
# Verdicts: in capitals, at the beginning of a line, or alone in a column.
_ALONE = r"(?:^|(?<=  ))(?:{})(?=  |:|$)"
_GOOD_WORD = _ALONE.format("passed|met|ok|solved")
_BAD_WORD = _ALONE.format("failed|error")
_DOUBTFUL_WORD = _ALONE.format("inconclusive|undecided|warning|interrupted")
# Patterns, each with its style in rich's notation.
COLORS = (
    (rf"\b(?:PASS|PASSED)\b|{_GOOD_WORD}|^Ready\b", "bold green"),
    (rf"\b(?:FAIL|FAILED|NOT MET)\b|{_BAD_WORD}|^NotReady\b", "bold red"),
    (rf"\b(?:INCONCLUSIVE|UNDECIDED)\b|{_DOUBTFUL_WORD}", "bold yellow"),
    (r"^  on purpose  .*", "dim"),
    (r"^-- \w+$|^(?:A colleague reports|同事反映|Your task|你的任务)[\s\S]*", "bold"),
)


def width_of(text: str) -> int:
    """Return how many columns a text takes."""
    return sum(2 if unicodedata.east_asian_width(letter) in "WF" else 1 for letter in text)


def wrapped(text: str, width: int, indent: int = 0) -> str:
    """Wrap each line of a text at spaces, and between Chinese characters.

    Args:
        indent: columns that are taken before the text. Further lines begin below its first word.
    """
    return "\n".join(_wrap_line(line, width, indent) for line in text.split("\n"))


def _wrap_line(line: str, width: int, indent: int) -> str:
    if indent + width_of(line) <= width:
        return line
    # Further lines begin below the text that follows an arrow, a bullet or a first column.
    marker = re.match(r" *(?:-> |- |\S+  +(?=\S))?", line)
    marker_width = marker.end() if marker else 0
    hanging_indent = " " * min(indent + marker_width, width // 3)
    lines = [""]
    used_columns = indent
    spaces = ""
    for piece in re.findall(_PIECES, line):
        if piece.isspace():
            spaces = piece
            continue
        has_text = lines[-1].strip() not in ("", "->", "$")
        if has_text and used_columns + len(spaces) + width_of(piece) > width:
            lines.append(hanging_indent)
            used_columns = len(hanging_indent)
            spaces = ""
        lines[-1] += spaces + piece
        used_columns += len(spaces) + width_of(piece)
        spaces = ""
    return "\n".join(lines)


def printable(text: str) -> str:
    """Return a line of the user's text without characters that would steer a terminal."""
    return "".join(letter if letter.isprintable() else " " for letter in text)


def markdown(text: str) -> str:
    """Escape a line of the user's text for Markdown, including its tables."""
    escaped = re.sub(r"[\\`*_\[\]<>|&~$#!]", r"\\\g<0>", printable(text))
    # A space of zero width keeps GitHub from making mentions and links.
    return escaped.replace("@", "@&#8203;").replace("://", ":&#8203;//")
