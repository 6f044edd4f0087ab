"""The files of a container image, after each layer has been applied to those below it.

Paths and links are resolved in this tree alone, as if it were the root. So no name in an image can
lead to a file of the host. The rules are those of the OCI image specification's layer.md.
"""

import stat
from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

from protocol.errors import Refused

WHITEOUT = ".wh."
OPAQUE = ".wh..wh..opq"
LINKS_MAX = 40
DEPTH_MAX = 128
NAME_BYTES_MAX = 255


class BadImage(Refused):
    """A container image cannot be used."""


class Attributes(NamedTuple):
    """`mode` includes the type of the file. `capabilities` is its `security.capability`."""

    mode: int
    uid: int = 0
    gid: int = 0
    modified_s: int = 0
    capabilities: bytes = b""


IMPLIED_FOLDER = Attributes(stat.S_IFDIR | 0o755)


@dataclass(slots=True)
class Entry:
    """`content` is a folder's entries, a link's target, or the number of a file's stored data."""

    attributes: Attributes
    content: dict[str, "Entry"] | str | int | None
    layer: int


Folder = dict[str, Entry]


@lru_cache(maxsize=1024)
def _shared(attributes: Attributes) -> Attributes:
    """Return one object for equal values, which saves a third of a large tree's memory."""
    return attributes


class Tree:
    def __init__(self) -> None:
        self.root: Folder = {}
        self.layer = 0
        """The number of the layer that is being applied."""

    def add(self, path: str, attributes: Attributes, content: Folder | str | int | None) -> None:
        """Apply one entry of a layer, which may be a whiteout."""
        parent, _, name = path.rstrip("/").rpartition("/")
        if name in ("", ".", ".."):
            return
        if name.startswith(WHITEOUT):
            self._apply_whiteout(parent, name)
            return
        folder = self.make_folder(parent)
        previous = folder.get(_checked(name))
        if isinstance(content, dict) and previous and isinstance(previous.content, dict):
            content = previous.content
        folder[name] = Entry(_shared(attributes), content, self.layer)

    def add_hard_link(self, path: str, target: str) -> None:
        if path.rpartition("/")[2].startswith(WHITEOUT):  # AUFS links all whiteouts to one file
            self.add(path, IMPLIED_FOLDER, None)
            return
        parent, _, name = target.rpartition("/")
        folder = self.content_of(parent)
        entry = folder.get(name) if isinstance(folder, dict) else None
        if entry is None or isinstance(entry.content, dict):
            raise BadImage(f"{path!r} is a hard link to {target!r}, which is no file of the image")
        self.add(path, entry.attributes, entry.content)

    def make_folder(self, path: str) -> Folder:
        folder = self._resolve(path, creates=True)
        if not isinstance(folder, dict):
            raise BadImage(f"{path!r} is used as a folder, but is a file")
        return folder

    def content_of(self, path: str) -> Folder | int | None:
        """Follow symbolic links. Return None if there is neither a folder nor a file."""
        return self._resolve(path, creates=False)

    def walk(self) -> Iterator[tuple[str, Entry]]:
        """Yield each entry with its relative path, a folder before its entries."""
        pending = [("", self.root)]
        while pending:
            prefix, folder = pending.pop()
            for name, entry in folder.items():
                yield prefix + name, entry
                if isinstance(entry.content, dict):
                    pending.append((f"{prefix}{name}/", entry.content))

    def _resolve(self, path: str, *, creates: bool) -> Folder | int | None:
        folders = [self.root]
        names = path.split("/")[::-1]
        links = 0
        while names:
            name = names.pop()
            if name == ".." and len(folders) > 1:
                folders.pop()
            if name in ("", ".", ".."):
                continue
            if creates and name not in folders[-1]:
                folders[-1][_checked(name)] = Entry(IMPLIED_FOLDER, {}, self.layer)
            entry = folders[-1].get(name)
            content = None if entry is None else entry.content
            if isinstance(content, dict):
                folders.append(content)
            elif isinstance(content, str):
                links += 1
                names += content.split("/")[::-1]
                if content.startswith("/"):
                    folders = [self.root]
            else:
                return None if names else content
            if links > LINKS_MAX or len(folders) > DEPTH_MAX:
                raise BadImage(f"{path[:200]!r} has a loop of links, or over {DEPTH_MAX} levels")
        return folders[-1]

    def _apply_whiteout(self, parent: str, name: str) -> None:
        folder = self.content_of(parent)
        if isinstance(folder, dict):
            hidden = list(folder) if name == OPAQUE else [name.removeprefix(WHITEOUT)]
            self._remove_lower(folder, hidden)

    def _remove_lower(self, folder: Folder, names: list[str]) -> None:
        """Remove what came from lower layers. A whiteout may follow its own layer's files."""
        for name in names:
            if (entry := folder.get(name)) is None:
                continue
            children = entry.content if isinstance(entry.content, dict) else {}
            self._remove_lower(children, list(children))
            if entry.layer < self.layer and not children:
                del folder[name]


def _checked(name: str) -> str:
    if "\0" in name or len(name.encode(errors="surrogateescape")) > NAME_BYTES_MAX:
        raise BadImage(f"{name[:80]!r} is not a valid file name")
    return name
