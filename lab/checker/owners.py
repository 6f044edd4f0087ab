"""Rules on ownership and leadership: I2, I3, I8 and I11."""

from collections.abc import Iterable, Iterator
from typing import Literal

from lab.checker.finding import Contradiction, Unjudged, against
from lab.checker.record import Event, Guest, Keys, Leader, Line, Owner, Program, Record, Write

GIVEN = (1200, 1201, 20418)
"""The ids of events that name a VM's new owner and epoch."""

Claim = tuple[str, str, Line]
"""An epoch or term, its holder, and the line that says so."""


def one_owner_an_epoch(record: Record) -> Iterator[Contradiction]:
    """I2: a VM's epoch never decreases, and the store, the event log and guests agree on each
    owner.
    """
    rows = [line for line in record.of(Owner) if line.kind == "vm"]
    claims: list[Claim] = [(_epoch(line.name, line.epoch), line.node, line) for line in rows]
    for event in record.of(Event):
        if event.id in GIVEN and event.vm and event.epoch and event.node:
            claims.append((_epoch(event.vm, event.epoch), event.node, event))
    guests = [line for line in record.of(Guest) if line.does == "runs"]
    claims += [(_epoch(line.vm, line.epoch), line.node, line) for line in guests]
    if not claims:
        raise Unjudged("the record has no VM owners")
    yield from _goes_back((f"the epoch of {line.name}", line.epoch, line) for line in rows)
    yield from _shared(claims)


def one_owner_of_a_volume(record: Record) -> Iterator[Contradiction]:
    """I11: a volume's epoch never decreases, and each epoch has one owner.

    The owner handles the volume's metadata and all redirected writes.
    """
    rows = [line for line in record.of(Owner) if line.kind == "volume"]
    if not rows:
        raise Unjudged("the record has no shared volumes")
    yield from _goes_back((f"the epoch of {line.name}", line.epoch, line) for line in rows)
    yield from _shared((_epoch(line.name, line.epoch), line.node, line) for line in rows)


def one_leader_a_term(record: Record) -> Iterator[Contradiction]:
    """I8: each term has one leader, and terms never decrease in the event log or on a node, unless
    the node has lost its state.
    """
    leaders = record.of(Leader)
    if not leaders and not record.of(Event):
        raise Unjudged("the record has no leaders or events")
    yield from _shared((f"term {line.term}", line.name, line) for line in leaders)
    yield from _goes_back(
        ("the term of the event log", line.term, line) for line in record.of(Event)
    )
    yield from _goes_back(
        (f"the term stored by {line.name}", line.term, line)
        for line in record.of(Program)
        if line.term is not None
    )


def deposed_owners_write_nothing(record: Record) -> Iterator[Contradiction]:
    """I3: a disk accepts no write with an unregistered key or a stale epoch.

    Each writer is reported once.
    """
    if not record.of(Write):
        raise Unjudged("the record has no writes to a shared disk")
    keys: dict[str, Keys] = {}
    epochs: dict[tuple[Literal["vm", "volume"], str], Owner] = {}
    told = set[tuple[str, str, int | None]]()
    for line in record.lines:
        match line:
            case Keys():
                keys[line.disk] = line
            case Owner():
                epochs[line.kind, line.name] = line
            case Write() if (line.disk, line.key, line.epoch) not in told:
                if proof := _refusal(line, keys.get(line.disk), epochs):
                    told.add((line.disk, line.key, line.epoch))
                    yield proof


def _refusal(
    write: Write, keys: Keys | None, epochs: dict[tuple[Literal["vm", "volume"], str], Owner]
) -> Contradiction | None:
    """Return a counterexample if the disk should have rejected the write."""
    if keys is not None and keys.keys and write.key not in keys.keys:
        text = f"{write.disk} accepted a write with the unregistered key {write.key}"
        return against(text, keys, write)
    if write.kind is None or write.name is None or write.epoch is None:
        return None
    row = epochs.get((write.kind, write.name))
    if row is None or write.epoch >= row.epoch:
        return None
    if write.kind == "vm" and write.life == row.life:
        return None  # an aborted migration raises the epoch of a VM that stays on its node
    return against(
        f"{write.disk} accepted a write for {write.name} at epoch {write.epoch}, but {row.node} "
        f"already owned epoch {row.epoch}",
        row,
        write,
    )


def _epoch(name: str, epoch: int) -> str:
    return f"epoch {epoch} of {name}"


def _shared(claims: Iterable[Claim]) -> Iterator[Contradiction]:
    """Find epochs or terms with two holders. Each is reported once."""
    first: dict[str, tuple[str, Line]] = {}
    told = set[str]()
    for what, whose, line in claims:
        owner, before = first.setdefault(what, (whose, line))
        if owner != whose and what not in told:
            told.add(what)
            yield against(f"{what} belongs to both {owner} and {whose}", before, line)


def _goes_back(numbers: Iterable[tuple[str, int, Line]]) -> Iterator[Contradiction]:
    """Find numbers that decrease. A return to 0 means lost state and is allowed."""
    newest: dict[str, tuple[int, Line]] = {}
    for what, number, line in numbers:
        known, before = newest.get(what, (0, line))
        if 0 < number < known:
            yield against(f"{what} decreases from {known} to {number}", before, line)
        newest[what] = number, line
