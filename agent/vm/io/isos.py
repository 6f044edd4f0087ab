r"""Finds and opens the ISO files in a VM's DVD drives.

A path on `C:` is a file on the node's drive of `hvlab shell`, which is the folder
`LAB/drives/nodes/NODE`. Its `ClusterStorage` is `LAB/drives/shared/ClusterStorage` on all nodes.
"""

import asyncio
import os
import re
import stat
from collections.abc import Callable
from pathlib import Path

from agent.events import Event, QueryAnswered
from protocol.errors import Refused
from protocol.messages.isos import IsoReport, IsosProbed, ProbeIsos
from protocol.naming import same_file
from protocol.vm_settings.drives import is_windows_path


def system_drive(state_folder: Path) -> str:
    """Return drive C: of the node whose state folder is `LAB/nodes/NODE`."""
    node = state_folder.absolute()
    return str(node.parent.parent / "drives" / "nodes" / node.name)


def open_iso(drive: str, iso: str) -> int:
    """Return a descriptor, which the caller must close. Raises OSError."""
    flags = os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK  # a FIFO would block
    fd = os.open(_find(Path(drive), iso) if is_windows_path(iso) else iso, flags)
    if not stat.S_ISREG(os.fstat(fd).st_mode):
        os.close(fd)
        raise OSError(0, "Not a regular file")
    return fd


def cannot_open(iso: str, problem: str | None) -> Refused:
    return Refused(f"This node cannot open the ISO {iso} ({problem}): eject it, or copy it here.")


def _find(drive: Path, iso: str) -> Path:
    parts = [part for part in re.split(r"[\\/]", iso)[1:] if part]
    own, shared = _ignoring_case(drive, parts), drive.parent.parent / "shared"
    resolved = Path(
        os.path.realpath(own if os.path.lexists(own) else _ignoring_case(shared, parts))
    )
    if not any(resolved.is_relative_to(root.resolve()) for root in (drive, shared)):
        raise OSError(0, "The path leads off drive C:")
    return resolved


def _ignoring_case(path: Path, parts: list[str]) -> Path:
    for part in parts:
        names = os.listdir(path) if path.is_dir() and not (path / part).exists() else ()  # noqa: PTH208
        path /= next((name for name in sorted(names) if same_file(name, part)), part)
    return path


class IsoFiles:
    """Checks, off the event loop, which ISO files the node can open."""

    def __init__(self, drive: str = "") -> None:
        self.drive = drive
        self._in_order = asyncio.Lock()

    async def probe(self, order: ProbeIsos, feed: Callable[[Event], None]) -> None:
        async with self._in_order:
            reports = await asyncio.to_thread(lambda: tuple(map(self.inspect, order.paths)))
        feed(
            QueryAnswered(
                IsosProbed(
                    cluster=order.cluster,
                    term=order.term,
                    incarnation=order.incarnation,
                    request=order.request,
                    isos=reports,
                )
            )
        )

    async def require(self, isos: tuple[str, ...]) -> None:
        """Raise `Refused` unless all of these ISOs can be opened."""
        for iso in isos:
            if problem := (await asyncio.to_thread(self.inspect, iso)).problem:
                raise cannot_open(iso, problem)

    def inspect(self, iso: str) -> IsoReport:
        try:
            fd = open_iso(self.drive, iso)
        except OSError as error:
            return IsoReport(iso, problem=error.strerror or "Unknown error")
        try:
            return IsoReport(iso, os.fstat(fd).st_size)
        finally:
            os.close(fd)
