"""Derives mutants from a script: drops a check, a wait or a parameter, or swaps two steps.

The rules read lines, so a script has one statement on a line, indents its blocks, writes operators
in lower case, and puts positional arguments first.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise

CHECK = re.compile(r"\s*(if \(|\$ErrorActionPreference =)")
FILTER = re.compile(r" \| Where-Object (\{[^}]*\}|\w+ -\w+ [^\s)]+)")
WAIT = re.compile(r"\s*(while \(|Start-Sleep |.*\| Wait-Job)")
WAIT_SWITCH = re.compile(r" -Wait(?! \d)( -Timeout \d+)?")
PARAMETER = re.compile(
    r""" -[A-Z]\w+(:\S+| "[^"]*"| '[^']*'| \([^)]*\)[.\w]*| [$\w][^\s)]*)?""",
)
ASSIGNMENT = re.compile(r"\s*(\$\w+) = ")


@dataclass(frozen=True, slots=True)
class Mutant:
    name: str
    text: str


def derive_mutants(script: str, text: str) -> list[Mutant]:
    """Return all mutants of a script. A name has the script, the line and the change."""
    lines = text.splitlines(keepends=True)
    changes = [*_drop_statements(lines), *_drop_parts(lines), *_swap_steps(lines)]
    return [
        Mutant(f"{script}:{index + 1}:{change}", "".join(mutated))
        for index, change, mutated in sorted(changes)
    ]


Change = tuple[int, str, list[str]]
"""The index of the first changed line, the name of the change, and the mutant's lines."""


def _drop_statements(lines: list[str]) -> Iterator[Change]:
    for index, line in enumerate(lines):
        for change, pattern in (("no-check", CHECK), ("no-wait", WAIT)):
            if pattern.match(line):
                yield index, change, lines[:index] + lines[_end_of(lines, index) :]


def _drop_parts(lines: list[str]) -> Iterator[Change]:
    for index, line in enumerate(lines):
        if line.startswith(("#", "param(")):
            continue
        parts = {match.start(): match for match in PARAMETER.finditer(line)}
        # -Timeout is refused without -Wait, so it goes too.
        parts |= {match.start(): match for match in WAIT_SWITCH.finditer(line)}
        named = [("no" + re.split("[ :]", part[0])[1], part) for part in parts.values()]
        named += [("no-filter", part) for part in FILTER.finditer(line)]
        for change, part in named:
            shorter = line[: part.start()] + line[part.end() :]
            yield index, change, [*lines[:index], shorter, *lines[index + 1 :]]


def _swap_steps(lines: list[str]) -> Iterator[Change]:
    """Swap each step with the next of its block, unless that needs a variable set on the way."""
    for block in _blocks(lines, 0, len(lines)):
        steps = [start for start in block if _is_step(lines[start])]
        for first, second in pairwise(steps):
            first_end = _end_of(lines, first)
            second_end = _end_of(lines, second)
            later = lines[second:second_end]
            assigned = [match[1] for match in map(ASSIGNMENT.match, lines[first:second]) if match]
            if not set(assigned) & set(re.findall(r"\$\w+", "".join(later))):
                swapped = later + lines[first_end:second] + lines[first:first_end]
                yield first, "swap", lines[:first] + swapped + lines[second_end:]


def _is_step(line: str) -> bool:
    """An assignment is a step only if it starts a job."""
    if line.startswith(("#", "param(")):
        return False
    return not ASSIGNMENT.match(line) or "-AsJob" in line


def _blocks(lines: list[str], start: int, end: int) -> Iterator[list[int]]:
    """Yield the first lines of the statements of each block."""
    starts = []
    while start < end:
        statement_end = _end_of(lines, start)
        if not lines[start].lstrip().startswith(("catch", "finally")):
            starts.append(start)
        if statement_end > start + 1:
            body_end = _closing_line(lines, start)
            yield from _blocks(lines, start + 1, body_end)
            statement_end = body_end + 1
        start = statement_end
    yield starts


def _end_of(lines: list[str], start: int) -> int:
    """Return the index after a statement, which includes its `catch` and `finally` blocks."""
    if not lines[start].endswith("{\n"):
        return start + 1
    end = _closing_line(lines, start) + 1
    goes_on = end < len(lines) and lines[end].lstrip().startswith(("catch", "finally"))
    return _end_of(lines, end) if goes_on else end


def _closing_line(lines: list[str], start: int) -> int:
    indent = lines[start].removesuffix(lines[start].lstrip())
    return lines.index(indent + "}\n", start)
