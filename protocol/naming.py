"""How names are compared, looked up and logged, and which ones are valid.

As on Windows, a name keeps the spelling that it was given and is compared without case.
"""

import functools
import re
import unicodedata
from collections.abc import Iterable, Mapping
from typing import TypeVar

N = TypeVar("N", bound=str)

DOMAIN = "hvlab.test"
"""The domain of every node."""

VM_NAME_CHARS_MAX = 100
"""Hyper-V's limit."""

VM_NAME_HINT = (
    f"use 1 to {VM_NAME_CHARS_MAX} printable characters, other than '.', '..' and only spaces"
)

HOST_NAME_HINT = "use 1 to 32 of a-z, A-Z, 0-9 and -, with no - at either end"

DEFAULT_WITNESS_NAME = "Witness"
"""Name of a witness for which the operator gave none."""

FILE_NAME_BYTES_MAX = 192
"""In UTF-8. Leaves room for affixes such as .json."""

NOT_IN_FILE_NAMES = '<>:"/\\|?*'

_CASED_AFTER_UNICODE_14 = frozenset(
    map(
        chr,
        (
            *(0x019B, 0x0264, 0x1C8A, 0xA7CD, 0xA7CF, 0xA7D3, 0xA7D5, 0xA7DB),
            *range(0x10D70, 0x10D86),
            *range(0x16EBB, 0x16ED4),
        ),
    )
)
"""The letters to which Python gives an upper case only from 3.14 or 3.15 on."""


@functools.lru_cache(maxsize=2**16)
def name_key(name: str) -> str:
    """Return what all spellings of a name have in common, whatever their case and Unicode form.

    It is not for files and folders, which have `file_key`. That also merges letters that case
    folding keeps apart, such as i and the dotless i. Starting with `upper` ensures that two names
    with one folder have one key.
    """
    return unicodedata.normalize("NFD", name.upper()).casefold()


def same_name(name: str, other: str) -> bool:
    return name_key(name) == name_key(other)


@functools.lru_cache(maxsize=2**16)
def file_key(path: str) -> str:
    """Return what all names or paths of one file or folder have in common.

    Each character is replaced by its upper case if that is one character. Nothing is normalised.
    So ß and ss name different files, as do a composed and a decomposed accent. Volumes hold such
    pairs, so the rule cannot change, not even with the Python version.
    `windows/pwsh/base/Files/FileNameComparer.cs` has the same rule.
    """
    if path.isascii():
        return path.upper()
    return "".join(map(_upper_case, path))


def _upper_case(char: str) -> str:
    upper = char.upper()
    return upper if len(upper) == 1 and char not in _CASED_AFTER_UNICODE_14 else char


def same_file(path: str, other: str) -> bool:
    return file_key(path) == file_key(other)


def has_file(paths: Iterable[str], path: str) -> bool:
    """Return whether one of `paths` names the same file or folder as `path`."""
    return file_key(path) in map(file_key, paths)


def has_suffix(path: str, *suffixes: str) -> bool:
    """Return whether the name of a file or folder ends in one of `suffixes`, in any spelling."""
    return file_key(path).endswith(tuple(map(file_key, suffixes)))


def spellings(name: str, known: Iterable[N]) -> list[N]:
    """Return the names in `known` that equal `name` apart from case and Unicode form."""
    key = name_key(name)
    return [spelling for spelling in known if name_key(spelling) == key]


def resolve(name: str, known: Iterable[str]) -> str:
    """Return `name` as it is spelled in `known`.

    It is returned unchanged if it is unknown, or if `known` has several spellings, as a store of
    0.1.0 may. Each of those can then be addressed by its exact name only.
    """
    matches = set(spellings(name, known))
    return matches.pop() if len(matches) == 1 else name


def node_name(host: str, addresses: Mapping[str, Iterable[str]]) -> str:
    """Return the name of the node with this full name or address, or else `host` itself.

    `addresses` has those of each node.
    """
    for node, own in addresses.items():
        if host in own or name_key(host.removesuffix(".")) == name_key(f"{node}.{DOMAIN}"):
            return node
    return host


class NameIndex:
    """Names that are looked up often. Unlike `resolve`, a lookup does not scan them all."""

    def __init__(self, names: Iterable[str] = ()) -> None:
        self._spellings: dict[str, set[str]] = {}
        for name in names:
            self.add(name)

    def __contains__(self, name: str) -> bool:
        return name_key(name) in self._spellings

    def add(self, name: str) -> None:
        self._spellings.setdefault(name_key(name), set()).add(name)

    def resolve(self, name: str) -> str:
        """Return what the function `resolve` would."""
        known = self._spellings.get(name_key(name), set())
        return next(iter(known)) if len(known) == 1 else name


def is_printable(text: str) -> bool:
    """Like `str.isprintable`, but also true of other spaces, such as the ideographic one."""
    return text.isprintable() or all(
        char.isprintable() or unicodedata.category(char) == "Zs" for char in text
    )


def is_host_name(name: str) -> bool:
    """Return whether `name` is valid for a cluster, a host or an interface."""
    return bool(re.fullmatch(r"[A-Za-z0-9]([A-Za-z0-9-]{0,30}[A-Za-z0-9])?", name))


def witness_phrase(name: str) -> str:
    """Return what follows "the" where a sentence names a witness."""
    return "witness" if name == DEFAULT_WITNESS_NAME else f"witness {name}"


def is_vm_name(name: str) -> bool:
    """Return whether `name` is valid for a VM. As on Windows, it may have any punctuation.

    So quote it in a URL, and pass it through `file_name` before it becomes part of a path.
    """
    is_blank = not name.strip()
    is_dot_segment = name in (".", "..")  # a URL cannot hold one
    return (
        len(name) <= VM_NAME_CHARS_MAX and is_printable(name) and not (is_blank or is_dot_segment)
    )


def file_name(name: str) -> str:
    """Return `name`, changed as far as a file or folder needs it. Several names may give one.

    `VMLayout.FileName` in windows/pwsh/base/Files/ has the same rule.
    """
    allowed = "".join(
        char if char.isprintable() and char not in NOT_IN_FILE_NAMES else "_" for char in name
    )
    return allowed.encode()[:FILE_NAME_BYTES_MAX].decode(errors="ignore").strip(" .") or "_"


def is_file_name(name: str) -> bool:
    return file_name(name) == name


def escape_controls(text: str) -> str:
    """Replace line breaks and other unprintable characters by escapes, for one line of a log."""
    if text.isprintable():
        return text
    return "".join(char if char.isprintable() else repr(char)[1:-1] for char in text)
