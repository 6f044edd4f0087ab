"""What a script's text could change, and which of that has run. ChangingCommands.cs finds it."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from windows.rehearsal.run import Place, describe_place

Reached = tuple[str, Place]
"""A command's name, and the statement that has run it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Command:
    name: str
    script: str
    line: int
    statement_lines: Sequence[int] = ()
    """Where the statements around it begin. A run knows a command only by one of these."""

    @property
    def deletes(self) -> bool:
        return self.name in ("Remove-Item", "Remove-VM", "Remove-VMSnapshot")

    def is_among(self, reached: Collection[Reached]) -> bool:
        lines = (self.line, *self.statement_lines)
        return any((self.name, Place(self.script, line)) in reached for line in lines)

    def __str__(self) -> str:
        return f"{self.name} at {describe_place(Place(self.script, self.line))}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Outline:
    commands: Sequence[Command] = ()
    """Those that change something, also in the files that the script loads."""

    uncalled: Sequence[str] = ()
    """The functions that the script defines and does not call, first those that change a lab."""
