"""Writing of record files, and suppression of unchanged lines."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

from cli.errors import BadWords
from lab.checker.record import Line, as_text


@contextlib.contextmanager
def new_record(path: Path) -> Iterator[Callable[[Line], None]]:
    """Create a record file and yield a function that appends a line.

    An existing file is never overwritten. The file is removed if nothing was written.
    """
    try:
        file = path.open("x", buffering=1, encoding="utf-8")  # line-buffered, to survive a kill
    except FileExistsError as exc:
        raise BadWords(f"{path} already exists: choose a new file name") from exc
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
    """Writes a line only if it differs, apart from its time, from the last one on the same
    subject.
    """

    def __init__(self, write: Callable[[Line], None]) -> None:
        self.write = write
        self._told: dict[tuple[str, str], Line] = {}

    def tell(self, subject: str, line: Line) -> None:
        before = self._told.get((line.what, subject))
        if before is None or replace(before, at=line.at) != line:
            self._told[line.what, subject] = line
            self.write(line)
