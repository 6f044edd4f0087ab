"""The file that a record becomes, and what is worth a line in it."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

from cli.errors import BadWords
from lab.checker.record import Line, as_text


@contextlib.contextmanager
def new_record(path: Path) -> Iterator[Callable[[Line], None]]:
    """Writes lines to a file that must not be there yet: nobody's evidence is overwritten. If
    nothing was written, the name stays free.
    """
    try:
        file = path.open("x", buffering=1, encoding="utf-8")  # a killed recorder loses no line
    except FileExistsError as exc:
        raise BadWords(f"{path} is there already: name a new file") from exc
    except OSError as exc:
        raise BadWords(f"cannot write {path}: {exc.strerror}") from exc

    def write(line: Line) -> None:
        file.write(as_text(line))

    try:
        with file:
            yield write
    finally:
        if not path.stat().st_size:
            path.unlink()


class Changes:
    """Writes a line only if it says something new of its subject."""

    def __init__(self, write: Callable[[Line], None]) -> None:
        self.write = write
        self._told: dict[tuple[str, str], Line] = {}

    def tell(self, subject: str, line: Line) -> None:
        before = self._told.get((line.what, subject))
        if before is None or replace(before, at=line.at) != line:
            self._told[line.what, subject] = line
            self.write(line)
