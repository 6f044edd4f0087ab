"""When two paths are one file.

This is a second copy of the volumes' rule, so that a fault in the product's cannot hide itself.
"""

import functools
from collections.abc import Iterable, Iterator, Mapping, MutableMapping
from typing import TypeVar

V = TypeVar("V")


@functools.lru_cache(maxsize=2**14)
def file_key(path: str) -> str:
    """Map each character to one upper-case character. ß stays, and nothing is normalised."""
    return "".join(char.upper() if len(char.upper()) == 1 else char for char in path)


def same_file(path: str, other: str) -> bool:
    return file_key(path) == file_key(other)


def starts_with(path: str, *prefixes: str) -> bool:
    return file_key(path).startswith(tuple(map(file_key, prefixes)))


def repeated(paths: Iterable[str]) -> list[str]:
    """Return the paths that name the same file as an earlier one."""
    seen, found = set(), []
    for path in paths:
        if file_key(path) in seen:
            found.append(path)
        seen.add(file_key(path))
    return found


class ByPath(MutableMapping[str, V]):
    """A dictionary in which every spelling of a path finds its value."""

    def __init__(self, items: Mapping[str, V] | Iterable[tuple[str, V]] = ()) -> None:
        self._items: dict[str, tuple[str, V]] = {}
        self.update(items)

    def __getitem__(self, path: str) -> V:
        try:
            return self._items[file_key(path)][1]
        except KeyError:
            raise KeyError(path) from None

    def __setitem__(self, path: str, value: V) -> None:
        self._items[file_key(path)] = path, value

    def __delitem__(self, path: str) -> None:
        del self._items[file_key(path)]

    def __contains__(self, path: object) -> bool:
        return isinstance(path, str) and file_key(path) in self._items

    def __iter__(self) -> Iterator[str]:
        return (path for path, _ in self._items.values())

    def __len__(self) -> int:
        return len(self._items)

    def __repr__(self) -> str:
        return repr(dict(self))
