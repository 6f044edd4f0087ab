"""Remembers which of a VM's own ports listen, so that its next boot on any node waits for them."""

import contextlib
import hashlib
from collections.abc import Collection
from pathlib import Path

from protocol.io.atomic_file import SHARED_MODE, replace_file
from protocol.names import VmSpec


class ListenedPorts:
    """The record is void once the VM has other ports or another program."""

    def __init__(self, path: Path, spec: VmSpec) -> None:
        self._path = path
        self._declared = [port.guest for port in spec.ports]
        settings = repr((self._declared, spec.program, spec.program_files))
        self._digest = hashlib.sha256(settings.encode(errors="replace")).hexdigest()
        self._written: list[int] = []

    def read(self) -> list[int]:
        words: list[str] = []
        with contextlib.suppress(OSError, ValueError):  # it has never listened
            words = self._path.read_text(encoding="ascii").split()
        if words[:1] != [self._digest]:
            return []
        return [port for port in self._declared if str(port) in words]

    def update(self, listening: Collection[int]) -> None:
        """Record the ports, unless none listens, as when the program has just exited."""
        ports = [port for port in self._declared if port in listening]
        if not ports or ports == self._written:
            return
        with contextlib.suppress(OSError):  # the disk is full, and the next call tries again
            self._path.parent.mkdir(mode=0o700, exist_ok=True)
            text = " ".join([self._digest, *map(str, ports)])
            replace_file(self._path, text, mode=SHARED_MODE, is_durable=False)
            self._written = ports
