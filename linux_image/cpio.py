"""Writes the `newc` cpio format, which Linux unpacks as its initramfs."""

import stat
from pathlib import PurePosixPath


class Archive:
    """An archive whose files belong to root. Parent folders are added as needed."""

    def __init__(self) -> None:
        self._content = bytearray()
        self._names: set[str] = set()

    def add_folder(self, name: str, mode: int = 0o755) -> None:
        if name not in self._names:
            self._add(name, stat.S_IFDIR | mode)

    def add_file(self, name: str, content: bytes, mode: int = 0o644) -> None:
        self._add(name, stat.S_IFREG | mode, content)

    def add_link(self, name: str, target: str) -> None:
        self._add(name, stat.S_IFLNK | 0o777, target.encode())

    def add_character_device(self, name: str, major: int, minor: int) -> None:
        self._add(name, stat.S_IFCHR | 0o600, device=(major, minor))

    def finish(self) -> bytes:
        self._append("TRAILER!!!", 0, b"", (0, 0))
        return bytes(self._content)

    def _add(
        self, name: str, mode: int, content: bytes = b"", device: tuple[int, int] = (0, 0)
    ) -> None:
        if name != ".":
            self.add_folder(str(PurePosixPath(name).parent))
        self._names.add(name)
        self._append(name, mode, content, device)

    def _append(self, name: str, mode: int, content: bytes, device: tuple[int, int]) -> None:
        path = name.encode() + b"\0"
        inode, owner, links, modified, checksum = len(self._names), (0, 0), 1, 0, 0
        fields = (inode, mode, *owner, links, modified, len(content), 0, 0, *device, len(path))
        header = b"070701" + b"".join(b"%08X" % field for field in (*fields, checksum))
        for part in (header + path, content):
            self._content += part
            self._content += bytes(-len(self._content) % 4)
