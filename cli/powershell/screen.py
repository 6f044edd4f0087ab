"""Where a script's output goes: to the person as it comes, or into one answer for a program."""

from typing import Any

from cli.errors import EXIT_FAILED
from cli.powershell.evaluator import Evaluator
from cli.powershell.formatting import WIDTH, error_text, laid_out, shape
from cli.powershell.values import Record, plain
from cli.session import Data, Session


class Screen:
    """The outside of a script that runs for a session."""

    def __init__(self, session: Session) -> None:
        self.session = session
        self.output: list[Any] = []
        self.errors: list[Data] = []
        console = session.stderr
        self.width = console.width if console.is_terminal else WIDTH

    async def take(self, value: Any) -> None:
        """Text is shown at once; objects of a kind wait, so that they fit into one table."""
        if (
            not self.session.options.as_json
            and self.output
            and shape(self.output[-1]) != shape(value)
        ):
            self.flush()
        self.output.append(value)
        if shape(value) is None:
            self.flush()

    def flush(self) -> None:
        """Show what waits; a program gets all of it at the end."""
        if self.output and not self.session.options.as_json:
            shown = laid_out(self.output, self.width)
            self.output = []
            self.session.show(None, lambda: [shown.removesuffix("\n")])

    def complain(self, error: Record) -> None:
        self.flush()
        if self.session.options.as_json:
            code, _, command = error.fields["FullyQualifiedErrorId"].partition(",")
            message = error.fields["Exception"].fields["Message"]
            self.errors.append({"code": code, "message": message, "command": command})
        else:
            self.say(error_text(error), "red")

    def tell(self, line: str) -> None:
        self.flush()
        self.say(line, "")

    def say(self, line: str, style: str) -> None:
        self.session.stderr.print(line, markup=False, highlight=False, soft_wrap=True, style=style)

    def write(self, file: str, text: str, append: bool) -> None:
        self.session.write(file, text, append)

    async def pause(self, seconds: float) -> None:
        await self.session.sleep(seconds)

    def end(self, shell: Evaluator) -> int:
        """Answer a program, and say by the exit code how the last statement ended."""
        self.flush()
        if self.session.options.as_json:
            data = {"output": [plain(value) for value in self.output], "errors": self.errors}
            self.session.show(data, list)
        return 0 if shell.well else getattr(shell.cause, "exit_code", EXIT_FAILED)
