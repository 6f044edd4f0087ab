"""A debouncer that reports only the state changes that persist."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Generic, TypeVar

Key = TypeVar("Key")
State = TypeVar("State")


@dataclass(frozen=True, slots=True)
class Change(Generic[Key, State]):
    """`key` has been in state `now` since `since`. Its last reported state was `before`."""

    key: Key
    before: State
    now: State
    since: float


class Debouncer(Generic[Key, State]):
    """Tracks the last reported state of each key. A new key starts in the default state."""

    def __init__(self, default: State) -> None:
        self._default = default
        self._reported: dict[Key, State] = {}
        self._pending: dict[Key, tuple[State, float]] = {}

    def restart_timers(self) -> None:
        """Restart all timers, after a gap in observations."""
        self._pending.clear()

    def update(
        self, states: Mapping[Key, State], debounce_s: float, now: float
    ) -> list[Change[Key, State]]:
        """Return the changes that have persisted for `debounce_s`. Absent keys are forgotten."""
        for gone in (self._reported.keys() | self._pending.keys()) - states.keys():
            self._reported.pop(gone, None)
            self._pending.pop(gone, None)
        changes = []
        for key, state in states.items():
            before = self._reported.get(key, self._default)
            if state == before:
                self._pending.pop(key, None)
                continue
            pending, since = self._pending.get(key, (state, now))
            if pending != state:
                since = now
            self._pending[key] = (state, since)
            if now - since >= debounce_s:
                del self._pending[key]
                self._reported[key] = state
                changes.append(Change(key, before, state, since))
        return changes
