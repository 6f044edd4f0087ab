"""Rules on fencing (I3): the cluster removes a replaced owner's keys, and the disks obey them."""

import itertools
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Literal

from lab.verify.checker.copies import first_running_lines
from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import Counterexample, NotCheckable, counterexample
from lab.verify.checker.record import End, Guest, Keys, Owner, Record, Storage, Write
from protocol.event_ids import EventId

STOP_EVENTS = (
    EventId.RESOURCE_FAILED,
    EventId.GROUP_OFFLINE,
    EventId.SAVE_COMPLETED,
    EventId.MIGRATION_COMMITTED,
)
"""The ids of events for a VM that has failed, stopped, been saved or migrated.

Its node has then closed the disks.
"""


def check_fencing(record: Record) -> Iterator[Evidence]:
    """A disk accepts no write with an unregistered key or a stale epoch.

    Each writer is reported once.
    """
    if _is_truncated(record):
        reason = "its write log was truncated during the recording"
        yield evidence_on("the SAN", 0, "writes", missing=reason)
    elif not record.lines_of(Write):
        raise NotCheckable("the record has no writes to a shared disk")
    keys: dict[str, Keys] = {}
    epochs: dict[tuple[Literal["vm", "volume"], str], Owner] = {}
    reported = set[tuple[str, str, int | None]]()
    examined = Counter[str]()
    violations: defaultdict[str, list[Counterexample]] = defaultdict(list)
    for line in record.lines:
        match line:
            case Keys():
                keys[line.disk] = line
            case Owner():
                epochs[line.kind, line.name] = line
            case Write() if (line.disk, line.key, line.epoch) not in reported:
                registered = keys.get(line.disk)
                has_keys = registered is not None and bool(registered.keys)
                examined[line.disk] += has_keys or line.epoch is not None
                if violation := _check_write(line, registered, epochs):
                    reported.add((line.disk, line.key, line.epoch))
                    violations[line.disk].append(violation)
    for disk, count in examined.items():
        missing = "" if count else "no node had registered a key with it"
        yield evidence_on(f"LUN {disk}", count, "writes", violations[disk], missing)


def _is_truncated(record: Record) -> bool:
    return any(end.writes_missing for end in record.lines_of(End))


def _check_write(
    write: Write, keys: Keys | None, epochs: dict[tuple[Literal["vm", "volume"], str], Owner]
) -> Counterexample | None:
    """Return a counterexample if the disk should have rejected the write."""
    if keys is not None and keys.keys and write.key not in keys.keys:
        text = f"{write.disk} accepted a write with the unregistered key {write.key}"
        return counterexample(text, keys, write)
    if write.kind is None or write.name is None or write.epoch is None:
        return None
    row = epochs.get((write.kind, write.name))
    if row is None or write.epoch >= row.epoch:
        return None
    if write.kind == "vm" and write.life == row.life:
        return None  # an aborted migration raises the epoch of a VM that stays on its node
    return counterexample(
        f"{write.disk} accepted a write for {write.name} at epoch {write.epoch}, but {row.node} "
        f"already owned epoch {row.epoch}",
        row,
        write,
    )


def check_keys_removed(record: Record) -> Iterator[Evidence]:
    """When a VM fails over, its old node has lost its keys, whether or not it tries to write."""
    if _is_truncated(record) or record.events(EventId.FENCING_OVERRIDDEN):
        return
    for vm, copies in record.copies.items():
        examined = 0
        violations = []
        for old, new in itertools.pairwise(first_running_lines(copies)):
            for disk in _disks_to_fence(record, old, new):
                before = _keys_at(record, disk, old.since_s)
                after = _keys_at(record, disk, new.since_s)
                if before is None or after is None or old.node not in before.nodes.values():
                    continue
                examined += 1
                if any(before.nodes.get(key) == old.node for key in after.keys):
                    text = f"{vm} starts on {new.node} while {old.node} can still write to {disk}"
                    violations.append(counterexample(text, after, new, at_s=new.since_s))
        if examined:
            yield evidence_on(vm, examined, "failovers", violations)


def _disks_to_fence(record: Record, old: Guest, new: Guest) -> tuple[str, ...]:
    """Return the SAN's disks of a VM if its old copy was lost with its node, and else none."""
    for event in record.events(EventId.NODE_REMOVED, *STOP_EVENTS):
        if not old.since_s < event.at < new.since_s:
            continue
        if event.id != EventId.NODE_REMOVED and event.vm == old.vm:
            break
        if event.id == EventId.NODE_REMOVED and event.node == old.node != new.node:
            lines = [line for line in record.lines_of(Storage) if line.at < new.since_s]
            return next((line.disks for line in reversed(lines) if line.vm == old.vm), ())
    return ()


def _keys_at(record: Record, disk: str, when_s: float) -> Keys | None:
    lines = reversed(record.lines_of(Keys))
    return next((line for line in lines if line.disk == disk and line.at <= when_s), None)
