"""Parse the operators, redirections and escapes of a cmd.exe line."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

OPERATORS = ("&", "||", "&&", "|")
"""From the loosest binding to the tightest."""

_TOKEN = re.compile(
    r"""
      (?P<operator> &&? | \|\|? )
    | (?P<stream> (?<![^\s&|])\d )? (?P<mode> >&(?=\d) | >>? | < )
      \s* (?P<target> (?: "[^"]*" | [^\s"&|<>] )* )
    | \^ (?P<escaped> .? )
    | "[^"]*"? | .
    """,
    re.VERBOSE | re.DOTALL,
)


@dataclass(frozen=True, slots=True)
class Redirection:
    stream: int
    mode: str
    """`<`, `>`, `>>`, or `>&`, whose target is another stream."""

    target: str


@dataclass(frozen=True, slots=True)
class Command:
    text: str
    redirections: tuple[Redirection, ...] = ()


@dataclass(frozen=True, slots=True)
class Chain:
    operator: str
    parts: tuple["Command | Chain", ...]


def parse(line: str) -> Command | Chain:
    """Raises ValueError for an operator or a redirection that lacks its operand."""
    items: list[Command | str] = []
    text: list[str] = []
    redirections: list[Redirection] = []
    for token in _TOKEN.finditer(line):
        if token["operator"]:
            items += [Command("".join(text), tuple(redirections)), token[0]]
            text, redirections = [], []
        elif token["mode"]:
            redirections.append(_redirection(token))
        else:
            text.append(token[0] if token["escaped"] is None else token["escaped"])
    last = Command("".join(text), tuple(redirections))
    is_trailing = items[-1:] == ["&"] and not last.text.strip()
    return _group(items[:-1] if is_trailing else [*items, last])


def without_outer_quotes(line: str) -> str:
    """Remove the first and the last quote as `cmd /c` does, unless the first encloses a program."""
    line = line.lstrip()
    program = r'"(?:[^\s"&|<>]+|[a-z]:\\[^"&|<>]*\.exe)"(?:\s|$)'
    if not line.startswith('"') or re.match(program, line, re.IGNORECASE):
        return line
    return "".join(line[1:].rsplit('"', 1))


def _redirection(token: re.Match[str]) -> Redirection:
    mode, target = token["mode"], token["target"].replace('"', "")
    stream = int(token["stream"] or (0 if mode == "<" else 1))
    if not target or (mode == ">&" and target not in ("1", "2")):
        raise ValueError(f"'{mode}' needs {'1 or 2' if mode == '>&' else 'a file name'} after it")
    return Redirection(stream, mode, target)


def _group(items: Sequence[Command | str]) -> Command | Chain:
    operator = next((candidate for candidate in OPERATORS if candidate in items), None)
    if operator is None:
        assert isinstance(items[0], Command)
        return items[0]
    ends = [at for at, item in enumerate(items) if item == operator]
    bounds = zip((-1, *ends), (*ends, len(items)), strict=True)
    parts = tuple(_group(items[start + 1 : end]) for start, end in bounds)
    if any(isinstance(part, Command) and not part.text.strip() for part in parts):
        raise ValueError(f"'{operator}' needs a command on each side")
    return Chain(operator, parts)
