"""State hashing: two states are equal if they differ only in what cannot affect their future.

Times are made relative to now, and all times in the distant past are equal. Ids that are only
compared for equality (of heartbeats, links, store requests and revisions) are renumbered in order
of appearance. Counters and text for people (event log, reasons) are ignored. So are the LooksAlive
and IsAlive timers, because no guest hangs in an exploration.

The tables below name attributes of the cores as strings. A test checks that each still exists.
"""

import dataclasses
import enum
import functools
from collections import deque
from collections.abc import Callable, Hashable
from typing import Any

import msgpack  # type: ignore[import-untyped]

from agent.config import Limits
from agent.membership.heartbeat import Heartbeats
from coordinator.groups.health import History
from coordinator.store.cache import StoreCache
from lab.verify.simulation.store import MemoryStore
from protocol.names import Endpoint, Member, Timing, View, VmSpec, VoteConfig
from tests.rigs.sim.exploration.world import START_TIME_S, TIMING, World

LONG_PAST_S = -4 * TIMING.grant_s
MIN_TIMESTAMP_S = START_TIME_S * 0.9

ID_FIELDS = {
    "seq": "seq",
    "_seq": "seq",
    "sent": "seq",
    "work": "work",
    "_works": "work",
    "works": "work",
    "link": "link",
    "number": "link",
    "_last_number": "link",
    "_by_link": "link",
    "revision": "revision",
    "revisions": "revision",
}
"""Attributes whose integers are ids, each with its id space."""

IGNORED_FIELDS = {
    # Bookkeeping of the exploration itself.
    *(
        "trail",
        "links",
        "requests",
        "connect_count",
        "member_since",
        "start_count",
        "last_running_s",
    ),
    # Counters, statistics and the heartbeat schedule, which is hashed as the next send time.
    *("_ping_seq", "stamp", "events", "steps", "seconds", "parts", "_base_s", "_slot"),
    "_listing_count",
    # Configuration, history and text for people.
    *("config", "_subscriptions", "_records", "history", "by", "text", "reason"),
    *("asked_at", "joined_at", "ended_at"),
    # What only saves work: change logs, memos, and the bases of delta reports.
    *("changes", "vm_changes", "_row_changes", "_change_count", "_encoder", "_memos"),
    *("reported_links", "_worklist", "_idle_guests", "_swept_at", "unverified", "_matched_on"),
    *("pong_seq", "base_seq", "_last_pong", "_last_report"),
}


HASHABLE_TYPES = (Endpoint, Limits, Member, Timing, View, VmSpec, VoteConfig)
"""Types without times or ids, for which the built-in hash is enough."""


def fingerprint(world: World) -> int:
    """Return the state's hash.

    It is valid only in this process, because string hashes are salted.
    """
    return hash(_Canonicalizer(world).visit(world, ""))


@functools.cache
def _fields(kind: type) -> tuple[str, ...]:
    if dataclasses.is_dataclass(kind):
        names = [field.name for field in dataclasses.fields(kind)]
    else:
        names = [name for base in kind.__mro__ for name in getattr(base, "__slots__", ())]
    return tuple(name for name in names if name not in IGNORED_FIELDS)


class _Canonicalizer:
    def __init__(self, world: World) -> None:
        self._now = world.now
        self._store = world.store
        self._ids: dict[tuple[str, int], int] = {}
        self._visited: dict[int, int] = {}

    def visit(self, value: Any, name: str) -> Hashable:
        visitor = _VISITORS.get(type(value))
        if visitor is not None:
            return visitor(self, value, name)
        if isinstance(value, enum.Enum):
            return hash(value)
        if callable(value):
            return "call"
        return self._object(value)

    def _scalar(self, value: Any, _: str) -> Hashable:
        return (type(value).__name__, value)

    def _hashable(self, value: Any, _: str) -> Hashable:
        return hash(value)

    def _int(self, value: int, name: str) -> Hashable:
        if name not in ID_FIELDS:
            return value
        return ("id", self._ids.setdefault((ID_FIELDS[name], value), len(self._ids)))

    def _float(self, value: float, _: str) -> Hashable:
        if not MIN_TIMESTAMP_S < value < float("inf"):
            return value
        since = value - self._now
        return "long past" if since < LONG_PAST_S else round(since, 6)

    def _sequence(self, value: Any, name: str) -> Hashable:
        return tuple([self.visit(element, name) for element in value])

    def _mapping(self, value: dict[Any, Any], name: str) -> Hashable:
        if name in ID_FIELDS:
            return tuple([(self.visit(k, name), self.visit(v, name)) for k, v in value.items()])
        return frozenset([(k, self.visit(v, name)) for k, v in value.items()])

    def _set(self, value: Any, name: str) -> Hashable:
        return frozenset([self.visit(element, name) for element in value])

    def _object(self, value: Any) -> Hashable:
        if id(value) in self._visited:
            return ("again", self._visited[id(value)])
        self._visited[id(value)] = len(self._visited)
        kind: type = type(value)
        parts: list[Hashable] = [kind.__name__]
        for name in _fields(kind):
            parts.append(self.visit(getattr(value, name), name))
        for name, attribute in getattr(value, "__dict__", {}).items():
            if name not in IGNORED_FIELDS:
                parts.append(self.visit(attribute, name))
        return tuple(parts)

    def _heartbeats(self, value: Heartbeats, _: str) -> Hashable:
        return (self._float(value.next_send_s, ""), self._object(value))

    def _health_state(self, value: History, _: str) -> Hashable:
        return (value.incarnation, value.epoch, value.phase.name, value.is_reported)

    def _store_rows(self, store: MemoryStore, _: str) -> Hashable:
        rows: list[Hashable] = []
        for key, (content, _revision) in store._rows.items():
            if content is not None and not key.startswith("event/"):
                value = msgpack.unpackb(content, strict_map_key=False)
                rows.append((key, self._plain(value)))
        return frozenset(rows)

    def _store_cache(self, cache: StoreCache, _: str) -> Hashable:
        """Reduce a cache that matches the store to its keys; the rows are hashed with the store."""
        rows = self._store._rows
        if all(rows.get(key, (None, 0))[1] == rev for key, rev in cache.revisions.items()):
            return frozenset(cache.revisions)
        return self._object(cache)

    def _plain(self, value: Any) -> Hashable:
        if isinstance(value, dict):
            return tuple([(k, self._plain(v)) for k, v in value.items() if k not in IGNORED_FIELDS])
        if isinstance(value, list):
            return tuple([self._plain(element) for element in value])
        return self._float(value, "") if isinstance(value, float) else value


_Visitor = Callable[[_Canonicalizer, Any, str], Hashable]
_VISITORS: dict[type, _Visitor] = {
    **dict.fromkeys((str, bytes, bool, type(None)), _Canonicalizer._scalar),
    **dict.fromkeys(HASHABLE_TYPES, _Canonicalizer._hashable),
    int: _Canonicalizer._int,
    float: _Canonicalizer._float,
    **dict.fromkeys((list, tuple, deque), _Canonicalizer._sequence),
    dict: _Canonicalizer._mapping,
    **dict.fromkeys((set, frozenset), _Canonicalizer._set),
    Heartbeats: _Canonicalizer._heartbeats,
    MemoryStore: _Canonicalizer._store_rows,
    StoreCache: _Canonicalizer._store_cache,
    History: _Canonicalizer._health_state,
}
