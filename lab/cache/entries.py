"""The cache's folder. Each entry is a folder with `manifest` and `data`.

An entry appears by a rename, so it is complete or absent. Whoever reads, writes or deletes one
holds a lock on its folder.
"""

import contextlib
import fcntl
import json
import os
import re
import secrets
import shutil
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import xxhash

from lab.cache import archive
from lab.cache.archive import Member
from lab.common.errors import LabError
from protocol.io.user_cache import NoCache, cache_folder
from protocol.units import format_size, parse_size

FOLDER_VARIABLE = "HVLAB_KEPT_LABS"
LIMIT_VARIABLE = "HVLAB_KEPT_LABS_MAX"
DEFAULT_LIMIT = "10GiB"
FORMAT = 1
MANIFEST = "manifest"
DATA = "data"
UNFINISHED = ".new"
ENTRY_NAME = re.compile(rf"lab-[0-9a-f]{{16}}({re.escape(UNFINISHED)})?")
"""Nothing else is ever deleted, because the user may have named a folder with other files."""


class Damaged(LabError):
    """An entry's files are not those that were stored."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Manifest:
    set_up: str
    built_at: float
    conditions: Mapping[str, str]
    api: str
    """Tells whether a copy has got the addresses that its guests have in their memory."""

    clocks: Mapping[str, Any]
    members: Sequence[Member]
    digest: str = ""


@dataclass(frozen=True, slots=True)
class Entry:
    folder: Path
    manifest: Manifest | None
    """None if it cannot be read, as while the entry is being written."""

    used_at: float
    size_bytes: int

    def unpack(self, lab: Path) -> None:
        """Raises Damaged, and OSError if the lab's folder cannot be written."""
        assert self.manifest is not None
        try:
            digest = archive.unpack(self.folder / DATA, self.manifest.members, lab)
        except (EOFError, FileNotFoundError) as error:
            raise Damaged("its data is incomplete") from error
        if digest != self.manifest.digest:
            raise Damaged("its data does not match its checksum")
        with contextlib.suppress(OSError):  # the cache is read-only
            os.utime(self.folder / MANIFEST)


def find_folder() -> Path:
    if named := os.environ.get(FOLDER_VARIABLE):
        return Path(named).absolute()
    try:
        return cache_folder(os.environ) / "kept-labs"
    except NoCache as error:
        raise LabError(error.message) from None


def read_limit_bytes() -> int:
    try:
        return parse_size(os.environ.get(LIMIT_VARIABLE) or DEFAULT_LIMIT)
    except ValueError as error:
        raise LabError(f"{LIMIT_VARIABLE}: {error}") from None


def list_entries(cache: Path) -> list[Entry]:
    """Return the entries of this user, the most recently used first."""
    entries = []
    for folder in cache.glob("lab-*"):
        with contextlib.suppress(OSError):  # it is being deleted
            if ENTRY_NAME.fullmatch(folder.name) and folder.stat().st_uid == os.geteuid():
                files = [file.stat() for file in folder.iterdir()]
                used_at = max((file.st_mtime for file in files), default=0.0)
                size_bytes = sum(file.st_size for file in files)
                entries.append(Entry(folder, _read_manifest(folder), used_at, size_bytes))
    return sorted(entries, key=lambda entry: -entry.used_at)


def _read_manifest(folder: Path) -> Manifest | None:
    try:
        text, _, digest = (folder / MANIFEST).read_text(encoding="utf-8").rstrip().rpartition("\n")
        fields = json.loads(text)
        is_usable = digest == _digest_text(text) and fields.pop("format") == FORMAT
        if not is_usable or folder.suffix == UNFINISHED:
            return None
        return Manifest(**{**fields, "members": [Member(**each) for each in fields["members"]]})
    except (OSError, ValueError, KeyError, TypeError):
        return None


def _digest_text(text: str) -> str:
    return xxhash.xxh3_128_hexdigest(text.encode())


@contextlib.contextmanager
def locked(folder: Path, *, is_shared: bool = False) -> Iterator[bool]:
    """Yield False if another process has the entry, or if it is gone. It works read-only too."""
    with contextlib.ExitStack() as stack:
        try:
            descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
            stack.callback(os.close, descriptor)
            fcntl.flock(descriptor, (fcntl.LOCK_SH if is_shared else fcntl.LOCK_EX) | fcntl.LOCK_NB)
            is_ours = True
        except (BlockingIOError, FileNotFoundError):
            is_ours = False
        yield is_ours


def remove(entry: Entry) -> bool:
    """Return False if the entry is in use, or cannot be deleted."""
    with locked(entry.folder) as is_ours:
        if is_ours:
            shutil.rmtree(entry.folder, ignore_errors=True)
    return not entry.folder.exists()


@contextlib.contextmanager
def new_entry(cache: Path) -> Iterator[Path]:
    """Yield the folder for `store`. It is removed unless that has succeeded. Raises OSError."""
    cache.mkdir(0o700, parents=True, exist_ok=True)
    folder = cache / f"lab-{secrets.token_hex(8)}{UNFINISHED}"
    folder.mkdir(0o700)
    try:
        with locked(folder):
            yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def store(folder: Path, lab: Path, manifest: Manifest, limit_bytes: int) -> None:
    """Raises OSError, and LabError if the lab alone is above the limit."""
    needed_bytes = archive.packed_bytes(manifest.members)
    if needed_bytes > limit_bytes:
        raise LabError(
            f"it has {format_size(needed_bytes)}, and {LIMIT_VARIABLE} is "
            f"{format_size(limit_bytes)}"
        )
    _trim(folder.parent, limit_bytes - needed_bytes)
    archive.pack(lab, manifest.members, folder / DATA)
    digest = archive.digest_file(folder / DATA)
    text = json.dumps({"format": FORMAT, **asdict(manifest), "digest": digest})
    (folder / MANIFEST).write_text(f"{text}\n{_digest_text(text)}\n", encoding="utf-8")
    for name in (DATA, MANIFEST):
        (folder / name).chmod(0o600)
    folder.rename(folder.with_suffix(""))


def _trim(cache: Path, limit_bytes: int) -> None:
    """Remove what cannot be read, and then the least recently used entries."""
    entries = [each for each in list_entries(cache) if each.manifest or not remove(each)]
    total_bytes = sum(entry.size_bytes for entry in entries)
    for entry in reversed(entries):
        if total_bytes > limit_bytes and remove(entry):
            total_bytes -= entry.size_bytes
