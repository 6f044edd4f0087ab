"""Records the files that a set-up reads, gives to its lab, or names to another program."""

import contextlib
import functools
import os
import re
import sys
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from hvlab._set_up.places import is_users

CODE_SUFFIXES = (".py", ".pyc")
"""`fingerprint` has the code that the set-up uses. A traceback reads whole files of tests."""


@dataclass(slots=True)
class Inputs:
    given: set[Path] = field(default_factory=set)
    read: set[Path] = field(default_factory=set)
    written: set[Path] = field(default_factory=set)

    def paths(self, own_folders: Iterable[Path]) -> list[Path]:
        """Leave out what the set-up has written itself, and what is in the lab's `own_folders`."""
        own = tuple(own_folders)
        read = {path for path in self.read if is_users(path) and path.is_file()}
        paths = (self.given | read) - self.written
        return sorted(path for path in paths if not any(map(path.is_relative_to, own)))


_recording: list[Inputs] = []


@contextlib.contextmanager
def recording() -> Iterator[Inputs]:
    _add_audit_hook()
    inputs = Inputs()
    _recording.append(inputs)
    try:
        yield inputs
    finally:
        _recording.remove(inputs)


def note_given(value: object) -> None:
    """Note the files that this option of a VM names, or its values."""
    if isinstance(value, Mapping):
        for item in value.values():
            note_given(item)
    elif _recording and isinstance(value, str | os.PathLike):
        for inputs in _recording:
            inputs.given.update(_named_paths(os.fsdecode(value)))


def note_arguments(words: Iterable[str]) -> None:
    """As `note_given`, for a command, whose words may also be paths of a guest such as /bin/sh."""
    for inputs in _recording:
        inputs.given.update(path for word in words for path in _named_paths(word) if is_users(path))


def _named_paths(word: str) -> list[Path]:
    """A file may be part of a word, as in `--files=/etc/a=a.conf` or `trace:app.json,speed=2`."""
    parts = {os.path.expanduser(part) for part in (word, *re.split("[:,=]", word))}  # noqa: PTH111
    paths = [part for part in parts if os.path.isfile(part)]  # noqa: PTH113 - it raises for no text
    # A plain word such as `db` may be a folder's name by chance.
    if "/" in word.strip("/") and os.path.isdir(word):  # noqa: PTH112
        paths.append(word)
    return list(map(_absolute, paths))


def _absolute(path: Any) -> Path:
    return Path(os.path.abspath(os.fsdecode(path)))  # noqa: PTH100 - it also removes `..`


@functools.cache
def _add_audit_hook() -> None:
    """A hook cannot be removed, so it is added only once a set-up runs."""
    sys.addaudithook(_on_audit_event)


def _on_audit_event(event: str, arguments: tuple[Any, ...]) -> None:
    if not _recording or event not in ("open", "subprocess.Popen"):
        return
    if event == "open":
        file, _, flags = arguments
        files = [] if isinstance(file, int) else [file]
        is_written = flags & os.O_ACCMODE == os.O_WRONLY or bool(flags & (os.O_TRUNC | os.O_EXCL))
        is_written = is_written and not flags & os.O_APPEND
    else:
        given = arguments[1]
        words = [*given] if isinstance(given, list | tuple) else [given]
        # A word may be a shell's whole line.
        files = [*words, *(part for word in words for part in os.fsdecode(word).split())]
        is_written = False
    for path in map(_absolute, files):
        is_code = event == "open" and path.suffix in CODE_SUFFIXES
        for inputs in () if is_code else _recording:
            if not is_written:
                inputs.read.add(path)
            elif path not in inputs.read:
                inputs.written.add(path)
