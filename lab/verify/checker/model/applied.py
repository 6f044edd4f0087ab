"""The workers and the files have what the API shows, and no two VMs have the same address.

A node applies a change some time after the reply. So a difference counts only once it has lasted,
and only in a time without faults.
"""

import math
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass

from lab.verify.checker.finding import NotCheckable
from lab.verify.checker.model.fields import NO_MAC
from lab.verify.checker.model.state import EXISTS, Expected, Key, Model
from lab.verify.checker.outside import find_faults, overload_during
from lab.verify.checker.record import Reading, Record, Request, Shown, Value
from lab.verify.checker.requests import DROPS_CLUSTER, STOPS_NODE, TAKES_STORAGE
from protocol.event_ids import EventId

APPLY_S = 4.0
"""How long a node may take to apply a change."""

OVERLOADED_READINGS = 10
"""On an overloaded machine, time says little. A difference must then be in this many readings."""

CLEAN_UP_S = 15.0
"""How long it may take to remove a file that the API no longer lists."""

RECOVERY_S = 15.0
"""How long a fault may still delay both after it has ended."""

INTERRUPTIONS = (
    *(*TAKES_STORAGE, *STOPS_NODE, *DROPS_CLUSTER),
    *("startNode", "startCluster", "startResource", "addVolume", "moveVolume", "moveStorage"),
)
"""The requests that delay a clean-up as a fault does."""

FROM_IP_ADDRESS = "5256"
"""The start of a MAC address that is derived from the VM's IP address."""


@dataclass(slots=True)
class Difference:
    shown: Shown
    source: str
    field: str
    value: Value
    expected: Expected
    since_s: float
    last_seen: Reading
    readings: int = 0

    @property
    def allowed_s(self) -> float:
        if self.field != EXISTS:
            return APPLY_S
        return CLEAN_UP_S if self.value else 0.0


def first_trouble_s(record: Record) -> float:
    """Return until when nothing has happened that could have brought a deleted file back.

    Until then, the cluster cannot excuse such a file by correcting its database.
    """
    try:
        injected, unknown = find_faults(record)
    except NotCheckable:
        return -math.inf
    times_s = [fault.began_s for fault in (*injected, *unknown)]
    times_s += [event.at for event in record.events(EventId.DATABASE_RESTORED)]
    times_s += [
        request.began_s
        for request in record.lines_of(Request)
        if request.operation in INTERRUPTIONS and request.operation != "moveStorage"
        if request.began_s > record.lab.at and not request.is_refused
    ]
    return (
        min(times_s, default=math.inf) if record.events(EventId.DATABASE_CORRECTED) else -math.inf
    )


def differing_fields(shown: Shown, has_file: bool) -> Iterator[tuple[str, str, Value, Value]]:
    """Yield the source, the field, the applied value and the API's value, where the two differ.

    Until a disk has a file, a file at its path may be that of an earlier disk.
    """
    wanted = {**shown.fields, EXISTS: True} if shown.fields else {}
    for name, value in (shown.applied or {}).items():
        source, _, field = name.partition(" ")
        is_comparable = source != "file" or (has_file and not shown.fields.get("missing"))
        if is_comparable and field in wanted and value != wanted[field] and not shown.is_busy:
            yield source, field, value, wanted[field]


class AppliedCheck:
    """Follows each difference from reading to reading."""

    def __init__(self) -> None:
        self.compared = 0
        self._differences: list[Difference] = []
        self._current: dict[Key, dict[tuple[str, str, Value, Value], Difference]] = {}
        self._unlisted_s: dict[Key, float] = {}

    def on_reading(
        self,
        model: Model,
        reading: Reading,
        shown: Mapping[Key, Shown],
        compared: Collection[Key],
        is_in_flux: Callable[[Key], bool],
    ) -> None:
        for key in {*compared, *self._current}:
            before = self._current.pop(key, {})
            if key in model.deleted_files and not is_in_flux(key):
                self._unlisted_s.setdefault(key, reading.at)
            else:
                self._unlisted_s.pop(key, None)
            line = shown.get(key)
            if line is None or not line.applied or is_in_flux(key):
                continue
            self.compared += len(line.applied)
            for seen in self._find(model, reading, key, line):
                identity = (seen.source, seen.field, seen.value, seen.expected.value)
                if identity not in before:
                    self._differences.append(seen)
                difference = before.get(identity, seen)
                difference.last_seen = reading
                difference.readings += 1
                self._current.setdefault(key, {})[identity] = difference

    def _find(self, model: Model, reading: Reading, key: Key, line: Shown) -> Iterator[Difference]:
        if key in self._unlisted_s and not line.fields and (line.applied or {}).get("file exists"):
            deleted = model.deleted_files[key]
            yield Difference(line, "file", EXISTS, True, deleted, self._unlisted_s[key], reading)
        has_file = bool(model.value(key, "has_file"))
        for source, field, value, wanted in differing_fields(line, has_file):
            expected = model.objects.get(key, {}).get(field.lower())
            if expected is not None and expected.value == wanted:
                yield Difference(line, source, field, value, expected, reading.at, reading)

    def awaits_clean_up(self, record: Record) -> bool:
        """Whether a deleted file is still there at the end, and a longer record would judge it."""
        end_s = record.lines[-1].at
        longest_s = CLEAN_UP_S + RECOVERY_S + 2 * APPLY_S
        current = (each for differences in self._current.values() for each in differences.values())
        starts_s = [each.since_s for each in current if each.allowed_s == CLEAN_UP_S]
        if not any(end_s - since_s < longest_s for since_s in starts_s):
            return False
        try:
            injected, unknown = find_faults(record)
        except NotCheckable:
            return False
        return all(fault.ended_s + RECOVERY_S < max(starts_s) for fault in (*injected, *unknown))

    def lasting_differences(self, record: Record) -> Iterator[Difference]:
        lasting = [
            each for each in self._differences if each.last_seen.at - each.since_s >= each.allowed_s
        ]
        if not lasting:
            return
        try:
            injected, unknown = find_faults(record)
        except NotCheckable:  # a fault may be the cause
            return
        faults = [(fault.began_s, fault.ended_s) for fault in (*injected, *unknown)]
        requests = [
            (request.began_s, request.ended_s or request.began_s)
            for request in record.lines_of(Request)
            if request.operation in INTERRUPTIONS and not request.is_refused
        ]
        for each in lasting:
            until_s = each.last_seen.at
            from_s = until_s - each.allowed_s
            troubles = [*faults, *requests] if each.allowed_s == CLEAN_UP_S else faults
            is_troubled = any(
                began_s < until_s and ended_s + RECOVERY_S > from_s for began_s, ended_s in troubles
            )
            may_be_slow = each.allowed_s > 0 and each.readings < OVERLOADED_READINGS
            is_slow = may_be_slow and overload_during(record, (from_s, until_s), share=0.5)
            if not is_troubled and not is_slow:
                yield each


class AddressCheck:
    """Static MAC addresses may be used twice."""

    def __init__(self) -> None:
        self.duplicates: dict[str, tuple[Shown, Shown]] = {}
        self._holders: defaultdict[str, dict[Key, Shown]] = defaultdict(dict)
        self._addresses: dict[Key, list[str]] = {}

    def on_reading(
        self,
        shown: Mapping[Key, Shown],
        compared: Collection[Key],
        is_in_flux: Callable[[Key], bool],
    ) -> None:
        for key in compared:
            for address in self._addresses.pop(key, ()):
                self._holders[address].pop(key, None)
        for key in compared:
            if key[0] != "vm" or key not in shown or is_in_flux(key):
                continue
            self._addresses[key] = list(_own_addresses(shown[key]))
            for address in self._addresses[key]:
                holders = self._holders[address]
                if others := [line for other, line in holders.items() if not is_in_flux(other)]:
                    self.duplicates.setdefault(address, (others[0], shown[key]))
                holders[key] = shown[key]


def _own_addresses(vm: Shown) -> Iterator[str]:
    for name, value in vm.fields.items():
        is_dynamic = name.endswith(".mac") and not vm.fields.get(f"{name[:-3]}static_mac")
        is_assigned = value != NO_MAC and not str(value).startswith(FROM_IP_ADDRESS)
        if value and (name == "address" or (is_dynamic and is_assigned)):
            yield str(value)
