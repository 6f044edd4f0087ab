import inspect
from collections.abc import Iterator
from types import ModuleType
from typing import get_args, get_origin, get_type_hints

from coordinator.eventlog import entries, reconciliation
from coordinator.eventlog.entries import LogEntry, MemoryFate
from protocol.event_ids import EventId
from protocol.names import AttemptId, Member, NodeName, Term, VmDisk, VmName, VoteConfig
from tests.coordinator.driver import formed, with_vm
from tests.coordinator.plan_harness import member
from tests.support.coordinator.eventlog_entries import raised

FIELDS = {
    "at", "id", "level", "node", "group", "text", "term", "epoch", "incarnation", "vm", "attempt",
    "since", "memory",
}  # fmt: skip
VOTES = VoteConfig(1, ((NodeName("a"), 1), (NodeName("b"), 0)), witness_votes=1)
SAMPLES = {str: "because", int: 3, float: 1.0, bool: True, VoteConfig: VOTES, Member: member("a")}
SAMPLES[MemoryFate] = MemoryFate.LOST
SAMPLES[VmDisk] = VmDisk(volume="Volume1", path="a.vhd", size_bytes=2**20)
SAMPLES[LogEntry] = entries.space_available("The store")


def made(module: ModuleType) -> Iterator[LogEntry]:
    """Yield the entries that each function of the module builds from sample arguments."""
    for name, make in inspect.getmembers(module, inspect.isfunction):
        hints = get_type_hints(make)
        kind = hints.pop("return", None)
        if name.startswith("_") or kind not in (
            LogEntry,
            tuple[LogEntry, ...],
            tuple[LogEntry, LogEntry],
        ):
            continue
        arguments = []
        hints.pop(inspect.getfullargspec(make).varkw, None)
        for hint in hints.values():
            kinds = [getattr(k, "__supertype__", k) for k in (hint, *get_args(hint))]
            known = [SAMPLES[k] for k in kinds if k in SAMPLES]
            several = get_origin(hint) is tuple or not known
            arguments.append((NodeName("a"), NodeName("b")) if several else known[0])
        written = make(*arguments)
        yield from [written] if isinstance(written, LogEntry) else written


def every_note() -> list[LogEntry]:
    return [*made(entries), *made(reconciliation)]


def test_every_log_entry_has_known_level_and_well_formed_text() -> None:
    notes = every_note()
    assert len(notes) > 40
    for note in notes:
        assert note.level in ("info", "warning", "error", "critical"), note
        assert note.text.strip() == note.text, note
        assert note.text[-1] in ".e", note
        assert note.id > 0


def test_declared_event_ids_are_those_that_are_logged() -> None:
    assert set(EventId) == raised().keys()


def test_log_entry_has_exactly_the_public_fields() -> None:
    note = LogEntry(1, "info", "Something.", NodeName("a"), VmName("v"), attempt=AttemptId(3))

    data = note.data(at=5.0, term=Term(2))

    assert data.keys() == FIELDS
    assert (data["at"], data["group"], data["vm"], data["term"]) == (5.0, "v", "v", 2)


def test_the_log_is_numbered_without_gaps_and_carries_the_wall_clock() -> None:
    world = with_vm(formed())
    rows = world.store.range("event/")

    assert [row.key for row in rows] == [f"event/{i:012d}" for i in range(1, len(rows) + 1)]
    assert all(row.value is not None and row.value["at"] >= 100.0 for row in rows)
    assert world.row("counter")["events"] == len(rows)
