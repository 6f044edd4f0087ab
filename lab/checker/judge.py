"""The list of invariants with their rules, and the check of a whole record.

The titles summarize docs/reference/invariants.md.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from lab.checker import blocks, copies, limits, migrations, owners, recovery, votes
from lab.checker.finding import Contradiction, Unjudged, Verdict
from lab.checker.record import End, Record, View

Rule = Callable[[Record], Iterable[Contradiction]]


@dataclass(frozen=True, slots=True)
class Invariant:
    """An invariant and its rule. One that `needs_quorum` is checked only until quorum is forced."""

    id: str
    promise: str
    rule: Rule
    by_votes: bool = False


@dataclass(frozen=True, slots=True)
class Finding:
    """The result for one invariant. `reason` says why it could not be checked."""

    invariant: Invariant
    verdict: Verdict
    contradictions: tuple[Contradiction, ...] = ()
    why: str = ""


def never(why: str) -> Rule:
    """Return a rule for an invariant that no record can show."""

    def rule(_: Record) -> Iterator[Contradiction]:
        raise Unjudged(why)

    return rule


def all_of(*rules: Rule) -> Rule:
    """Combine rules for one invariant. The result is checkable if any of them is."""

    def rule(record: Record) -> Iterator[Contradiction]:
        lacks = list[str]()
        for one in rules:
            try:
                yield from one(record)
            except Unjudged as lack:
                lacks.append(str(lack))
        if len(lacks) == len(rules):
            raise Unjudged(", and ".join(lacks))

    return rule


INVARIANTS = (
    Invariant("I1", "At most one copy of a VM runs", copies.one_copy_runs, True),
    Invariant(
        "I2",
        "A VM's epoch never decreases, and each epoch has one owner",
        owners.one_owner_an_epoch,
        True,
    ),
    Invariant(
        "I3", "No disk accepts a write from a replaced owner", owners.deposed_owners_write_nothing
    ),
    Invariant(
        "I4",
        "No acknowledged write is lost",
        all_of(copies.entries_stay, blocks.reads_find_the_last_write),
    ),
    Invariant(
        "I5",
        "After a migration the target has the same memory as the source",
        migrations.memory_is_the_same,
    ),
    Invariant(
        "I6", "An aborted migration leaves nothing on its target", migrations.nothing_is_left
    ),
    Invariant(
        "I7", "A view takes effect only with a majority of the votes", votes.views_have_quorum
    ),
    Invariant("I8", "Each term has one leader, and terms never decrease", owners.one_leader_a_term),
    Invariant("I9", "A migration is decided once", migrations.decided_once),
    Invariant(
        "I10", "A guest is not paused or throttled after its migration", migrations.source_is_free
    ),
    Invariant("I11", "A shared volume has one owner in each epoch", owners.one_owner_of_a_volume),
    Invariant(
        "I12", "A node takes part in at most MigrationsPerNode migrations", limits.places_are_kept
    ),
    Invariant(
        "I13",
        "Pages travel only over networks enabled for live migration",
        limits.networks_are_allowed,
    ),
    Invariant(
        "I14",
        "Malformed input ends in a typed error",
        never("a record has no raw input; see make fuzz"),
    ),
    Invariant(
        "I15",
        "An encrypted migration sends no pages or token in clear text",
        never("a record has no packets"),
    ),
    Invariant("I16", "A migrated guest continues from where it stopped", migrations.work_goes_on),
    Invariant(
        "I17",
        "No copy of a VM starts while another could still run",
        copies.others_cannot_run,
        True,
    ),
    Invariant(
        "I18", "No quorum forgets a view that took effect", votes.nobody_forgets_a_view, True
    ),
    Invariant(
        "L1", "A dead node is removed within the failover bound", recovery.the_dead_are_missed
    ),
    Invariant(
        "L2",
        "The VMs of a dead node start elsewhere within that bound",
        recovery.lost_guests_start_again,
    ),
    Invariant("L3", "A node that runs and is reachable is not removed", recovery.the_living_stay),
    Invariant("L4", "Every migration ends", limits.migrations_end),
    Invariant("L5", "A queued migration starts when no other is running", recovery.queues_move),
    Invariant(
        "L6",
        "After all faults have healed, each VM is only on its owner's node",
        recovery.nothing_is_left_over,
    ),
    Invariant("L7", "Blackouts stay within their targets", never("see hvlab bench goals")),
    Invariant(
        "L8", "Repeated operations do not leak resources", never("a record has no resource usage")
    ),
)


@dataclass(frozen=True, slots=True)
class Judgement:
    """The findings for all invariants, and why the check as a whole is inconclusive, if it is."""

    findings: tuple[Finding, ...]
    doubt: str

    @property
    def is_broken(self) -> bool:
        return any(one.verdict is Verdict.BROKEN for one in self.findings)


def judged(record: Record) -> Judgement:
    """Check all invariants. One for which the record has no evidence never counts as holding."""
    forced = next((view for view in record.of(View) if view.forced), None)
    findings = tuple(_judged(one, record, forced) for one in INVARIANTS)
    doubt = ""
    if findings[0].verdict is Verdict.NOT_JUDGED:
        doubt = f"cannot tell whether a VM ran twice: {findings[0].why}"
    elif not record.of(End):
        doubt = "the record is truncated: it has no end line"
    return Judgement(findings, doubt)


def _judged(invariant: Invariant, record: Record, forced: View | None) -> Finding:
    is_exempt = forced is not None and invariant.by_votes
    try:
        seen = record.before(forced.number) if forced is not None and is_exempt else record
        found = tuple(invariant.rule(seen))
    except Unjudged as lack:
        return Finding(invariant, Verdict.NOT_JUDGED, why=str(lack))
    if found:
        return Finding(invariant, Verdict.BROKEN, found)
    if forced is not None and is_exempt:
        oath = f"quorum was forced at line {forced.number}"
        return Finding(invariant, Verdict.NOT_JUDGED, why=oath)
    return Finding(invariant, Verdict.KEPT)
