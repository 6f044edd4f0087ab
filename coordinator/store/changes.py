"""A bounded log of which keys changed, so that derived data can be updated incrementally."""

from collections import OrderedDict
from collections.abc import Hashable
from typing import Generic, TypeVar

K = TypeVar("K", bound=Hashable)

KEYS_MAX = 20_000
"""Keys that a log remembers. A reader that is further behind must start from scratch."""


class ChangeLog(Generic[K]):
    """The most recently changed keys. `version` counts the changes."""

    def __init__(self, keys_max: int = KEYS_MAX) -> None:
        self.version = 0
        self._keys_max = keys_max
        self._versions: OrderedDict[K, int] = OrderedDict()
        self._forgotten_version = 0

    def record(self, key: K) -> None:
        self.version += 1
        self._versions[key] = self.version
        self._versions.move_to_end(key)
        if len(self._versions) > self._keys_max:
            _, self._forgotten_version = self._versions.popitem(last=False)

    def discard(self, key: K) -> None:
        """Forget a key without telling the readers, who must not need its last change."""
        self._versions.pop(key, None)

    def since(self, version: int) -> list[K] | None:
        """Return the keys that changed after `version`, oldest first, or None if it is too old."""
        if version < self._forgotten_version:
            return None
        keys = []
        for key in reversed(self._versions):
            if self._versions[key] <= version:
                break
            keys.append(key)
        return keys[::-1]


class ChangeCursor(Generic[K]):
    """One reader's position in a change log."""

    def __init__(self) -> None:
        self._log: ChangeLog[K] | None = None
        self._version = 0

    def take(self, log: ChangeLog[K]) -> list[K] | None:
        """Return the keys that changed since the last call, each once.

        None means that any key may have changed: on the first call, for another log than before,
        and if the reader has fallen too far behind.
        """
        keys = log.since(self._version) if log is self._log else None
        self._log, self._version = log, log.version
        return keys
