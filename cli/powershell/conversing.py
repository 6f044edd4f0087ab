"""A conversation: a prompt, a line, and what came of it.

Grammar and cmdlets are loaded while the first line is typed: who starts the shell does not wait
for a prompt until then, nor for what the line does.
"""

import contextlib
from importlib import import_module
from typing import TYPE_CHECKING

from cli.errors import CliError, Interrupted
from cli.session import Choice, Session

if TYPE_CHECKING:
    from cli.powershell.running import Lines

GREETING = "Get-Command lists the cmdlets, Get-Help explains them, Tab completes, exit ends."


async def converse(session: Session) -> int:
    """Run line after line until `exit` or the end of the input; Ctrl-C ends a pipeline only."""
    conversation = Conversation(session)
    await conversation.look()  # without a cluster there is nothing to talk about
    if session.stderr.is_terminal:
        session.stderr.print(GREETING, markup=False, highlight=False)
    session.run_in_background(lambda: import_module("cli.powershell.running"))
    while (code := await conversation.turn()) is None:
        pass
    return code


class Conversation:
    """One session of the shell, and the names that may be completed in it."""

    def __init__(self, session: Session) -> None:
        self.session = session
        self.cluster = ""
        self.things: dict[str, list[str]] = {}
        self._lines: Lines | None = None

    @property
    def lines(self) -> "Lines":
        if self._lines is None:
            from cli.powershell.running import Lines

            self._lines = Lines(self.session, self.look_again)
        return self._lines

    async def turn(self) -> int | None:
        """Read one line, and run what is complete; the exit code at the end."""
        prompt = f"PS {self.cluster}> "
        if self._lines is not None:
            prompt = ">> " if self._lines.begun else f"{self._lines.where}{prompt}"
        try:
            line = await self.session.read_line(prompt, self.complete)
        except Interrupted:
            self.lines.begun = ""
            return None
        return await self.lines.take(line)

    async def look(self) -> None:
        """Learn the names."""
        status = await self.session.api.get("/status")
        disks = await self.session.api.get("/disks")
        self.cluster = status["cluster"] or ""
        self.things = {
            "cluster": [self.cluster],
            "node": [row["name"] for row in status["nodes"]],
            "group": [row["name"] for row in status["groups"]],
            "network": [row["name"] for row in status["networks"]],
            "volume": [row["name"] for row in disks if row["volume"]],
            "disk": [row["name"] or row["id"] for row in disks],
        }

    async def look_again(self) -> None:
        with contextlib.suppress(CliError):  # who does not answer now has the names it had
            await self.look()

    def complete(self, typed: str) -> list[Choice]:
        return self.lines.choices(typed, self.things)
