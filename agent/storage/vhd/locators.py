r"""Parent locators: the Windows path by which a differencing disk finds its parent.

A parent on the same volume has a relative path, so that a folder can be moved or exported. Others
are `C:\ClusterStorage\VOLUME\PATH`, or `\\NODE\C$\FOLDER\.\PATH` on a node's local storage.
"""

import posixpath
import re

from agent.storage.errors import BadParent
from protocol.names import VolumeName
from protocol.naming import file_key
from protocol.vm_files import VhdPath

_SHARED = re.compile(r"[a-z]:/ClusterStorage/([^/:]+)/(.+)", re.IGNORECASE)
_LOCAL = re.compile(r"//([^/:]+)/C\$(.*?)/\./(.+)")


def same_file(path: VhdPath, other: VhdPath) -> bool:
    return file_key(str(path)) == file_key(str(other))


def locator_of(child: VhdPath, parent: VhdPath) -> str:
    node, is_local, folder = parent.volume.partition(":")
    if file_key(child.volume) == file_key(parent.volume):
        path = posixpath.relpath(parent.path, posixpath.dirname(child.path))
        path = path if path.startswith("../") else f"./{path}"
    elif is_local:
        path = f"//{node}/C${folder}/.{parent.path}"
    else:
        path = f"C:/ClusterStorage/{parent}"
    return path.replace("/", "\\")


def resolve_locator(child: VhdPath, locator: str) -> VhdPath:
    """Return the parent's place. Raises `BadParent` if it is outside the lab's storage."""
    text = locator.replace("\\", "/")
    if shared := _SHARED.fullmatch(text):
        volume, path = shared[1], shared[2]
    elif local := _LOCAL.fullmatch(text):
        volume, path = f"{local[1]}:{local[2]}", local[3]
    elif text.startswith("/") or ":" in text:
        volume, path = "", ""
    else:
        volume, path = child.volume, posixpath.join(posixpath.dirname(child.path[1:]), text)
    path = posixpath.normpath(path)
    if path == "." or ".." in f"{volume}/{path}".split("/") or not text.isprintable():
        raise BadParent(
            f"The parent of {child}, {locator!r}, is outside the lab's storage: put it next to "
            "its child, or merge the two with the program that made them."
        )
    return VhdPath(VolumeName(volume), path)
