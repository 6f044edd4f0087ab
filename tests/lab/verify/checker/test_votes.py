from lab.verify.checker.record import Line, Witness
from lab.verify.checker.votes import check_view_quorum
from tests.lab.verify.checker.lines import knows, record, view, violations

BOTH = {"votes": {"node1": 1, "node2": 1}, "witness": "share", "witness_votes": 1}
ALONE: list[Line] = [*knows(1.0, 2, ["node1"]), view(3.0, 2, ["node1"], **BOTH)]


def test_witness_vote_counts_if_it_has_the_view_or_is_unobserved() -> None:
    assert not violations(check_view_quorum(record(Witness(at=2.0, name="share", view=2), *ALONE)))
    assert violations(check_view_quorum(record(Witness(at=2.0, name="share", view=1), *ALONE)))
    assert not violations(check_view_quorum(record(*ALONE)))


def test_forced_view_needs_no_quorum_of_the_old_votes() -> None:
    forced = view(5.0, 2, ["node1"], votes={"node1": 1}, forced=True)

    alone = record(*knows(1.0, 1), view(2.0, 1), *knows(4.0, 2, ["node1"]), forced)

    assert not violations(check_view_quorum(alone))


def test_changed_votes_need_a_quorum_of_the_old_ones_too() -> None:
    few = view(5.0, 2, ["node1"], votes={"node1": 1})

    alone = record(*knows(1.0, 1), view(2.0, 1), *knows(4.0, 2, ["node1"]), few)
    together = record(*knows(1.0, 1), view(2.0, 1), *knows(4.0, 2, ["node1", "node2"]), few)

    assert [violation.text for violation in violations(check_view_quorum(alone))] == [
        "view 2 was committed with 1 of 3 votes"
    ]
    assert not violations(check_view_quorum(together))
