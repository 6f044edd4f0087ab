"""What is wrong with a script before any of it runs."""

from dataclasses import dataclass

from cli.errors import UsageError


@dataclass(frozen=True, slots=True)
class Place:
    """Where something stands in what was typed; both count from 1."""

    line: int = 1
    column: int = 1

    def __str__(self) -> str:
        return f"line {self.line}, column {self.column}"


class ScriptError(UsageError):
    """The script is no PowerShell, or uses more of it than is known here; nothing of it ran."""

    code = "bad-script"

    def __init__(self, message: str, place: Place) -> None:
        super().__init__(f"{place}: {message}")
        self.place = place


class Unfinished(ScriptError):
    """What was typed so far may become a script once more is typed."""
