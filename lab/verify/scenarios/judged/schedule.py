"""A chaos schedule: a scenario script for `hvlab play`, kept as lines so that it can be built
incrementally and shrunk.
"""

import itertools
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from lab.verify.scenarios.history import undo_commands
from lab.verify.scenarios.live_commands import RECOVER
from lab.verify.scenarios.script import Line, Script, parse, parse_line
from protocol.names import QuorumMode

HEAD_KEYWORDS = ("with", "any-node", "expect")
SEED = re.compile(r"\bseed [0-9]+")
FIRED_AT = "  # came at "


@dataclass(frozen=True, slots=True)
class Schedule:
    """`head` holds the description, settings and expectations; `lines` holds the commands."""

    head: tuple[str, ...]
    lines: tuple[str, ...] = ()
    folder: Path = Path()
    """The folder to which the file of `with topology` is relative."""

    def with_lines(self, lines: Iterable[str]) -> "Schedule":
        return replace(self, lines=tuple(lines))

    def with_seed(self, seed: int) -> "Schedule":
        """Return a copy with another seed. A schedule that names no seed is unchanged."""
        return replace(self, head=tuple(SEED.sub(f"seed {seed}", line) for line in self.head))

    def text(self) -> str:
        return "\n".join([*self.head, *self.lines, ""])

    def script(self) -> Script:
        return parse(self.text(), self.folder)


def new_schedule(nodes: int, mode: QuorumMode, volumes: int, extra_settings: str) -> Schedule:
    """Return a schedule without commands for a lab with this configuration."""
    shared = f"volumes {volumes} " if volumes else ""
    return Schedule(
        (
            "# No VM runs twice, and the cluster is healthy once all faults have healed.",
            f"with nodes {nodes} {shared}mode {mode.value} {extra_settings}",
        )
    )


def parse_schedule(text: str) -> Schedule:
    """Parse a script into a schedule. Comment lines are dropped, except for the description."""
    head, lines = list[str](), list[str]()
    for number, raw in enumerate(text.splitlines()):
        words = raw.partition("#")[0].split()
        if not number and raw.startswith("#"):
            head.append(raw)
        elif words:
            (head if words[0] in HEAD_KEYWORDS else lines).append(raw.strip())
    return Schedule(tuple(head), tuple(lines))


def parse_schedule_line(text: str, number: int = 1) -> Line:
    """Parse one line of a schedule."""
    when, rest = text.partition("#")[0].split(maxsplit=1)
    return parse_line(when, rest.strip(), number)


def with_fire_time(text: str, at_s: float) -> str:
    """Append to a triggered line a comment with the time at which it fired.

    Timed lines are unchanged.
    """
    return text if text[0].isdecimal() else f"{text}{FIRED_AT}{at_s:.6f} s"


def as_timed_lines(lines: Iterable[str], time_scale: float = 1.0) -> Iterator[str]:
    """Convert triggered lines to timed ones, using the times at which they fired.

    Earlier lines can then be removed even though that renumbers the attempts. All times are
    multiplied by `time_scale`.
    """
    for text in lines:
        line, fired_at = parse_schedule_line(text), text.partition(FIRED_AT)[2].removesuffix(" s")
        if fired_at or isinstance(line.when, float):
            when_s = float(fired_at or text.split()[0]) * time_scale
            yield f"{when_s:.6f} {line.text}"
        else:
            yield text


def group_with_undo(lines: Sequence[str]) -> Iterator[tuple[int, ...]]:
    """Yield the indexes of lines that must be removed together: a fault and the command that heals
    it.

    A cluster cannot be expected to recover from a fault that is never healed.
    """
    words = [parse_schedule_line(line).text for line in lines]
    taken = set[int]()
    for index, command in enumerate(words):
        if index in taken:
            continue
        undos = undo_commands(command)
        later = itertools.takewhile(lambda at: words[at] != RECOVER, range(index + 1, len(words)))
        end = next((at for at in later if at not in taken and words[at] in undos), None)
        group = (index,) if end is None else (index, end)
        taken.update(group)
        yield group


def with_heal_commands(lines: Sequence[str], at_s: float) -> Iterator[str]:
    """Yield the lines, then commands at `at_s` that heal the faults that are still active.

    A failed run stops without healing them, but its replay must pass once the bug is fixed.
    """
    yield from lines
    for group in group_with_undo(lines):
        if len(group) == 1 and (undos := undo_commands(parse_schedule_line(lines[group[0]]).text)):
            yield f"{at_s:.3f} {undos[0]}"


def split_episodes(lines: Iterable[str]) -> list[list[str]]:
    """Split timed lines after each `recover`, and leave that out. Each part's times start at 0."""
    episodes: list[list[str]] = [[]]
    began_s = 0.0
    for text in lines:
        when, command = text.split(maxsplit=1)
        if parse_schedule_line(text).text == RECOVER:
            episodes.append([])
            began_s = float(when)
        else:
            episodes[-1].append(f"{float(when) - began_s:.3f} {command}")
    return [episode for episode in episodes if episode]


def join_episodes(episodes: Iterable[Sequence[str]]) -> Iterator[str]:
    """Yield the episodes one after another, with a `recover` after the last line of each."""
    at_s = 0.0
    for episode in episodes:
        began_s = at_s
        for text in episode:
            when, command = text.split(maxsplit=1)
            at_s = began_s + float(when)
            yield f"{at_s:.3f} {command}"
        yield f"{at_s:.3f} {RECOVER}"
