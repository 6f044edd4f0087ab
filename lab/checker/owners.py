"""Who owns what, and who decides: I2, I3, I8, I11."""

from collections.abc import Iterable, Iterator
from typing import Literal

from lab.checker.finding import Contradiction, Unjudged, against
from lab.checker.record import Event, Guest, Keys, Leader, Line, Owner, Program, Record, Write

GIVEN = (1200, 1201, 20418)
"""Events that name the node to which a VM was given, and the epoch."""

Claim = tuple[str, str, Line]
"""An epoch or a term, whose it is, and who says so."""


def one_owner_an_epoch(record: Record) -> Iterator[Contradiction]:
    """I2: the epoch of a VM only grows, and each has one owner, whoever is asked."""
    rows = [line for line in record.of(Owner) if line.kind == "vm"]
    claims: list[Claim] = [(_epoch(line.name, line.epoch), line.node, line) for line in rows]
    for event in record.of(Event):
        if event.id in GIVEN and event.vm and event.epoch and event.node:
            claims.append((_epoch(event.vm, event.epoch), event.node, event))
    guests = [line for line in record.of(Guest) if line.does == "runs"]
    claims += [(_epoch(line.vm, line.epoch), line.node, line) for line in guests]
    if not claims:
        raise Unjudged("nobody owned a VM")
    yield from _goes_back((f"the epoch of {line.name}", line.epoch, line) for line in rows)
    yield from _shared(claims)


def one_owner_of_a_volume(record: Record) -> Iterator[Contradiction]:
    """I11: a volume has one owner in each epoch, through which its metadata and all redirected
    writes go; and epochs only grow.
    """
    rows = [line for line in record.of(Owner) if line.kind == "volume"]
    if not rows:
        raise Unjudged("there was no shared volume")
    yield from _goes_back((f"the epoch of {line.name}", line.epoch, line) for line in rows)
    yield from _shared((_epoch(line.name, line.epoch), line.node, line) for line in rows)


def one_leader_a_term(record: Record) -> Iterator[Contradiction]:
    """I8: a term has one leader, and nobody goes back to an older one: not the log of events, and
    not a node, unless it has forgotten all.
    """
    leaders = record.of(Leader)
    if not leaders and not record.of(Event):
        raise Unjudged("nobody led")
    yield from _shared((f"term {line.term}", line.name, line) for line in leaders)
    yield from _goes_back(
        ("the term of the event log", line.term, line) for line in record.of(Event)
    )
    yield from _goes_back(
        (f"the term that {line.name} knows", line.term, line)
        for line in record.of(Program)
        if line.term is not None
    )


def deposed_owners_write_nothing(record: Record) -> Iterator[Contradiction]:
    """I3: a disk takes nothing from whoever is not registered, and nothing under an epoch that is
    over. It is told once of each writer.
    """
    if not record.of(Write):
        raise Unjudged("no write of a shared disk was seen")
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
    """Why the disk ought not to have taken it."""
    if keys is not None and keys.keys and write.key not in keys.keys:
        text = f"{write.disk} took a write under the key {write.key}, which is not registered"
        return against(text, keys, write)
    if write.kind is None or write.name is None or write.epoch is None:
        return None
    row = epochs.get((write.kind, write.name))
    if row is None or write.epoch >= row.epoch:
        return None
    if write.kind == "vm" and write.life == row.life:
        return None  # an aborted migration raises the epoch of a VM that goes on where it was
    return against(
        f"{write.disk} took a write for {write.name} under epoch {write.epoch}, and epoch"
        f" {row.epoch} was {row.node}'s",
        row,
        write,
    )


def _epoch(name: str, epoch: int) -> str:
    return f"epoch {epoch} of {name}"


def _shared(claims: Iterable[Claim]) -> Iterator[Contradiction]:
    """Two owners of one epoch, told once."""
    first: dict[str, tuple[str, Line]] = {}
    told = set[str]()
    for what, whose, line in claims:
        owner, before = first.setdefault(what, (whose, line))
        if owner != whose and what not in told:
            told.add(what)
            yield against(f"{what} is {owner}'s and {whose}'s", before, line)


def _goes_back(numbers: Iterable[tuple[str, int, Line]]) -> Iterator[Contradiction]:
    """A number that only grows, but for 0, which knows nothing."""
    newest: dict[str, tuple[int, Line]] = {}
    for what, number, line in numbers:
        known, before = newest.get(what, (0, line))
        if 0 < number < known:
            yield against(f"{what} goes from {known} back to {number}", before, line)
        newest[what] = number, line
