"""Copies, moves and compacts the file of a virtual disk, with its kind and identity.

Each function can be killed anywhere and repeated. A path never holds a partial file, and a disk is
always at its old path or its new one.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import TypeVar

from agent.storage.errors import (
    FileExists,
    FileInUse,
    MediumError,
    NoSuchFile,
    RequestInDoubt,
    VolumeError,
)
from agent.storage.vdisk.io.interface import VhdFolder
from agent.storage.vhd.io import operations
from agent.storage.vhd.io.files import Progress
from protocol.errors import ClusterError, NotReady
from protocol.vm_files import VhdPath

T = TypeVar("T")

IN_USE_DELAYS_S = (0.02, 0.05, 0.1, 0.3, 0.6, 1.0)
"""An inspection takes no lock, so it may briefly have the file of a step open."""


class PartlyDone(ClusterError):
    """An operation failed after its commit. The message says what has changed."""


class _AlreadyCompact(ClusterError):
    """The copy would save no space, so it is discarded."""


async def when_closed(operation: Callable[[], Awaitable[T]]) -> T:
    """Run an operation, and retry it for a moment while one of its files is open."""
    for delay_s in IN_USE_DELAYS_S:
        try:
            return await operation()
        except FileInUse:
            await asyncio.sleep(delay_s)
    return await operation()


@contextlib.asynccontextmanager
async def built_beside(
    store: VhdFolder, to: VhdPath, temporary_path: str, replaces: bool = False
) -> AsyncIterator[VhdPath]:
    """Yield a free path, and rename the file there to `to`. After an error, remove the file."""
    temporary = VhdPath(to.volume, temporary_path)
    await store.remove_file(to.volume, temporary.path)
    try:
        yield temporary
        parent = (await operations.inspect_vhd(store, temporary)).parent
        if parent is not None:
            await store.record_child(parent, to)  # before the commit, because it takes space
        await _rename(store, temporary, to, replaces)
    except (ClusterError, OSError):
        with contextlib.suppress(ClusterError, OSError):
            await operations.remove_vhd(store, temporary)
        raise
    if parent is not None:
        await store.forget_child(parent, temporary)


async def copy(
    store: VhdFolder,
    source: VhdPath,
    to: VhdPath,
    parent: VhdPath | None,
    replaces: bool,
    on_progress: Progress,
    temporary_path: str,
) -> None:
    """Copy by way of a temporary file. `parent` is that of a differencing disk."""
    if not replaces and await store.exists(to.volume, to.path):
        if not await operations.is_copy(store, source, to):
            raise FileExists(f"{to} already exists and is not a copy of {source}.")
        return
    async with built_beside(store, to, temporary_path, replaces) as temporary:
        await operations.copy_file(store, source, store, temporary, on_progress)
        if parent is not None:
            await operations.set_parent(store, temporary, parent)
        on_progress(1, 1)  # the last chance to cancel


async def move(
    store: VhdFolder,
    source: VhdPath,
    to: VhdPath,
    parent: VhdPath | None,
    replaces: bool,
    on_progress: Progress,
    temporary_path: str,
) -> None:
    """Rename a file if that is enough, and else copy and delete it."""
    if not await store.exists(source.volume, source.path):
        if not await store.exists(to.volume, to.path):
            raise NoSuchFile(f"{source} does not exist.")
    elif source.volume == to.volume and parent is None:  # a child has a relative path in it
        await _rename(store, source, to, replaces)
    else:
        await copy(store, source, to, parent, replaces, on_progress, temporary_path)
        try:
            await when_closed(lambda: operations.remove_vhd(store, source))
        except RequestInDoubt:
            raise  # the source may be gone
        except (VolumeError, MediumError) as error:
            raise PartlyDone(f"{to} is complete, but {source} still exists: {error}") from error


async def compact(
    store: VhdFolder, where: VhdPath, on_progress: Progress, temporary_path: str
) -> None:
    """Replace a dynamic or differencing disk's file with a smaller copy, if there is one."""
    with contextlib.suppress(_AlreadyCompact):
        async with built_beside(store, where, temporary_path, replaces=True) as temporary:
            if not await operations.write_compact_copy(store, where, temporary, on_progress):
                raise _AlreadyCompact(f"{where} is compact.")
            on_progress(1, 1)  # the last chance to cancel


async def _rename(store: VhdFolder, source: VhdPath, to: VhdPath, replaces: bool) -> None:
    try:
        await store.rename(to.volume, source.path, to.path, replaces)
    except NoSuchFile as error:  # perhaps a new owner was sent what the old one had done
        raise NotReady(f"{source} has gone, so the step must be repeated.") from error
