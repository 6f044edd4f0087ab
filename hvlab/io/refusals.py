"""Finds the connections that a lab has refused in the logs of its programs."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

from hvlab._shared import LOSS_TAG, REFUSAL_TAG


class RefusalReader:
    def __init__(self) -> None:
        self._read_bytes: dict[Path, int] = {}

    def read(self, logs: Path) -> Iterator[tuple[str, str]]:
        """Yield the tag and the line of each refusal since the last call."""
        for path in logs.glob("*.log"):
            with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
                start = self._read_bytes.get(path, 0)
                start = start if start <= path.stat().st_size else 0  # the log was rotated
                file.seek(start)
                lines, newline, _ = file.read().rpartition(b"\n")
                self._read_bytes[path] = start + len(lines) + len(newline)
                for tag in (REFUSAL_TAG, LOSS_TAG):
                    for line in _lines_with(tag, lines):
                        yield tag, f"{path.stem}: {line}"


def _lines_with(tag: str, text: bytes) -> list[str]:
    lines = text.decode(errors="replace").splitlines() if tag.encode() in text else []
    return [line.replace(tag, "").rstrip() for line in lines if tag in line]
