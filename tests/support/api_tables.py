"""Writes the manual's tables of events and error codes. `make docs` runs it."""

import ast
import enum
import inspect
import itertools
import re
from collections.abc import Callable, Iterable
from pathlib import Path

from protocol.error_codes import OTHER_STATUSES, ErrorCode
from protocol.event_ids import EventId
from tests.support.coordinator.eventlog_entries import raised

REFERENCE = Path(__file__).parents[2] / "docs/reference"
PAGES = (REFERENCE / "api.md", REFERENCE / "events.md")
BLOCK = re.compile(r"(<!-- generated: ([a-z-]+) -->\n).*?(<!-- end -->)", re.DOTALL)
HVLAB_IDS = range(9000, 10000)


def docstrings(kind: type[enum.Enum]) -> dict[str, str]:
    """Return the docstring of each member that has one, as a single line, by its name."""
    (definition,) = ast.parse(inspect.getsource(kind)).body
    assert isinstance(definition, ast.ClassDef)
    texts = {}
    for pair in itertools.pairwise(definition.body):
        match pair:
            case ast.Assign(targets=[ast.Name(name)]), ast.Expr(ast.Constant(str(text))):
                texts[name] = " ".join(text.split())
    return texts


def table(header: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> str:
    first, *rest = (f"| {' | '.join(cells)} |\n" for cells in (header, *rows))
    return "".join([first, "|---" * len(header) + "|\n", *rest])


def events(ids: Iterable[EventId]) -> str:
    texts = docstrings(EventId)
    rows = []
    for event in sorted(ids):
        assert event.name in texts, f"EventId.{event.name} needs a docstring"
        assert len(raised()[event]) == 1, f"EventId.{event.name} is logged at several levels"
        (level,) = raised()[event]
        rows.append((str(event.value), level, texts[event.name]))
    return table(("id", "level", "event"), rows)


def code_label(code: ErrorCode) -> str:
    return f"`{code}`" if code.win32 is None else f"`{code}` ({code.win32.value})"


def statuses(code: ErrorCode) -> str:
    return f"{code.status}, {OTHER_STATUSES[code]}" if code in OTHER_STATUSES else str(code.status)


def error_codes() -> str:
    texts = docstrings(ErrorCode)
    explained = sorted(code for code in ErrorCode if code.name in texts)
    others = sorted(set(ErrorCode) - set(explained), key=lambda code: (statuses(code), code))
    causes = ((f"{statuses(code)} {code_label(code)}", texts[code.name]) for code in explained)
    lists = (
        (status, " ".join(map(code_label, codes)))
        for status, codes in itertools.groupby(others, statuses)
    )
    return table(("status and code", "cause"), causes) + "\n" + table(("status", "others"), lists)


TABLES: dict[str, Callable[[], str]] = {
    "windows-events": lambda: events(event for event in EventId if event.value not in HVLAB_IDS),
    "hvlab-events": lambda: events(event for event in EventId if event.value in HVLAB_IDS),
    "error-codes": error_codes,
}


def regenerate(text: str) -> str:
    return BLOCK.sub(lambda block: f"{block[1]}{TABLES[block[2]]()}{block[3]}", text)


def main() -> None:
    for page in PAGES:
        page.write_text(regenerate(page.read_text(encoding="utf-8")), encoding="utf-8")


if __name__ == "__main__":
    main()
