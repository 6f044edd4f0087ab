"""Scripts of scenarios: docs/reference/scenarios.md has the language.

`lab.scenarios.simulated.runner` plays a script in simulated time, `lab.scenarios.live.runner` on
real processes.
"""

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field

from lab.scenarios.aliases import standard_form, standard_setting
from lab.scenarios.expectations import Expectation, read_expectation
from lab.scenarios.triggers import Trigger, read_trigger
from protocol.names import Step, VolumeName

STEPS = {step.value: step for step in Step}
MADE_OF = ("nodes", "volumes", "mode", "coordinator-host", "grace", "personality", "noise", "seed")

WHEN = re.compile(r"""((?:[^":]|"[^"]*")+): *(.+)""")
"""Conditions, and behind a colon what is done."""


class Mistake(ValueError):
    """What is off in a script, and in which of its lines, counted from 1."""

    def __init__(self, line: int, message: str) -> None:
        super().__init__(message)
        self.line = line


@dataclass(frozen=True, slots=True)
class Line:
    """One command, and when: so many seconds after the lab was formed, at a step, or once the
    conditions of a trigger hold.
    """

    when: float | Step | Trigger
    words: str
    number: int = 1
    """Of the file's lines."""

    @property
    def command(self) -> list[str]:
        """The words in standard form, whichever aliases the script uses."""
        return standard_form(self.words.split())

    @property
    def repeats(self) -> bool:
        """Whether its moment may come more than once, or by chance."""
        return isinstance(self.when, Trigger) and not self.when.is_plain


@dataclass(frozen=True, slots=True)
class Script:
    """What a script says, line by line."""

    made_of: Mapping[str, str]
    lines: tuple[Line, ...]
    tells_more: bool
    """It says what the lab is made of, and wants to be told of views and witnesses, too."""

    anywhere: frozenset[str] = frozenset()
    """VMs whose node is a matter of who was quicker."""

    expected: tuple[Expectation, ...] = ()
    said_at: Mapping[str, int] = field(default_factory=dict)
    """In which line each word of `made_of` is."""

    promise: str = ""
    """What the script says first."""

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(f"node{number}" for number in range(1, int(self.made_of["nodes"]) + 1))

    @property
    def volumes(self) -> tuple[VolumeName, ...]:
        """Shared ones, on a SAN; each VM then has a disk on one of them."""
        count = int(self.made_of.get("volumes", "0"))
        return tuple(VolumeName(f"Volume{number}") for number in range(1, count + 1))

    @property
    def seed(self) -> int:
        """Where its chance in simulated time begins, if nobody says otherwise."""
        return int(self.made_of.get("seed", "0"))

    @property
    def steps(self) -> frozenset[Step]:
        """At which steps something happens."""
        of_lines = frozenset(line.when for line in self.lines if isinstance(line.when, Step))
        return of_lines.union(*(trigger.steps for trigger in self.triggers))

    @property
    def demands(self) -> frozenset[str]:
        """What it expects, in its words."""
        return frozenset(one.words for one in self.expected)

    @property
    def limits_blackouts(self) -> bool:
        """Whether it matters how long its migrations stop a guest."""
        return any(one.limits_blackouts for one in self.expected)

    @property
    def asks_clients(self) -> bool:
        """Whether clients ask its VMs while it is played."""
        return any(one.asks_clients for one in self.expected)

    @property
    def triggers(self) -> tuple[Trigger, ...]:
        return tuple(line.when for line in self.lines if isinstance(line.when, Trigger))

    def has(self, *words: str) -> bool:
        """Whether a line begins with these words."""
        return any(tuple(line.command[: len(words)]) == words for line in self.lines)

    @property
    def spares(self) -> tuple[str, ...]:
        """Who joins, and was not there from the beginning."""
        added = [" ".join(line.command[1:]) for line in self.lines if _adds(line)]
        return tuple(node for node in dict.fromkeys(added) if node not in self.nodes)


def _adds(line: Line) -> bool:
    return line.command[0] == "add"


def parse(text: str) -> Script:
    """Read a script; Mistake names the line that cannot be read, and why."""
    made_of, said_at = {"nodes": "3"}, dict[str, int]()
    lines: list[Line] = []
    expected: list[Expectation] = []
    anywhere = set[str]()
    for number, raw in enumerate(text.splitlines(), 1):
        words = raw.partition("#")[0].split(maxsplit=1)
        if not words:
            continue
        try:
            if not raw.replace("\t", " ").isprintable():
                raise ValueError("there is a character that nobody can see")
            if len(words) == 1:
                raise ValueError(f"{words[0]!r} stands alone: a line says when, and what is done")
            match words[0], words[1].strip():
                case "with", rest:
                    said = _pairs(rest)
                    made_of.update(said)
                    said_at.update(dict.fromkeys(said, number))
                case "any-node" | "anywhere", rest:
                    anywhere.update(rest.split())
                case "expect", rest:
                    expected.append(read_expectation(_words(rest), rest, number))
                case when, rest:
                    lines.append(read_line(when, rest, number))
        except ValueError as exc:
            raise Mistake(number, str(exc)) from exc
    first = text.partition("\n")[0]
    promise = first.removeprefix("#").strip() if first.startswith("#") else "It ends well."
    return Script(
        made_of, tuple(lines), bool(said_at), frozenset(anywhere), tuple(expected), said_at, promise
    )


def read_line(when: str, rest: str, number: int = 1) -> Line:
    """A line of its first word and the others; ValueError says what is off."""
    return Line(*_moment(when, rest), number)


def _pairs(rest: str) -> dict[str, str]:
    words = rest.split()
    if len(words) % 2:
        raise ValueError(f"'with {rest}' lacks a value: each word has one, as in nodes 3")
    said = dict(map(standard_setting, words[::2], words[1::2]))
    if unknown := sorted(said.keys() - set(MADE_OF)):
        raise ValueError(f"a lab is not made of {', '.join(unknown)}")
    return said


def _moment(when: str, rest: str) -> tuple[float | Step | Trigger, str]:
    """When a line is done, and its command."""
    if when == "when":
        found = WHEN.fullmatch(rest)
        if found is None:
            raise ValueError(f"'when {rest}' lacks what is done: write it behind a colon")
        return read_trigger(_words(found[1])), found[2]
    if when in STEPS:
        return STEPS[when], rest
    try:
        return float(when), rest
    except ValueError:
        raise ValueError(
            f"{when!r} is no moment: write seconds, a step such as S6, or when CONDITION:"
        ) from None


def _words(text: str) -> list[str]:
    """Words, of which those in quotes are one; signs such as < need no spaces."""
    lexer = shlex.shlex(text, posix=True, punctuation_chars="<=>")
    lexer.whitespace_split = True
    return list(lexer)
