"""The console that all of hvlab's output passes through."""

from typing import Any

import rich.console


class Terminal(rich.console.Console):
    """Prints strings as they are. A name such as `web [/old]` or `:zap:` is no markup or emoji.

    For colour, print a `rich.text.Text` with a style.
    """

    def __init__(self, **options: Any) -> None:
        super().__init__(markup=False, emoji=False, highlight=False, **options)
