"""Lists the VM folders and virtual disks of a mounted volume, on its owner."""

import contextlib
import json
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

from agent.storage.csv.io.mount import Mount
from agent.storage.csv.io.volumes import TEXT_BYTES_MAX
from agent.storage.csvfs.extents import written_ranges
from agent.storage.csvfs.filesystem import Entry, Filesystem
from agent.storage.errors import BadParent, Damaged, MediumError, NoSuchFile, VolumeError, WrongKind
from agent.storage.io.concurrency import complete_all
from agent.storage.vhd.footer import FOOTER_BYTES, VhdFooter, parse_footer
from agent.storage.vhd.io.files import read_bytes
from agent.storage.vhd.io.layer import find_footer, read_sparse_headers
from agent.storage.vhd.locators import resolve_locator
from protocol.checkpoints.files import is_checkpoint_file, tree_path
from protocol.messages import ListedFolder, ListedVhd
from protocol.messages.volume_listings import HeaderState
from protocol.names import Epoch, VhdKind, VmName, VolumeName
from protocol.naming import file_key, has_suffix, same_file
from protocol.own_files import is_own_file
from protocol.schema import INT_MAX, NUMBER_MAX
from protocol.vm_files import VhdPath, configuration_path, metadata_path, recorded_parent

PARENT_CHARS_MAX = 1024

UNREADABLE_REVISION = 1
"""Listed for a damaged tree of checkpoints. No row has it, so none is taken to be current."""


async def list_volume(mount: Mount) -> tuple[tuple[ListedFolder, ...], tuple[ListedVhd, ...]]:
    """Return the volume's contents. Raises `DiskError` if the mount ends."""
    files = await mount.change(lambda filesystem: dict(_walk(filesystem, "")))
    keys = set(map(file_key, files))
    epochs: dict[str, int] = {}
    folders: list[VmName] = []
    vhds: list[tuple[_File, ListedVhd]] = []
    for entry in files.values():
        for vm, epoch in entry.epochs.items():
            epochs[file_key(vm)] = max(epoch, epochs.get(file_key(vm), 0))
    for path, entry in files.items():
        folder = VmName(path.split("/")[1])
        if same_file(path, configuration_path(folder)):
            if entry.size_bytes:  # an empty file was never written completely
                folders.append(folder)
        elif _is_vhd(path, entry):
            opened = tuple((VmName(vm), Epoch(epoch)) for vm, epoch in entry.epochs.items())
            listed = ListedVhd(path[1:], entry.size_bytes - FOOTER_BYTES, opened)
            vhds.append((_File(mount, path, entry.size_bytes), listed))

    async def describe(folder: VmName) -> ListedFolder:
        epoch = Epoch(epochs.get(file_key(folder), 0))
        is_saved = file_key(metadata_path(folder)) in keys
        described = await _describe_folder(mount, folder, epoch, is_saved)
        if not described.checkpoints and file_key(tree_path(folder)) in keys:
            return replace(described, checkpoints=UNREADABLE_REVISION)
        return described

    described_folders = await complete_all(describe(folder) for folder in folders)
    described_vhds = await complete_all(_describe_vhd(file, listed) for file, listed in vhds)
    return tuple(described_folders), tuple(described_vhds)


async def describe_file(mount: Mount, path: str) -> ListedVhd | None:
    """Describe one virtual disk, if there is one at `path`, which has no leading slash."""
    folder, _, name = path.rpartition("/")
    try:
        entries = await mount.change(lambda filesystem: filesystem.list(f"/{folder}"))
    except (NoSuchFile, WrongKind):
        return None
    for entry in entries:
        if same_file(entry.name, name) and not entry.is_folder and _is_vhd(f"/{path}", entry):
            listed = ListedVhd(path, entry.size_bytes - FOOTER_BYTES)
            return await _describe_vhd(_File(mount, f"/{path}", entry.size_bytes), listed)
    return None


def _walk(filesystem: Filesystem, folder: str) -> Iterator[tuple[str, Entry]]:
    for entry in filesystem.list(folder or "/"):
        if entry.is_folder:
            yield from _walk(filesystem, f"{folder}/{entry.name}")
        else:
            yield f"{folder}/{entry.name}", entry


def _is_vhd(path: str, entry: Entry) -> bool:
    """Return whether a file is a virtual disk: neither saved state nor an unfinished text file."""
    if recorded_parent(path) is not None:
        return False
    is_internal = (is_own_file(path) or is_checkpoint_file(path)) and not has_suffix(path, ".avhd")
    return entry.size_bytes > FOOTER_BYTES and not is_internal and not path.endswith(".new")


@dataclass(frozen=True, slots=True)
class _File:
    """A file that is read without a grant."""

    mount: Mount
    path: str
    size_bytes: int

    async def read_into(self, offset: int, into: memoryview) -> None:
        content = await self.mount.read_start(self.path, len(into), offset)
        into[:] = content.ljust(len(into), b"\0")

    async def allocated(self) -> list[range]:
        extents = await self.mount.change(lambda filesystem: filesystem.extents(self.path))
        return written_ranges(extents, self.size_bytes)


async def _describe_vhd(file: _File, listed: ListedVhd) -> ListedVhd:
    """Add what the disk's footer and headers say."""
    try:
        footer = await _read_footer(file)
        if footer is None:
            return replace(listed, header=HeaderState.NONE)
        if footer.kind is VhdKind.FIXED:
            return replace(listed, size_bytes=footer.size_bytes)
        listed = replace(
            listed, size_bytes=footer.size_bytes, kind=footer.kind, file_bytes=file.size_bytes
        )
        footer, header, _ = await read_sparse_headers(file)
    except (MediumError, Damaged):
        has_no_parent = listed.kind is VhdKind.DYNAMIC
        return listed if has_no_parent else replace(listed, header=HeaderState.UNREADABLE)
    except VolumeError:  # it has been deleted meanwhile
        return replace(listed, header=HeaderState.NONE)
    listed = replace(listed, size_bytes=footer.size_bytes)
    if header.link is not None and len(header.link.locator) <= PARENT_CHARS_MAX:
        with contextlib.suppress(BadParent):
            parent = resolve_locator(VhdPath(VolumeName(""), file.path), header.link.locator)
            return replace(listed, parent=str(parent))
    return listed


async def _read_footer(file: _File) -> VhdFooter | None:
    """Return the footer as opening the file finds it, also after an interrupted resize."""
    with contextlib.suppress(Damaged):
        at, footer = await find_footer(file)
        if footer.kind is not VhdKind.FIXED or footer.size_bytes == at:
            return footer
    # A file that is growing has only the copy of its footer for a moment.
    with contextlib.suppress(Damaged):
        footer = parse_footer(await read_bytes(file, 0, FOOTER_BYTES))
        return None if footer.kind is VhdKind.FIXED else footer
    return None


async def _describe_folder(
    mount: Mount, folder: VmName, epoch: Epoch, is_saved: bool
) -> ListedFolder:
    configuration = await _read_json(mount, configuration_path(folder))
    state = await _read_json(mount, metadata_path(folder)) if is_saved else None
    saved = _number(state, "epoch", NUMBER_MAX)
    return ListedFolder(
        folder,
        _number(configuration, "seed", INT_MAX),
        epoch,
        is_saved,
        None if saved is None else Epoch(saved),
        _number(configuration, "import_id", INT_MAX) or 0,
        _number(await _read_json(mount, tree_path(folder)), "revision", INT_MAX) or 0,
        *saved_settings(state),
    )


def saved_settings(metadata: Any) -> tuple[int, int]:
    """Return the memory size and the hardware digest of a saved state; 0 for what it lacks."""
    memory_bytes = _number(metadata, "memory_bytes", INT_MAX) or 0
    return memory_bytes, _number(metadata, "hardware", INT_MAX) or 0


async def _read_json(mount: Mount, path: str) -> Any:
    """Return a file's content, or None if it is unreadable or has been deleted meanwhile."""
    try:
        return json.loads(await mount.read_start(path, TEXT_BYTES_MAX))
    except (VolumeError, MediumError, ValueError, RecursionError):
        return None


def _number(data: Any, key: str, highest: int) -> int | None:
    value = data.get(key) if isinstance(data, dict) else None
    return value if type(value) is int and 0 <= value <= highest else None
