"""Rules on ownership and leadership: I2, I8 and I11."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator

from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import Counterexample, NotCheckable, counterexample
from lab.verify.checker.record import Event, Guest, Leader, Line, Owner, Program, Record
from protocol.event_ids import EventId

OWNER_EVENTS = (EventId.GROUP_COMING_ONLINE, EventId.GROUP_ONLINE, EventId.MIGRATION_COMMITTED)
"""The ids of events that name a VM's new owner and epoch."""


Claim = tuple[str, str, Line]
"""An epoch or term, its holder, and the line that says so."""


def check_vm_epochs(record: Record) -> Iterator[Evidence]:
    """I2: a VM's epoch never decreases, and the store, the event log and guests agree on each
    owner.
    """
    claims = _stored_claims(record, "vm")
    for event in record.events(*OWNER_EVENTS):
        if event.vm and event.epoch and event.node:
            claims[event.vm].append((_epoch(event.vm, event.epoch), event.node, event))
    for line in record.lines_of(Guest):
        if line.does == "runs":
            claims[line.vm].append((_epoch(line.vm, line.epoch), line.node, line))
    if not claims:
        raise NotCheckable("the record has no VM owners")
    yield from _check_epochs(claims)


def check_volume_epochs(record: Record) -> Iterator[Evidence]:
    """I11: a volume's epoch never decreases, and each epoch has one owner.

    The owner handles the volume's metadata and all redirected writes.
    """
    claims = _stored_claims(record, "volume")
    if not claims:
        raise NotCheckable("the record has no shared volumes")
    yield from _check_epochs(claims)


def _stored_claims(record: Record, kind: str) -> defaultdict[str, list[Claim]]:
    claims: defaultdict[str, list[Claim]] = defaultdict(list)
    lines = [line for line in record.lines_of(Owner) if line.kind == kind]
    names = _names_of_disks(lines)
    for line in lines:
        name = line.name if line.disk is None else names[line.disk]
        claims[name].append((_epoch(name, line.epoch), line.node, line))
    return claims


def _names_of_disks(lines: Iterable[Owner]) -> dict[str, str]:
    """Name each volume as it was last named, with its disk's id if two have had that name."""
    last = {line.disk: line.name for line in lines if line.disk is not None}
    counts = Counter(last.values())
    return {disk: f"{name} ({disk})" if counts[name] > 1 else name for disk, name in last.items()}


def _check_epochs(claims_by_name: dict[str, list[Claim]]) -> Iterator[Evidence]:
    for name, claims in claims_by_name.items():
        rows = [line for _, _, line in claims if isinstance(line, Owner)]
        violations = [*_find_decreases((f"the epoch of {name}", row.epoch, row) for row in rows)]
        violations += _find_double_claims(claims)
        yield evidence_on(name, len({epoch for epoch, _, _ in claims}), "epochs", violations)


def check_terms(record: Record) -> Iterator[Evidence]:
    """I8: each term has one leader, and terms never decrease in the event log or on a node, unless
    the node has lost its state.
    """
    leaders = record.lines_of(Leader)
    events = record.lines_of(Event)
    if not leaders and not events:
        raise NotCheckable("the record has no leaders or events")
    violations = [*_find_double_claims((f"term {line.term}", line.name, line) for line in leaders)]
    violations += _find_reused_terms(record)
    violations += _find_decreases(("the term of the event log", line.term, line) for line in events)
    violations += _find_decreases(
        (f"the term stored by {line.name}", line.term, line)
        for line in record.lines_of(Program)
        if line.term is not None
    )
    terms = {line.term for line in leaders} | {line.term for line in events}
    yield evidence_on("the cluster", len(terms), "terms", violations)


def _find_reused_terms(record: Record) -> Iterator[Counterexample]:
    """A coordinator that has restarted is another leader, although it has the same name."""
    exits = [line for line in record.lines_of(Program) if line.does == "gone"]
    leaders = {line.term: line for line in reversed(record.lines_of(Leader))}
    for event in record.events(EventId.LEADER_ELECTED):
        leader = leaders.get(event.term)
        if leader and any(
            line.name == leader.name and leader.at < line.at < event.at for line in exits
        ):
            text = f"term {event.term} began again after {leader.name} had exited"
            yield counterexample(text, leader, event)


def _epoch(name: str, epoch: int) -> str:
    return f"epoch {epoch} of {name}"


def _find_double_claims(claims: Iterable[Claim]) -> Iterator[Counterexample]:
    """Find epochs or terms with two holders. Each is reported once."""
    first: dict[str, tuple[str, Line]] = {}
    reported = set[str]()
    for subject, holder, line in claims:
        owner, before = first.setdefault(subject, (holder, line))
        if owner != holder and subject not in reported:
            reported.add(subject)
            yield counterexample(f"{subject} belongs to both {owner} and {holder}", before, line)


def _find_decreases(numbers: Iterable[tuple[str, int, Line]]) -> Iterator[Counterexample]:
    """Find numbers that decrease. A return to 0 means lost state and is allowed."""
    newest: dict[str, tuple[int, Line]] = {}
    for subject, number, line in numbers:
        known, before = newest.get(subject, (0, line))
        if 0 < number < known:
            yield counterexample(f"{subject} decreases from {known} to {number}", before, line)
        newest[subject] = number, line
