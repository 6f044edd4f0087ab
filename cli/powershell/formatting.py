"""Objects as text: tables with the columns of their kind, lists of properties, errors."""

from collections.abc import Iterable, Sequence
from itertools import groupby
from typing import Any

from cli.powershell.values import Names, Record, text

WIDTH = 120
TABLE_MAX = 4
"""An object without columns of its own is a list if it has more properties than that."""

DOTS = "..."
Column = tuple[str, Sequence[Any]]


def laid_out(values: Iterable[Any], width: int = WIDTH) -> str:
    """What a person sees of these values, each line with its end; neighbours of a kind together."""
    parts = []
    for kind, group in groupby(values, shape):
        several = list(group)
        if kind is None:
            parts.append("".join(f"{text(one)}\n" for one in several))
        elif kind[0] == "list":
            parts.append(listed([properties(one) for one in several]))
        else:
            rows = [properties(one) for one in several]
            parts.append(
                table([(name, [row.get(name) for row in rows]) for name in kind[1:]], width)
            )
    return "".join(parts)


def shape(value: Any) -> tuple[str, ...] | None:
    """How a value is shown: None as text, else as a table with these columns, or as a list."""
    match value:
        case Record(kind="ErrorRecord"):
            return None
        case Record(columns=()) if len(value.fields) > TABLE_MAX:
            return ("list",)
        case Record():
            return ("table", *(value.columns or value.fields))
        case Names():
            return ("table", "Name", "Value")
        case _:
            return None


def properties(value: Any) -> Names:
    """The properties of an object; a table has a name and a value, anything else a value."""
    match value:
        case Record():
            return value.fields
        case Names():
            return Names({"Name": list(value), "Value": list(value.values())})
        case _:
            return Names({"Value": value})


def cell(value: Any) -> str:
    """The value inside a table or a list: one line."""
    shown = "{" + ", ".join(map(text, value)) + "}" if isinstance(value, list) else text(value)
    return " ".join(shown.splitlines())


def table(columns: Sequence[Column], width: int = WIDTH) -> str:
    """Names over dashes over values; numbers end at the right, what is too long ends in dots."""
    shown = [[name, "-" * len(name), *map(cell, values)] for name, values in columns]
    widths = [max(map(len, column)) for column in shown]
    while sum(widths) + len(widths) > width and max(widths) > len(DOTS):
        widths[widths.index(max(widths))] -= 1
    right = [bool(values) and all(map(is_number, values)) for _, values in columns]
    lines = []
    for row in zip(*shown, strict=True):
        cells = [
            fitted(value, size).rjust(size) if to_right else fitted(value, size).ljust(size)
            for value, size, to_right in zip(row, widths, right, strict=True)
        ]
        lines.append(" ".join(cells).rstrip())
    return "\n" + "\n".join(lines) + "\n\n"


def is_number(value: Any) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)


def fitted(value: str, width: int) -> str:
    return value if len(value) <= width else value[: width - len(DOTS)] + DOTS


def listed(rows: Iterable[Names]) -> str:
    """A line for each property, and an empty one behind each object."""
    parts = []
    for row in rows:
        longest = max((len(text(name)) for name in row), default=0)
        parts += [f"{text(name):<{longest}} : {cell(value)}\n" for name, value in row.items()]
        parts.append("\n")
    return "\n" + "".join(parts)


def error_text(error: Record) -> str:
    """An error as the field prints it: who, what, where, and by which name to look for it."""
    fields = error.fields
    who = f"{fields['Command']} : " if fields["Command"] else ""
    lines = [f"{who}{text(fields['Exception'])}"]
    if fields["Place"]:
        lines.append(f"At {fields['Place']}")
    lines.append(f"    + FullyQualifiedErrorId : {fields['FullyQualifiedErrorId']}")
    return "\n".join(lines)
