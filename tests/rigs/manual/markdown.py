"""Writes the Markdown of the generated references, which are all in docs/reference."""

import re
from collections.abc import Iterable, Sequence

CODE = re.compile(r"(```.*?```|`[^`]+`)", re.DOTALL)
REFERENCE_PAGE = re.compile(r"docs/reference/([a-z-]+\.md)")


def prose(text: str) -> str:
    """Convert a help text or a docstring, in which only backticks are markup."""
    parts = CODE.split(text)
    for index in range(0, len(parts), 2):
        escaped = re.sub(r"([\\*\[\]])", r"\\\1", parts[index]).replace("<", "&lt;")
        parts[index] = REFERENCE_PAGE.sub(r"[\1](\1)", escaped)
    return "".join(parts)


def sentence(text: str) -> str:
    """End a text with a full stop, unless it is empty."""
    return text if not text or text.endswith(".") else f"{text}."


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    first, *rest = (f"| {' | '.join(map(_cell, row))} |" for row in (header, *rows))
    return "\n".join([first, "|---" * len(header) + "|", *rest])


def _cell(text: str) -> str:
    return " ".join(text.split()).replace("|", r"\|")


def unescape_bars(text: str) -> str:
    """GitHub needs a backslash before a bar in a table's code, and the site would show it."""

    def unescape(row: re.Match[str]) -> str:
        return CODE.sub(lambda code: code[0].replace(r"\|", "|"), row[0])

    return re.sub(r"^\|.*", unescape, text, flags=re.MULTILINE)


def fence(language: str, text: str) -> str:
    longest = max(map(len, re.findall(r"`+", text)), default=0)
    marks = "`" * max(3, longest + 1)
    return f"{marks}{language}\n{text.rstrip()}\n{marks}"


def code_list(names: Iterable[object]) -> str:
    return ", ".join(f"`{name}`" for name in names)
