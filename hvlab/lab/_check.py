"""The invariant checker's process, which watches a lab for one test at a time."""

import contextlib
from collections.abc import Sequence

from hvlab._plugin.names import OUTAGE, OVERDUE, UNCHECKED
from hvlab._plugin.notes import add_note, warn
from hvlab._shared import Command
from hvlab.errors import Inconclusive, LabError, Violated, is_expected
from hvlab.lab._connection import Connection

__tracebackhide__ = is_expected


class Check:
    """All methods block, and do nothing unless `is_wanted`."""

    def __init__(self, connection: Connection, *, is_wanted: bool, compares_memory: bool) -> None:
        self._connection = connection
        self._is_wanted = is_wanted
        self._compares_memory = compares_memory
        self._is_running = False
        self.process: Command | None = None

    def begin(self) -> None:
        """Start a check, unless one is running."""
        if self._is_wanted and not self._is_running:
            self.process = self.process or self._connection.find_site().observer()
            words = ["memory"] if self._compares_memory else []
            words += ["restore"] if self._connection.is_external else []
            self.process.ask("check", *words)
            self._is_running = True

    def conclude(self, *, needs_evidence: bool) -> None:
        """End the check, and raise its verdict.

        The time between two tests needs no evidence, because it may have nothing to examine.
        """
        if self.process is None or not self._is_running:
            return
        self._is_running = False
        verdict = self.process.ask("stop", *(["settle"] if needs_evidence else []))
        overdue = verdict.get("overdue", ())
        if needs_evidence:
            for text in verdict.get("unchecked", ()):
                add_note(UNCHECKED, text)
            for text in verdict.get("outages", ()):
                add_note(OUTAGE, text)
        if verdict["violations"]:
            raise Violated("\n".join([*verdict["violations"], *overdue]))
        for text in overdue:
            warn(OVERDUE, text)
        if verdict["inconclusive_reason"] and needs_evidence:
            raise Inconclusive(f"the checker {verdict['inconclusive_reason']}", "inconclusive")

    def stop(self) -> tuple[Sequence[str], Sequence[str]]:
        """End the check without raising. Return the violations and the missed time bounds."""
        if self.process is not None and self._is_running:
            self._is_running = False
            with contextlib.suppress(LabError):
                verdict = self.process.ask("stop")
                return verdict["violations"], verdict.get("overdue", ())
        return (), ()

    def abandon(self) -> None:
        self._is_running = False
        if self.process is not None:
            self.process.kill()
