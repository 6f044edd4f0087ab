"""L10: the status that the API shows agrees with the processes and the guests."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import Counterexample, NotCheckable, counterexample
from lab.verify.checker.migrations import ROUNDING_S
from lab.verify.checker.outages import LEADER_CHANGE_S, failover_bound_s
from lab.verify.checker.record import Guest, Line, Program, Record, Status, View, Wires

ARBITRATION_S = 20.0
"""The default time that nodes get to take over a witness, before quorum counts as lost."""

OF_FACTS = (Status, View, Guest, Wires, Program)


@dataclass(slots=True)
class _Facts:
    """The newest line on each subject."""

    status: Status | None = None
    view: View | None = None
    link_faults: int = 0
    programs: dict[str, str] = field(default_factory=dict)
    guests: dict[str, dict[str, Guest]] = field(default_factory=dict)
    """The copies of each observed VM that are not gone."""

    @property
    def stopped(self) -> set[str]:
        return {name for name, state in self.programs.items() if state != "runs"}

    def current_status(self) -> Status | None:
        if self.status is None or self.status.has_quorum is None:
            return None
        # While a coordinator or its store is away, the last answer may be an old one.
        return None if self.stopped - self.status.nodes.keys() else self.status

    def apply(self, line: Line) -> bool:
        """Apply a line. Return whether a fault began or ended with it."""
        match line:
            case Status():
                self.status = line
            case View(holds=True):
                self.view = line
            case Guest():
                copies = self.guests.setdefault(line.vm, {})
                copies[line.copy] = line
                if line.does == "gone":
                    del copies[line.copy]
            case Wires() if line.hurt != self.link_faults:
                self.link_faults = line.hurt
                return True
            case Program() if self.programs.get(line.name) != line.does:
                self.programs[line.name] = line.does
                return True
        return False


def check_status(record: Record) -> Iterator[Evidence]:
    """L10: no statement stays false for longer than the bound after the last fault."""
    if not record.lines_of(Status) or not record.lines_of(Program):
        raise NotCheckable("the record lacks the API's status or the states of programs")
    nodes = max(len(status.nodes) for status in record.lines_of(Status))
    bound_s = failover_bound_s(record, nodes, True) + ARBITRATION_S + LEADER_CHANGE_S
    facts = _Facts()
    false_since: dict[str, Line] = {}
    violations: dict[str, Counterexample] = {}
    examined = set[float]()
    fault_at = record.lines[0].at
    status: Status | None = None
    for line in record.lines:
        if status is not None and line.at - fault_at > bound_s:
            examined.add(status.at)
            for text, since in false_since.items():
                if line.at - since.at > bound_s and text not in violations:
                    waited = f"for {line.at - since.at:.0f} s {text}"
                    violations[text] = counterexample(waited, status, since, line, at_s=since.at)
        if not isinstance(line, OF_FACTS):
            continue
        if facts.apply(line):
            fault_at, false_since = line.at, {}
        status = facts.current_status()
        false_since = {text: false_since.get(text, line) for text in _differences(facts)}
    if not examined:
        raise NotCheckable(f"the API never answered after {bound_s:.0f} s of unchanged faults")
    yield evidence_on("the cluster", len(examined), "statuses", violations.values())


def _differences(facts: _Facts) -> Iterator[str]:
    status = facts.current_status()
    if status is None:
        return
    view = facts.view
    stopped = facts.stopped
    if view is not None and view.votes:
        total = sum(view.votes.values()) + view.witness_votes
        alive = sum(votes for name, votes in view.votes.items() if name not in stopped)
        members = sum(view.votes.get(name, 0) for name in {*view.members} - stopped)
        if status.has_quorum and 2 * (alive + view.witness_votes) <= total:
            yield "quorum is shown, but too few voters run"
        if not status.has_quorum and not facts.link_faults and 2 * members > total:
            yield "no quorum is shown, but a majority runs and no link has a fault"
    is_whole = status.has_quorum and not facts.link_faults
    for name, state in status.nodes.items():
        if state in ("Up", "Paused") and name in stopped:
            yield f"{name} is shown as {state}, but does not run"
        is_member = view is not None and name in view.members
        if state == "Down" and is_whole and is_member and name not in stopped:
            yield f"{name} is shown as Down, but is a running member"
    for vm, state in status.vms.items():
        copies = facts.guests.get(vm)  # None for an idle guest, which has no worker to observe
        if copies is None:
            continue
        if state == "Online" and not copies:
            yield f"{vm} is shown as Online, but has no copy"
        elif state == "Online" and all(_has_expired(copy) for copy in copies.values()):
            yield f"{vm} is shown as Online, but is paused without a lease"
        is_running = any(copy.does == "runs" for copy in copies.values())
        if state not in ("Online", "OfflinePending") and is_running and is_whole:
            yield f"{vm} is shown as {state}, but runs"


def _has_expired(copy: Guest) -> bool:
    return copy.does == "stands" and not copy.held and copy.until_s <= copy.at + ROUNDING_S
