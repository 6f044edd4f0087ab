"""Output that is updated in place on a terminal, and repeated on each change elsewhere."""

import contextlib
import json
from collections.abc import Iterator
from typing import Any

import rich.console
import rich.live
import rich.text

from cli.errors import Interrupted
from cli.session import Renderables, UpdateView


def _group(parts: Renderables) -> rich.console.Group:
    """Combine `parts`. Strings stay plain text, whatever brackets they contain."""
    return rich.console.Group(
        *(rich.text.Text(part) if isinstance(part, str) else part for part in parts)
    )


@contextlib.contextmanager
def live_view(out: rich.console.Console, as_json: bool) -> Iterator[UpdateView]:
    """Yield a function that shows the newest state. Raises Interrupted if the pipe closes."""
    if out.is_terminal and not out.is_dumb_terminal and not as_json:
        with rich.live.Live(console=out, auto_refresh=False) as live:
            yield lambda _, parts, title: live.update(_group([title, *parts]), refresh=True)
        return
    printed = ""

    def print_if_changed(data: Any, parts: Renderables, _title: str) -> None:
        nonlocal printed
        if as_json:
            text = json.dumps(data) + "\n"
        else:
            with out.capture() as capture:
                out.print(_group(parts))
            text = capture.get()
        if text != printed:
            printed = text
            try:
                out.file.write(text)
                out.file.flush()
            except BrokenPipeError:
                with contextlib.suppress(OSError):  # or Python would flush again at exit
                    out.file.close()
                raise Interrupted("the reader closed the pipe") from None

    yield print_if_changed
