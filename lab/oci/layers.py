"""Applies an image's layers to a `Tree`. Each file's data is stored under a number, not a name."""

import hashlib
import io
import shutil
import stat
import tarfile
from collections.abc import Callable
from pathlib import Path
from typing import IO

from lab.oci.config import ID_MAX
from lab.oci.tree import Attributes, BadImage, Tree
from protocol.io.compressed import decompressed
from protocol.units import exact_size

IMAGE_BYTES_MAX = 32 << 30
ENTRIES_MAX = 500_000
CHUNK_BYTES = 1 << 20
_TEXT_BYTES_MAX = 4 << 20
_TIME_MAX_S = 2**31 - 1


class _HashingReader(io.RawIOBase):
    """Reads a layer, and then the zeros with which a tar file ends.

    Some tools leave those out, or write no byte at all for an empty layer, and Docker accepts that.
    They are not hashed, so the checksum still reveals a layer that is truncated.
    """

    def __init__(self, source: IO[bytes], on_read: Callable[[], None]) -> None:
        self._source = source
        self._on_read = on_read
        self._padding = io.BytesIO(bytes(3 * tarfile.BLOCKSIZE))
        self.hash = hashlib.sha256()

    def read(self, size: int = -1) -> bytes:
        data = self._source.read(size)
        self.hash.update(data)
        self._on_read()
        return data or self._padding.read(size)


class UnpackedLayers:
    def __init__(self, folder: Path) -> None:
        self.tree = Tree()
        self._folder = folder
        self._entries = 0
        self._bytes = 0

    def data_path(self, number: int) -> Path:
        return self._folder / str(number)

    def read_text(self, path: str) -> str:
        """Return a file of the image, or an empty text if there is none."""
        number = self.tree.content_of(path)
        if not isinstance(number, int):
            return ""
        with self.data_path(number).open(encoding="utf-8", errors="replace") as file:
            return file.read(_TEXT_BYTES_MAX)

    def apply(self, layer: IO[bytes], digest: str, on_read: Callable[[], None]) -> None:
        """Apply the next layer, whose plain content must have `digest`."""
        self.tree.layer += 1
        reader = _HashingReader(decompressed(layer), on_read)
        with tarfile.open(fileobj=reader, mode="r|", bufsize=64 * 1024, encoding="utf-8") as tar:
            while member := tar.next():
                self._add(tar, member)
                tar.members.clear()  # type: ignore[attr-defined]  # it would keep every header
        while reader.read(CHUNK_BYTES):
            pass
        if f"sha256:{reader.hash.hexdigest()}" != digest:
            raise tarfile.ReadError(f"layer {self.tree.layer} has the wrong checksum")

    def _add(self, tar: tarfile.TarFile, member: tarfile.TarInfo) -> None:
        self._entries += 1
        self._bytes += member.size
        if self._entries > ENTRIES_MAX or self._bytes > IMAGE_BYTES_MAX:
            limit = f"{ENTRIES_MAX:,} files or {exact_size(IMAGE_BYTES_MAX)}"
            raise BadImage(f"its layers have more than {limit}")
        if member.islnk():
            self.tree.add_hard_link(member.name, member.linkname)
        elif member.isdir():
            self.tree.add(member.name, _attributes(member, stat.S_IFDIR), {})
        elif member.issym():
            if not member.linkname or "\0" in member.linkname:
                raise BadImage(f"the link {member.name!r} has no valid target")
            self.tree.add(member.name, _attributes(member, stat.S_IFLNK), member.linkname)
        elif member.isfifo():
            self.tree.add(member.name, _attributes(member, stat.S_IFIFO), None)
        elif data := tar.extractfile(member):  # not a device: the guest brings its own /dev
            with data, self.data_path(self._entries).open("xb") as file:
                shutil.copyfileobj(data, file, CHUNK_BYTES)
            self.tree.add(member.name, _attributes(member, stat.S_IFREG), self._entries)


def _attributes(member: tarfile.TarInfo, kind: int) -> Attributes:
    if not (0 <= member.uid <= ID_MAX and 0 <= member.gid <= ID_MAX):
        raise BadImage(f"{member.name!r} has an invalid owner")
    capabilities = member.pax_headers.get("SCHILY.xattr.security.capability", "")
    return Attributes(
        mode=kind | (member.mode & 0o7777),
        uid=member.uid,
        gid=member.gid,
        modified_s=int(max(0, min(member.mtime, _TIME_MAX_S))),
        capabilities=capabilities.encode(errors="surrogateescape"),
    )
