"""The cause of a member's removal is stored as a code, and derived for the rows of releases."""

import pytest

from coordinator.store.dropped_members import DropCause, DroppedMember
from coordinator.store.rows import ViewRow
from coordinator.store.upgrade import upgrade_row
from protocol.names import View, VoteConfig

VIEW = View(2, (), VoteConfig(1, (("a", 1),)))


@pytest.mark.parametrize("cause", DropCause)
def test_cause_does_not_depend_on_the_wording(cause):
    member = DroppedMember("a", "a-1", "it is quarantined", cause)

    assert ViewRow.read(ViewRow(VIEW, None, 1, dropped=(member,)).data()).dropped == (member,)


@pytest.mark.parametrize(
    ("reason", "cause"),
    [
        ("it is unheard on every network", DropCause.UNREACHABLE),
        ("it restarted with a new incarnation", DropCause.RESTARTED),
        ("the quorum was forced without it", DropCause.FORCED),
        ("it has had no lease for 5 s: too few members support it", DropCause.NO_LEASE),
    ],
)
def test_released_row_gets_the_cause_of_its_sentence(reason, cause):
    stored = ViewRow(VIEW, None, 1).data() | {"dropped": [["a", "a-1", reason]]}

    assert ViewRow.read(upgrade_row("view", stored)).dropped[0].cause is cause
