"""Finds the connections that a lab has refused in the logs of its programs."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

from hvlab._shared import REFUSAL_TAG


class RefusalReader:
    def __init__(self) -> None:
        self._read_bytes: dict[Path, int] = {}

    def read(self, logs: Path) -> Iterator[str]:
        """Yield the line of each refusal since the last call."""
        for path in logs.glob("*.log"):
            with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
                start = self._read_bytes.get(path, 0)
                start = start if start <= path.stat().st_size else 0  # the log was rotated
                file.seek(start)
                lines, newline, _ = file.read().rpartition(b"\n")
                self._read_bytes[path] = start + len(lines) + len(newline)
                if REFUSAL_TAG.encode() in lines:
                    for line in lines.decode(errors="replace").splitlines():
                        if REFUSAL_TAG in line:
                            yield f"{path.stem}: {line.replace(REFUSAL_TAG, '').rstrip()}"
