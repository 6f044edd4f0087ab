"""What a new view derives from earlier views: its number and the incarnations that left."""

from collections.abc import Iterable

from coordinator.store.rows import ViewRow
from coordinator.txn.state import CoreState
from protocol.names import Incarnation, Member, ViewNumber

DEPARTED_MAX = 512
"""Maximum number of departed incarnations to remember. Each agent restart adds one."""


def next_view_number(state: CoreState) -> ViewNumber:
    """Return a view number above all those in the store or reported by agents."""
    row = state.cache.view
    known = 0 if row is None else row.view.number
    return ViewNumber(max(known, state.highest_view) + 1)


def departed_incarnations(row: ViewRow, members: Iterable[Member]) -> tuple[Incarnation, ...]:
    """Return the incarnations that were in a committed view but not in `members`, newest last."""
    staying = {member.incarnation for member in members}
    before = () if row.held is None else row.held.members
    gone = [member.incarnation for member in before if member.incarnation not in staying]
    return tuple(dict.fromkeys([*row.left, *gone]))[-DEPARTED_MAX:]
