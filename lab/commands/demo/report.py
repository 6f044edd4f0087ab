"""The demo's terminal output and its JSON result."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

import rich.console
from rich.text import Text

from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_OK
from cli.render import tables
from lab.commands.demo.checks import Check
from protocol.api.attempts import Attempt

MARKS = {True: ("✓", "green"), False: ("✗", "red"), None: ("?", "yellow")}


@dataclass(frozen=True, slots=True)
class Result:
    """One step's verdict and the observations behind it."""

    name: str
    check: Check
    seconds: float
    facts: dict[str, Any] = field(default_factory=dict)

    def data(self) -> dict[str, Any]:
        return {
            "step": self.name,
            "ok": self.check.ok,
            "verdict": self.check.message,
            "seconds": self.seconds,
            **self.facts,
        }


def exit_code(results: Sequence[Result], expected: int) -> int:
    """Return the exit code: success only if all `expected` steps ran and passed."""
    verdicts = [result.check.ok for result in results]
    if False in verdicts:
        return EXIT_FAILED
    if None in verdicts:
        return EXIT_INCONCLUSIVE
    return EXIT_OK if len(verdicts) == expected else EXIT_FAILED


def to_json(lab: str, results: Sequence[Result], code: int, seconds: float) -> dict[str, Any]:
    return {
        "lab": lab,
        "ok": code == EXIT_OK,
        "seconds": seconds,
        "steps": [result.data() for result in results],
    }


class Report:
    """Prints the demo's progress, unless `silent`."""

    def __init__(
        self, console: rich.console.Console, *, silent: bool, verbose: bool = False
    ) -> None:
        self.console, self.silent = console, silent
        self.shows_details = verbose and not silent

    def title(self, number: int, title: str) -> None:
        if not self.silent:
            self.console.print(Text(f"\n{number}. {title}", "bold"))

    def note(self, line: str) -> None:
        if not self.silent:
            self.console.print(f"   {line}", soft_wrap=True)

    def detail(self, line: str) -> None:
        """Print a note that only --verbose shows."""
        if self.shows_details:
            self.note(line)

    def record(self, record: Attempt, *, show_rounds: bool = False) -> None:
        """Print a migration's whole record with --verbose, and otherwise at most its rounds."""
        if self.shows_details:
            for part in tables.record(record, compares_forecast=True):
                is_text = isinstance(part, str)
                self.console.print(part, soft_wrap=is_text)
        elif show_rounds and record["rounds"] and not self.silent:
            self.console.print(tables.rounds(record["rounds"]))

    def verdict(self, result: Result) -> None:
        if not self.silent:
            line = Text.assemble("   ", MARKS[result.check.ok], f" {result.check.message}")
            self.console.print(line, soft_wrap=True)

    def end(self, code: int, seconds: float, logs: str) -> None:
        if self.silent:
            return
        outcomes = {
            EXIT_OK: "All steps passed",
            EXIT_FAILED: "A step failed",
            EXIT_INCONCLUSIVE: "A step was inconclusive",
        }
        more = f" (logs: {logs})" if logs else ""
        self.console.print(f"\n{outcomes[code]} after {seconds:.0f} s{more}.", soft_wrap=True)
