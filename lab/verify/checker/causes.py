"""The faults and requests of a live run, and what they may do together that neither may alone.

All times are on the run record's clock.
"""

import itertools
import math
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace

from lab.faults.impact import LOSES_ANY, Impact, Scope, Spare
from lab.verify.checker.record import View

AFTERMATH_S = 20.0
"""A loss accounts for this much time after its end, unless the cluster was seen healthy sooner."""

LEAD_S = 1.0
"""A guest's last step may be this much earlier than the fault that stopped it."""

Interval = tuple[float, float]


@dataclass(frozen=True, slots=True)
class CommandError:
    command: str
    code: str
    message: str
    during: Interval


@dataclass(slots=True)
class Activity:
    """A fault, or one line's sequence of commands."""

    impact: Impact
    names: frozenset[str]
    """The hosts and VMs that a fault hit, or the subjects of the commands."""

    began_s: float
    ended_s: float = math.inf
    recovered_s: float = math.inf
    """When the cluster was next seen healthy."""

    is_fault: bool = False
    error: CommandError | None = None
    peers: frozenset[str] = frozenset()
    """The other side of a cut, which the cluster may remove in place of the victims."""

    @property
    def window(self) -> Interval:
        """The time for which it accounts."""
        until_s = self.ended_s + (AFTERMATH_S if self.impact.is_loss else LEAD_S)
        masked_s = self.began_s + self.impact.masked_after_s
        return self.began_s - LEAD_S, min(until_s, masked_s, self.recovered_s)

    def reaches(self, scope: Scope, names: Collection[str | None]) -> bool:
        is_named = not (self.names | self.peers).isdisjoint(names)
        return scope is Scope.ALL or (scope is Scope.NAMED and is_named)


def overlap(first: Interval, second: Interval) -> bool:
    return first[0] <= second[1] and second[0] <= first[1]


def find_causes(activities: Sequence[Activity], views: Sequence[View]) -> list[Activity]:
    """Return the activities, and further causes for what the circumstances add to them."""
    losses = [_with_votes(activity, views) for activity in activities if activity.impact.is_loss]
    return [*activities, *losses, *_double_losses(losses), *_held_up_requests(activities, losses)]


def _with_votes(loss: Activity, views: Sequence[View]) -> Activity:
    """Widen a loss to all guests if the remaining nodes have no majority of their own."""
    impact = loss.impact
    if Spare.VOTE not in impact.takes:
        return loss
    began_s, ended_s = loss.window
    in_force = [view for view in views if view.at < began_s][-1:]
    in_force += [view for view in views if began_s <= view.at <= ended_s]
    lost_nodes = loss.names if loss.impact.pauses else frozenset()
    # Across a cut, either side may win the witness.
    keeps_witness = bool(lost_nodes) and Spare.NETWORK not in impact.takes
    for view in in_force:
        total = sum(view.votes.values()) + view.witness_votes
        left = sum(votes for node, votes in view.votes.items() if node not in lost_nodes)
        if not total or 2 * left > total:
            continue
        if not keeps_witness or 2 * (left + view.witness_votes) <= total:
            return replace(loss, impact=LOSES_ANY)
        if loss.is_fault:  # leases, also the leader's, may end before the witness is taken over
            impact = replace(
                impact, delays=Scope.ALL, pauses=Scope.ALL, stalls=Scope.ALL, hides_leader=True
            )
    return replace(loss, impact=impact)


def _double_losses(losses: Sequence[Activity]) -> Iterator[Activity]:
    """Yield each loss as it may turn out while the cluster has another."""
    unmasked = [
        replace(loss, impact=replace(loss.impact, masked_after_s=math.inf)) for loss in losses
    ]
    for loss, other in itertools.permutations(unmasked, 2):
        if loss.recovered_s != other.recovered_s or not overlap(loss.window, other.window):
            continue
        ended_s = max(loss.ended_s, other.ended_s)
        if loss.impact.takes & other.impact.takes:
            began_s = max(loss.began_s, other.began_s)
            yield replace(loss, impact=LOSES_ANY, began_s=began_s, ended_s=ended_s)
        elif other.impact.delays:
            # The repair waits, and a guest without a lease or a disk is given up after a while.
            impact = replace(
                loss.impact,
                restarts=max(loss.impact.restarts, loss.impact.pauses),
                fails_disks=True,
            )
            yield replace(loss, impact=impact, ended_s=ended_s)


def _held_up_requests(
    activities: Sequence[Activity], losses: Sequence[Activity]
) -> Iterator[Activity]:
    """A move of a volume or of a VM's files holds I/O for a moment, which a loss may prolong."""
    requests = [each for each in activities if not each.is_fault and each.impact.fails]
    for request, loss in itertools.product(requests, losses):
        if loss.impact.delays and overlap(request.window, loss.window):
            yield Activity(
                impact=Impact(stalls=Scope.NAMED),
                names=request.names,
                began_s=max(request.began_s, loss.began_s),
                recovered_s=loss.window[1],
            )
