"""The list of invariants with their rules, and the check of a whole record.

The titles summarize docs/internals/invariants.md.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace

from lab.verify.checker import (
    copies,
    destinations,
    down,
    fencing,
    in_service,
    leases,
    limits,
    logged_restarts,
    memory,
    migrations,
    owners,
    placement,
    recovery,
    restarts,
    status,
    stays_stopped,
    votes,
    writes,
)
from lab.verify.checker.evidence import Evidence, overall_verdict
from lab.verify.checker.excuses import without_unfounded_excuses
from lab.verify.checker.finding import Counterexample, NotCheckable, Verdict
from lab.verify.checker.identity import identify, with_vms_of_requests
from lab.verify.checker.model.check import check_fields
from lab.verify.checker.operations import describe_time, find_operations
from lab.verify.checker.record import End, Record, View

Rule = Callable[[Record], Iterable[Evidence]]


@dataclass(frozen=True, slots=True)
class Invariant:
    """An invariant and its rule. Forcing quorum can break one that `needs_quorum`."""

    id: str
    title: str
    rule: Rule
    needs_quorum: bool = False
    allows_for_load: bool = False

    @property
    def is_safety(self) -> bool:
        """Whether it holds at every moment, however slow the machine is."""
        return self.id.startswith("I")

    @property
    def fails_tests(self) -> bool:
        """Whether a busy machine cannot be the reason for a violation."""
        return self.is_safety or self.allows_for_load


@dataclass(frozen=True, slots=True)
class Finding:
    """The result for one invariant. It holds only if it holds for each subject of `evidence`."""

    invariant: Invariant
    evidence: tuple[Evidence, ...] = ()
    missing: str = ""
    """What keeps the whole invariant from being checked."""

    @property
    def verdict(self) -> Verdict:
        verdict = overall_verdict(self.evidence)
        return Verdict.NOT_CHECKED if self.missing and verdict is Verdict.HOLDS else verdict

    @property
    def counterexamples(self) -> tuple[Counterexample, ...]:
        return tuple(example for each in self.evidence for example in each.counterexamples)

    @property
    def reason(self) -> str:
        """Why it was not checked, or nothing if it was."""
        if self.verdict is not Verdict.NOT_CHECKED:
            return ""
        unchecked = [each for each in self.evidence if each.reason]
        if self.missing or not unchecked:
            return self.missing or "nothing happened to which it applies"
        more = f" (and {len(unchecked) - 1} more)" if len(unchecked) > 1 else ""
        return f"{unchecked[0].subject}, because {unchecked[0].reason}{more}"


def not_checkable(reason: str) -> Rule:
    """Return a rule for an invariant that no record can show."""

    def rule(_: Record) -> Iterator[Evidence]:
        raise NotCheckable(reason)

    return rule


def all_of(*rules: Rule) -> Rule:
    """Combine rules for one invariant. The result is checkable if any of them is."""

    def rule(record: Record) -> list[Evidence]:
        evidence: list[Evidence] = []
        missing: list[str] = []
        for subrule in rules:
            try:
                evidence += subrule(record)
            except NotCheckable as exc:
                missing.append(str(exc))
        if missing and not evidence:
            raise NotCheckable(", and ".join(missing))
        return evidence

    return rule


INVARIANTS = (
    Invariant("I1", "At most one copy of a VM runs", copies.check_single_copy, True),
    Invariant(
        "I2",
        "A VM's epoch never decreases, and each epoch has one owner",
        owners.check_vm_epochs,
        True,
    ),
    Invariant(
        "I3",
        "No disk accepts a write from a replaced owner",
        all_of(fencing.check_fencing, fencing.check_keys_removed),
    ),
    Invariant(
        "I4",
        "No acknowledged write is lost",
        all_of(writes.check_writes, copies.check_ledger_entries),
    ),
    Invariant(
        "I5",
        "A migration, a save or a checkpoint does not change a guest's memory",
        all_of(memory.check_memory_read_back, memory.check_memory_verified),
    ),
    Invariant(
        "I6", "An aborted migration leaves nothing on its target", migrations.check_abort_cleanup
    ),
    Invariant(
        "I7", "A view takes effect only with a majority of the votes", votes.check_view_quorum
    ),
    Invariant("I8", "Each term has one leader, and terms never decrease", owners.check_terms),
    Invariant("I9", "A migration is decided once", migrations.check_decided_once),
    Invariant(
        "I10",
        "A guest is not paused or throttled after its migration",
        migrations.check_guest_released,
    ),
    Invariant("I11", "A shared volume has one owner in each epoch", owners.check_volume_epochs),
    Invariant(
        "I12",
        "A node takes part in at most MigrationsPerNode migrations",
        limits.check_migration_slots,
    ),
    Invariant(
        "I13",
        "Pages travel only over networks enabled for live migration",
        limits.check_migration_networks,
    ),
    Invariant(
        "I14",
        "Malformed input ends in a typed error",
        not_checkable("a record has no raw input; see make fuzz"),
    ),
    Invariant(
        "I15",
        "An encrypted migration sends no pages or token in clear text",
        not_checkable("a record has no packets"),
    ),
    Invariant(
        "I16", "A migrated guest continues from where it stopped", migrations.check_guest_continues
    ),
    Invariant(
        "I17",
        "No copy of a VM starts while another could still run",
        copies.check_no_start_within_lease,
        True,
    ),
    Invariant(
        "I18", "No quorum forgets a view that took effect", votes.check_views_remembered, True
    ),
    Invariant(
        "I19",
        "A node's lease ends before the node is removed",
        all_of(leases.check_lease_ends_before_removal, leases.check_lease_length),
        True,
    ),
    Invariant(
        "I41",
        "A guest loses its memory only for a cause from outside the cluster",
        all_of(restarts.check_restarts, logged_restarts.check_kept_guests_resume),
    ),
    Invariant(
        "I42",
        "A guest that was turned off, saved or paused stays so",
        stays_stopped.check_guests_stay_stopped,
        True,
    ),
    Invariant("I43", "A paused node takes no VM from another node", placement.check_paused_nodes),
    Invariant("I44", "The cluster has the settings that were asked for", check_fields),
    Invariant(
        "I45", "A VM is placed by the constraints that were set", placement.check_constraints, True
    ),
    Invariant(
        "I46",
        "A VM or a volume changes its node only for a cause, and goes where it was sent",
        destinations.check_whereabouts,
        True,
    ),
    Invariant(
        "L1", "A dead node is removed within the failover bound", recovery.check_dead_nodes_removed
    ),
    Invariant(
        "L2",
        "The VMs of a dead node start elsewhere within that bound",
        recovery.check_failover,
    ),
    Invariant(
        "L3", "A node that runs and is reachable is not removed", recovery.check_live_nodes_stay
    ),
    Invariant("L4", "Every migration ends", limits.check_migrations_end),
    Invariant(
        "L5", "A queued migration starts when no other is running", recovery.check_queue_progress
    ),
    Invariant(
        "L6",
        "After all faults have healed, each VM is only on its owner's node",
        recovery.check_no_stray_copies,
    ),
    Invariant("L7", "Blackouts stay within their targets", not_checkable("see hvlab experiment")),
    Invariant(
        "L8",
        "Repeated operations do not leak resources",
        not_checkable("a record has no resource usage"),
    ),
    Invariant("L10", "The status agrees with what really runs", status.check_status),
    Invariant(
        "L20",
        "A VM that should run does not stay down",
        down.check_vms_come_back,
        allows_for_load=True,
    ),
    Invariant(
        "L21",
        "Nodes and volumes return to service, and VMs fail back",
        in_service.check_in_service,
        allows_for_load=True,
    ),
)


AWAITED = ("I42", "I44", "L20", "L21")
"""The invariants for which the end of a test may have to wait."""


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The findings for all invariants, and why the check as a whole is inconclusive, if it is."""

    findings: tuple[Finding, ...]
    inconclusive_reason: str

    @property
    def is_violated(self) -> bool:
        return any(finding.verdict is Verdict.VIOLATED for finding in self.findings)


def is_pending(record: Record) -> bool:
    """Return whether the cluster does not match the model yet, but may within a bound."""
    record = _prepared(record)
    rules = (each for each in INVARIANTS if each.id in AWAITED)
    return any(part.is_pending for each in rules for part in _apply_rule(each, record).evidence)


def _prepared(record: Record) -> Record:
    return without_unfounded_excuses(with_vms_of_requests(*identify(record)))


def check_record(record: Record) -> CheckResult:
    """Check all invariants. One for which the record has no evidence never counts as holding."""
    record = _prepared(record)
    forced = next((view for view in record.lines_of(View) if view.forced), None)
    findings = tuple(_check_invariant(invariant, record, forced) for invariant in INVARIANTS)
    inconclusive_reason = ""
    single_copy = findings[0]
    has_seen_guests = any(each.examined for each in single_copy.evidence)
    if single_copy.verdict is Verdict.NOT_CHECKED and (single_copy.missing or not has_seen_guests):
        inconclusive_reason = f"cannot tell whether a VM ran twice: {single_copy.reason}"
    elif not record.lines_of(End):
        inconclusive_reason = "the record is truncated: it has no end line"
    return CheckResult(findings, inconclusive_reason)


def _check_invariant(invariant: Invariant, record: Record, forced: View | None) -> Finding:
    """Blame the cluster only for what happened before an operator forced quorum."""
    whole = _apply_rule(invariant, record)
    if forced is None or not invariant.needs_quorum or not whole.counterexamples:
        return whole
    missing = f"quorum was forced at line {forced.number}, and {whole.counterexamples[0].text}"
    return replace(_apply_rule(invariant, record.before(forced.number)), missing=missing)


def _apply_rule(invariant: Invariant, record: Record) -> Finding:
    try:
        evidence = tuple(_with_times(each, record) for each in invariant.rule(record))
    except NotCheckable as exc:
        return Finding(invariant, missing=str(exc))
    return Finding(invariant, evidence)


def _with_times(evidence: Evidence, record: Record) -> Evidence:
    """Add to each violation when it happened, and during which operation."""
    if not evidence.counterexamples:
        return evidence
    operations = find_operations(record)
    start_s = record.lines[0].at
    examples = (
        replace(example, text=f"{example.text} ({describe_time(example, operations, start_s)})")
        for example in evidence.counterexamples
    )
    return replace(evidence, counterexamples=tuple(examples))
