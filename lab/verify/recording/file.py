"""Writing of record files, and suppression of unchanged lines."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

from cli.errors import UsageError
from lab.verify.checker.record import Line, serialize_line


@contextlib.contextmanager
def new_record(path: Path) -> Iterator[Callable[[Line], None]]:
    """Create a record file and yield a function that appends a line.

    An existing file is never overwritten. The file is removed if nothing was written.
    """
    try:
        file = path.open("x", buffering=1, encoding="utf-8")  # line-buffered, to survive a kill
    except FileExistsError as exc:
        raise UsageError(f"{path} already exists: choose a new file name") from exc
    except OSError as exc:
        raise UsageError(f"cannot write {path}: {exc.strerror}") from exc

    def write(line: Line) -> None:
        file.write(serialize_line(line))

    try:
        with file:
            yield write
    finally:
        if not path.stat().st_size:
            path.unlink()


class ChangeFilter:
    """Writes a line only if it differs, apart from its time, from the last one on the same
    subject.
    """

    def __init__(self, write: Callable[[Line], None]) -> None:
        self.write = write
        self._last: dict[tuple[str, str], Line] = {}

    def write_if_changed(self, subject: str, line: Line) -> None:
        before = self._last.get((line.what, subject))
        if before is None or replace(before, at=line.at) != line:
            self._last[line.what, subject] = line
            self.write(line)
