"""The files that a VM's program gets beside those of its container image."""

import base64
import hashlib
import zlib
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from pathlib import PurePosixPath

from protocol.errors import Refused
from protocol.schema import STRING_CHARS_MAX

FILES_MAX = 32
CONTENT_BYTES_MAX = 1 << 20
COMPRESSED_BYTES_MAX = 32 << 10
"""The limits are for all files of a VM together, which travel in its specification."""

PERMISSION_BITS = 0o777

_PATH_BYTES_MAX = 255
_KERNEL_FOLDERS = ("dev", "proc", "sys")
_GZIP = 16 + zlib.MAX_WBITS
_TOO_LARGE = (
    f"A VM takes {FILES_MAX} files, with {CONTENT_BYTES_MAX >> 20} MiB together and "
    f"{COMPRESSED_BYTES_MAX >> 10} KiB once compressed: put the others into the image."
)


@dataclass(frozen=True, slots=True)
class ProgramFile:
    """`parts` is the content in gzip and base64, cut to the length of a message's strings.

    `mode` has the permission bits, or is None if only `is_executable` was given, as it was up to
    0.9.0. It is left out of the `repr` for the reason that `Program` gives.
    """

    path: str
    parts: tuple[str, ...]
    is_executable: bool
    mode: int | None = field(default=None, repr=False, metadata={"optional": True})

    @classmethod
    def from_gzip(
        cls, path: str, text: str, *, is_executable: bool, mode: int | None = None
    ) -> "ProgramFile":
        starts = range(0, len(text), STRING_CHARS_MAX)
        parts = tuple(text[at : at + STRING_CHARS_MAX] for at in starts)
        return cls(path, parts, is_executable, mode)

    @property
    def guest_mode(self) -> int:
        """It belongs to the program's user, who can always read it."""
        if self.mode is None:
            return 0o755 if self.is_executable else 0o644
        return self.mode & PERMISSION_BITS | 0o400

    def compressed(self) -> bytes:
        return base64.b64decode("".join(self.parts), validate=True)

    def content(self) -> bytes:
        """Raises `Refused`."""
        invalid = Refused(f"Invalid content of {self.path!r}: expected one gzip stream in base64.")
        stream = zlib.decompressobj(_GZIP)
        try:
            content = stream.decompress(self.compressed(), CONTENT_BYTES_MAX + 1)
        except (ValueError, zlib.error):
            raise invalid from None
        if len(content) > CONTENT_BYTES_MAX:
            raise Refused(_TOO_LARGE)
        if not stream.eof or stream.unused_data:
            raise invalid
        return content

    def digest(self) -> str:
        """Return a value that changes with the content and the mode."""
        mode = bytes([self.is_executable]) if self.mode is None else b"%o\0" % self.mode
        return hashlib.sha256(mode + self.content()).hexdigest()[:32]


def check_image_paths(paths: Collection[str]) -> None:
    """Raise ValueError unless each is the one spelling of a file's place inside an image."""
    for path in paths:
        root, *names = path.split("/")
        if root or not names or {"", ".", ".."} & set(names):
            raise ValueError(
                f"invalid path {path!r}: expected a file's absolute path inside the image, "
                "without . or .., such as /etc/app.conf"
            )
        if not path.isprintable() or len(path.encode()) > _PATH_BYTES_MAX:
            raise ValueError(
                f"invalid path {path!r}: expected at most {_PATH_BYTES_MAX} bytes of printable text"
            )
        if names[0] in _KERNEL_FOLDERS:
            raise ValueError(f"{path} is outside the image: choose another folder than /{names[0]}")
        for parent in map(str, PurePosixPath(path).parents):
            if parent in paths:
                raise ValueError(f"{parent} cannot be a file and the folder of {path}: remove one")


def check_files(files: Collection[ProgramFile]) -> None:
    """Raise `Refused` unless a VM can have these files."""
    if len(files) > FILES_MAX:
        raise Refused(_TOO_LARGE)
    try:
        check_image_paths([file.path for file in files])
    except ValueError as error:
        raise Refused(f"A file cannot be put in: {error}.") from None
    if sum(len(file.content()) for file in files) > CONTENT_BYTES_MAX:
        raise Refused(_TOO_LARGE)
    if sum(len(file.compressed()) for file in files) > COMPRESSED_BYTES_MAX:
        raise Refused(_TOO_LARGE)


def parse_file_options(entries: Iterable[str]) -> dict[str, str]:
    """Read PATH=FILE entries. Raises ValueError."""
    files = {}
    for entry in entries:
        path, _, source = entry.partition("=")
        if not source:
            raise ValueError(
                f"invalid file {entry!r}: expected PATH=FILE, such as /etc/app.conf=app.conf"
            )
        if path in files:
            raise ValueError(f"the path {path!r} is given twice: remove one")
        files[path] = source
    check_image_paths(files)
    return files
