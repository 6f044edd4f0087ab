"""The operations and faults in a record, which tell the reader where to look for a violation."""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.verify.checker.finding import Counterexample
from lab.verify.checker.outside import latest_faults
from lab.verify.checker.record import Attempt, Program, Record, Wires
from protocol.event_ids import EventId

NAMED_MAX = 3
STORAGE_MOVE_ENDS = (
    EventId.STORAGE_MOVED,
    EventId.STORAGE_MOVE_FAILED,
    EventId.STORAGE_MOVE_CANCELLED,
)
EVENT_OPERATIONS: dict[int, str] = {
    EventId.NODE_REMOVED: "the removal of {node}",
    EventId.GROUP_COMING_ONLINE: "the start of {vm}",
    EventId.GROUP_OFFLINE: "the stop of {vm}",
    EventId.VOLUME_REDIRECTED: "the redirection of a volume",
    EventId.REDIRECTION_TURNED_ON: "the redirection of a volume",
    EventId.LEADER_ELECTED: "the election of a leader",
    EventId.SAVE_COMPLETED: "the save of {vm}",
    EventId.TRANSFER_PROGRESSED: "an export or import of {vm}",
    EventId.DISK_MOVING: "the move of a volume",
    EventId.VHD_CHANGED: "a change of a virtual disk",
    EventId.CHECKPOINT_JOB_COMPLETED: "a checkpoint job of {vm}",
    EventId.MERGE_COMPLETED: "the merge of a checkpoint of {vm}",
}


@dataclass(frozen=True, slots=True)
class Operation:
    name: str
    began_s: float
    ended_s: float
    vm: str | None = None


def find_operations(record: Record) -> list[Operation]:
    """Return the operations and faults in the order of their start."""
    operations = list(_find_faults(record))
    for line in {line.attempt: line for line in record.lines_of(Attempt)}.values():
        name = f"migration {line.attempt} of {line.vm}"
        operations.append(Operation(name, line.began_s, line.ended_s or math.inf, line.vm))
    ends = record.events(*STORAGE_MOVE_ENDS)
    for event in record.events(EventId.STORAGE_MOVING):
        later = [end.at for end in ends if end.vm == event.vm and end.at >= event.at]
        name = f"the storage move of {event.vm}"
        operations.append(Operation(name, event.at, min(later, default=math.inf), event.vm))
    for event in record.events(*EVENT_OPERATIONS):
        name = EVENT_OPERATIONS[event.id].format(vm=event.vm, node=event.node)
        operations.append(Operation(name, event.at, event.at, event.vm))
    return sorted(operations, key=lambda operation: operation.began_s)


def _find_faults(record: Record) -> Iterator[Operation]:
    listed = latest_faults(record)
    for fault in listed:
        yield Operation(f"the fault {fault.text}", fault.began_s, fault.ended_s or math.inf)
    victims = {name for fault in listed if fault.silences for name in fault.victims}
    active: dict[str, float] = {}
    for line in record.lines:
        if isinstance(line, Program) and line.name not in victims:
            name = f"the failure of {line.name}"
            is_active = line.does != "runs"
        elif isinstance(line, Wires) and not listed:
            name = "a link fault"
            is_active = line.hurt > 0
        else:
            continue
        if is_active:
            active.setdefault(name, line.at)
        elif name in active:
            yield Operation(name, active.pop(name), line.at)
    yield from (Operation(name, began_s, math.inf) for name, began_s in active.items())


def describe_time(example: Counterexample, operations: Sequence[Operation], start_s: float) -> str:
    """Return a phrase such as `at 4.2 s, during migration 1 of db`."""
    at_s = example.at_s
    related = [each for each in operations if example.vm is None or each.vm in (example.vm, None)]
    parts = [f"at {at_s - start_s:.1f} s"]
    if during := [each for each in related if each.began_s <= at_s <= each.ended_s]:
        parts.append(f"during {_names(during)}")
    elif earlier := [each for each in related if each.ended_s < at_s]:
        parts.append(f"after {max(earlier, key=lambda each: each.ended_s).name}")
    if example.found_s is not None:
        parts.append(f"found at {example.found_s - start_s:.1f} s")
        if since := [each for each in related if at_s < each.began_s <= example.found_s]:
            parts.append(f"after {_names(since)}")
    return ", ".join(parts)


def _names(operations: Sequence[Operation]) -> str:
    names = list(dict.fromkeys(operation.name for operation in operations))
    more = [f"{len(names) - NAMED_MAX} more"] if len(names) > NAMED_MAX else []
    return " and ".join([*names[:NAMED_MAX], *more])
