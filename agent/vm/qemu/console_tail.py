"""Keeps the end of a guest's console output, to explain why the guest failed."""

import re

_KEPT_BYTES = 16384
_LINES_MAX = 6
_LINE_CHARS_MAX = 130
_PANIC = "Kernel panic - not syncing"
_ESCAPES = re.compile(r"\x1b(\[[0-?]*[ -/]*[@-~]|.)")
_TIMESTAMP = re.compile(r"^\[ *\d+\.\d+\] ")


class ConsoleTail:
    """The most recent output on the serial console."""

    def __init__(self) -> None:
        self._kept = b""

    def feed(self, data: bytes) -> None:
        self._kept = (self._kept + data)[-_KEPT_BYTES:]

    @property
    def has_panic(self) -> bool:
        return any(line.startswith(_PANIC) for line in printable_lines(self._kept))

    def describe(self) -> str:
        """Return a sentence with the last lines, without the stack trace that follows a panic."""
        lines = printable_lines(self._kept)
        panics = [number for number, line in enumerate(lines) if line.startswith(_PANIC)]
        shown = lines[: panics[-1] + 1] if panics else lines
        if not shown:
            return "Its console is empty."
        last = " | ".join(line[:_LINE_CHARS_MAX] for line in shown[-_LINES_MAX:])
        return f"Last lines of its console: {last}"


def printable_lines(output: bytes) -> list[str]:
    """Return the lines that are not blank, as printable text."""
    text = _ESCAPES.sub("", output.decode(errors="replace"))
    printable = ("".join(filter(str.isprintable, line)) for line in text.split("\n"))
    return [line for raw in printable if (line := _TIMESTAMP.sub("", raw).strip())]
