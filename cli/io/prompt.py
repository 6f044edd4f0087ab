"""The line editor of `hvlab shell`: history, completion and syntax highlighting."""

import functools
import os
from collections.abc import Iterable
from pathlib import Path

from prompt_toolkit import PromptSession
from prompt_toolkit.completion import CompleteEvent, Completer, Completion
from prompt_toolkit.document import Document
from prompt_toolkit.history import FileHistory, History, InMemoryHistory
from prompt_toolkit.input import Input
from prompt_toolkit.lexers import DynamicLexer, Lexer, PygmentsLexer
from prompt_toolkit.output import Output

from cli.errors import Interrupted
from cli.session import Complete


class ChoiceCompleter(Completer):
    """Adapts a `Complete` function to prompt_toolkit."""

    def __init__(self, complete: Complete) -> None:
        self.complete = complete

    def get_completions(
        self, document: Document, complete_event: CompleteEvent
    ) -> Iterable[Completion]:
        for choice in self.complete(document.text_before_cursor):
            yield Completion(choice.text, -choice.replaces, display_meta=choice.about)


def open_history() -> History:
    """Return the persistent history, or an in-memory one if its file cannot be created."""
    state = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state"
    file = Path(os.environ.get("HVLAB_HOME") or Path(state) / "hvlab") / "shell-history"
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch(mode=0o600)
    except OSError:
        return InMemoryHistory()
    return FileHistory(file)


@functools.cache
def powershell_lexer() -> Lexer:
    """Return the PowerShell lexer."""
    from pygments.lexers.shell import PowerShellLexer  # type: ignore[import-untyped]

    return PygmentsLexer(PowerShellLexer)


class Prompt:
    """Reads lines, with a history."""

    def __init__(
        self,
        history: History | None = None,
        *,
        input: Input | None = None,
        output: Output | None = None,
    ) -> None:
        self._session: PromptSession[str] = PromptSession(
            history=history or open_history(),
            lexer=DynamicLexer(self._lexer),
            complete_while_typing=False,
            input=input,
            output=output,
        )

    def _lexer(self) -> Lexer | None:
        """Return None while the line is empty, so that loading the lexer does not delay the
        prompt.
        """
        return powershell_lexer() if self._session.default_buffer.text else None

    async def read_line(self, prompt: str, complete: Complete) -> str | None:
        """Read one line. Return None on Ctrl-D; raise Interrupted on Ctrl-C."""
        try:
            return await self._session.prompt_async(prompt, completer=ChoiceCompleter(complete))
        except EOFError:
            return None
        except KeyboardInterrupt:
            raise Interrupted("interrupted") from None
