"""Lay out text for a terminal: wrap it at words, and find the verdicts in it. Pure."""

from __future__ import annotations

import re
import unicodedata

# A command reaches to the end of its line, or to a mark that ends it in a sentence. It is never
# wrapped, since users paste it. The terminal itself continues a longer one on the next line.
_COMMAND = (
    r"`[^`]*`|(?:(?<=\$ )|(?<= # )).*"
    r"|(?:^|(?<=: )|(?<=：)|(?<=> )|(?<=\()|(?<=  ))"
    r"(?:invoke|kubedrill|kubectl|kubeadm|docker|sudo|export|apt-get|python3?|pip|curl|systemctl|mv|rm|ssh) "  # noqa: E501
    r"(?:'[^']*'|\"[^\"]*\"|(?!; (?:or|to|then|in) |\. [A-Z]|[。；]).)*"
)
_WIDE = r"[\u2e80-\u9fff][\u3000-\u303f\uff00-\uffef]*"
# A number stays with its unit.
_FIGURE = r"\(?\d[\d.]* (?:s|ms|min|%)(?!\w)[^\s\u2e80-\u9fff]*"
_PIECES = rf"\s+|(?:{_COMMAND})[^\s\u2e80-\u9fff]*|{_WIDE}|{_FIGURE}|\(?[^\s\u2e80-\u9fff]+"
# Verdicts: in capitals, at the beginning of a line, or alone in a column.
_ALONE = r"(?:^|(?<=  ))(?:{})(?=  |:|$)"
COLORS = (
    (rf"\b(?:PASS|PASSED)\b|{_ALONE.format('passed|met|ok|solved')}|^Ready\b", "bold green"),
    (rf"\b(?:FAIL|FAILED|NOT MET)\b|{_ALONE.format('failed|error')}|^NotReady\b", "bold red"),
    (
        rf"\b(?:INCONCLUSIVE|UNDECIDED)\b|{_ALONE.format('inconclusive|undecided|warning|interrupted')}",
        "bold yellow",
    ),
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
    return "\n".join(_wrapped(line, width, indent) for line in text.split("\n"))


def _wrapped(line: str, width: int, indent: int) -> str:
    if indent + width_of(line) <= width:
        return line
    lead = re.match(r" *(?:-> |- |\S+  +(?=\S))?", line)
    hanging = " " * min(indent + (lead.end() if lead else 0), width // 3)
    lines, used, gap = [""], indent, ""
    for piece in re.findall(_PIECES, line):
        if piece.isspace():
            gap = piece
            continue
        if lines[-1].strip() not in ("", "->", "$") and used + len(gap) + width_of(piece) > width:
            lines.append(hanging)
            used, gap = len(hanging), ""
        lines[-1] += gap + piece
        used, gap = used + len(gap) + width_of(piece), ""
    return "\n".join(lines)


def printable(text: str) -> str:
    """Return a line of the user's text without characters that would steer a terminal."""
    return "".join(letter if letter.isprintable() else " " for letter in text)


def markdown(text: str) -> str:
    """Return a line of the user's text that stays text in Markdown, also in a table,
    and mentions nobody.
    """
    return (
        re.sub(r"[\\`*_\[\]<>|&~$#!]", r"\\\g<0>", printable(text))
        .replace("@", "@&#8203;")
        .replace("://", ":&#8203;//")
    )
