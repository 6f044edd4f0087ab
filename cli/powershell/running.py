"""Scripts from their text to an exit code: one, or line after line."""

from collections.abc import Awaitable, Callable, Mapping, Sequence

from cli.errors import Interrupted
from cli.powershell.binding import as_given
from cli.powershell.catalogue import ALL
from cli.powershell.completion import choices
from cli.powershell.errors import ScriptError, Unfinished
from cli.powershell.evaluator import Evaluator, Exit
from cli.powershell.parsing import parse
from cli.powershell.screen import Screen
from cli.powershell.tree import Block
from cli.session import Choice, Session


async def run_script(session: Session, typed: str, words: Sequence[str] = ()) -> int:
    """The exit code: of `exit`, else whether the last statement ended well.

    The `words` are for the parameters of the script.
    """
    script = parse(typed)
    screen = Screen(session)
    shell = Evaluator(ALL, screen)
    try:
        await shell.run(script, screen.take, screen.flush, as_given(words))
    except Exit as ended:
        screen.end(shell)
        return ended.code
    return screen.end(shell)


class Lines:
    """Scripts that share their variables; `begun` is what was typed of one that goes on. Each one
    that ran is followed by `afterwards`.
    """

    def __init__(self, session: Session, afterwards: Callable[[], Awaitable[None]]) -> None:
        self.session, self.afterwards = session, afterwards
        self.screen = Screen(session)
        self.shell = Evaluator(ALL, self.screen)
        self.begun = ""

    @property
    def where(self) -> str:
        """Before the prompt of a session with a node."""
        return f"[{self.shell.here}]: " if self.shell.here else ""

    async def take(self, line: str | None) -> int | None:
        """Run what is complete with it; the exit code of `exit`, or behind the last line (None)."""
        self.begun += (line or "").rstrip("\n") + "\n"
        try:
            script = parse(self.begun)
        except Unfinished as exc:
            if line and line.strip():
                return None
            self.wrong(exc)  # an empty line, or the end, says that no more comes
        except ScriptError as exc:
            self.wrong(exc)
        else:
            self.begun = ""
            try:
                await self.session.run_interruptible(self.run(script))
            except Interrupted:
                self.screen.flush()
            except Exit as ended:
                if not self.shell.here:
                    self.screen.end(self.shell)
                    return ended.code
                self.shell.here = ""  # only the session with the node ends
        return self.screen.end(self.shell) if line is None else None

    async def run(self, script: Block) -> None:
        await self.shell.run(script, self.screen.take, self.screen.flush)
        await self.afterwards()

    def wrong(self, error: ScriptError) -> None:
        self.begun = ""
        self.shell.well, self.shell.cause = False, error
        self.screen.say(str(error), "red")

    def choices(self, typed: str, things: Mapping[str, Sequence[str]]) -> list[Choice]:
        """What may come next; `things` are names in the cluster by what they name."""
        variables = {name for scope in self.shell.scopes for name in scope}
        return choices(self.begun + typed, ALL, things, sorted(variables))
