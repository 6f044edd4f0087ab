"""I19: a node's lease has ended when a view without the node takes effect.

Two copies of a VM run only if the new one also wins a race. These rules need no race, and the one
on a lease's length needs no fault either.
"""

import itertools
from collections import defaultdict
from collections.abc import Iterator, Sequence

from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import Counterexample, counterexample
from lab.verify.checker.migrations import ROUNDING_S
from lab.verify.checker.outages import DRIFT
from lab.verify.checker.record import Guest, Program, Record
from protocol.event_ids import EventId


def check_lease_ends_before_removal(record: Record) -> Iterator[Evidence]:
    """The last lease under which a node ran a guest ends before the node is removed."""
    running = [line for line in record.lines_of(Guest) if line.does == "runs" and line.until_s]
    previous_s: dict[str | None, float] = {}
    for event in record.events(EventId.NODE_REMOVED):
        since_s = previous_s.get(event.node, 0.0)
        previous_s[event.node] = event.at
        lines = [
            line for line in running if line.node == event.node and since_s < line.at < event.at
        ]
        if not lines:
            continue  # it ran no guest
        violations = []
        if (left_s := lines[-1].until_s - event.at) > ROUNDING_S:
            text = f"{event.node} was removed {left_s:.3f} s before its lease ended"
            violations.append(counterexample(text, lines[-1], event))
        yield evidence_on(f"the removal of {event.node}", 1, "removals", violations)


def check_lease_length(record: Record) -> Iterator[Evidence]:
    """No lease reaches further than a grant, because the other nodes wait only for that long."""
    limit_s = max((line.lease_s or 0.0 for line in record.lines_of(Program)), default=0.0)
    if not limit_s:
        return
    renewals: defaultdict[str, list[tuple[Guest, float]]] = defaultdict(list)
    for copy in itertools.chain.from_iterable(record.copies.values()):
        for before, line, after in zip(copy, copy[1:], copy[2:], strict=False):
            if line.until_s > before.until_s > 0:
                # The recorder may have been preempted between reading the clock and the lease.
                renewals[line.node].append((line, line.until_s - after.at))
    for node, lengths in renewals.items():
        yield evidence_on(node, len(lengths), "leases", _find_long_lease(lengths, limit_s))


def _find_long_lease(
    lengths: Sequence[tuple[Guest, float]], limit_s: float
) -> Iterator[Counterexample]:
    line, length_s = max(lengths, key=lambda pair: pair[1])
    if length_s > limit_s / (1 - DRIFT) + ROUNDING_S:
        text = f"{line.node} has a lease of {length_s:.3f} s, but a grant lasts {limit_s:g} s"
        yield counterexample(text, line)
