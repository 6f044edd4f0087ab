from agent.membership.heartbeat import LeaseGrants
from agent.membership.views import Verdict, Views
from protocol.names import NodeName, Term, ViewNumber
from tests.agent.builders import incarnation_of, member, view

T = Term(1)


def views(acked: int = 0, waits_until_s: float = 5.0) -> Views:
    return Views(NodeName("b"), incarnation_of("b"), ViewNumber(acked), waits_until_s)


def living_by_abc() -> tuple[Views, LeaseGrants]:
    here, promises = views(waits_until_s=0.0), LeaseGrants()
    assert here.propose(T, ABC, promises, brand_new=False) is Verdict.PENDING
    assert here.adopt_if_ready(0.0) == ABC
    return here, promises


ABC = view(1, member("a"), member("b"), member("c"))
BC = view(2, member("b"), member("c"))


def test_a_new_incarnation_acknowledges_nothing_before_its_start_wait_is_over() -> None:
    here = views(acked=3, waits_until_s=5.0)

    assert here.propose(T, view(4, member("b")), LeaseGrants(), False) is Verdict.PENDING
    assert here.ready_s == 5.0
    assert not here.may_grant(incarnation_of("b"), 4.999), "nor does it support anybody"
    assert here.may_grant(incarnation_of("b"), 5.0)
    assert here.adopt_if_ready(4.999) is None
    assert here.adopt_if_ready(5.0) is not None


def test_new_node_skips_restart_wait_in_new_cluster() -> None:
    here = views()

    here.propose(T, ABC, LeaseGrants(), brand_new=True)

    assert here.adopt_if_ready(0.0) == ABC
    assert here.may_grant(incarnation_of("a"), 0.0)


def test_new_node_waits_when_joining_existing_cluster() -> None:
    here = views()

    here.propose(T, view(2, member("a"), member("b")), LeaseGrants(), brand_new=True)

    assert here.adopt_if_ready(0.0) is None


def test_view_is_adopted_only_after_grants_to_excluded_nodes_expire() -> None:
    here, promises = living_by_abc()
    promises.grant(incarnation_of("a"), 9.0)
    promises.grant(incarnation_of("c"), 99.0)

    here.propose(T, BC, promises, False)

    assert here.adopt_if_ready(8.999) is None
    assert here.adopt_if_ready(9.0) == BC


def test_pending_view_stops_grants_to_excluded_nodes() -> None:
    here, promises = living_by_abc()
    promises.grant(incarnation_of("a"), 9.0)

    here.propose(T, BC, promises, False)

    assert not here.may_grant(incarnation_of("a"), 1.0)
    assert here.may_grant(incarnation_of("c"), 1.0)


def test_view_with_new_incarnation_of_member_excludes_old_one() -> None:
    here, promises = living_by_abc()
    promises.grant(incarnation_of("a"), 9.0)

    here.propose(T, view(2, member("a", 2), member("b"), member("c")), promises, False)

    assert not here.may_grant(incarnation_of("a"), 1.0)
    assert here.ready_s == 9.0


def test_newer_proposal_replaces_pending_view_and_still_waits_for_grants() -> None:
    here, promises = living_by_abc()
    promises.grant(incarnation_of("a"), 9.0)
    promises.grant(incarnation_of("c"), 7.0)

    here.propose(T, BC, promises, False)
    newer = view(3, member("b"))
    assert here.propose(T, newer, promises, False) is Verdict.PENDING
    assert here.propose(T, BC, promises, False) is Verdict.OLD

    assert here.adopt_if_ready(8.0) is None
    assert here.adopt_if_ready(9.0) == newer


def test_reproposed_view_is_acked_unless_it_differs_from_adopted_view() -> None:
    here, promises = living_by_abc()

    assert here.propose(Term(2), ABC, promises, False) is Verdict.ADOPTED
    assert here.propose(Term(2), view(1, member("b")), promises, False) is Verdict.DIFFERS


def test_view_acked_by_earlier_incarnation_is_stale() -> None:
    assert views(acked=4).propose(T, view(4, member("b")), LeaseGrants(), False) is Verdict.OLD


def test_view_without_this_incarnation_is_never_adopted() -> None:
    fresh = views(waits_until_s=0.0)
    without = view(1, member("a"), member("b", 2))
    assert fresh.propose(T, without, LeaseGrants(), False) is Verdict.NOT_IN_YET
    assert fresh.adopt_if_ready(99.0) is None

    member_once, promises = living_by_abc()
    left = view(2, member("a"), member("c"))
    assert member_once.propose(T, left, promises, False) is Verdict.LEFT_OUT


def test_node_in_pending_view_is_left_out_by_newer_view_without_it() -> None:
    here = views(waits_until_s=5.0)
    here.propose(T, ABC, LeaseGrants(), False)

    assert here.propose(T, view(2, member("a")), LeaseGrants(), False) is Verdict.LEFT_OUT


def test_dropped_proposal_is_never_adopted_and_grants_resume() -> None:
    here, promises = living_by_abc()
    promises.grant(incarnation_of("a"), 9.0)
    here.propose(T, BC, promises, False)

    here.drop_pending()

    assert here.adopt_if_ready(99.0) is None
    assert here.may_grant(incarnation_of("a"), 1.0), "nothing was acknowledged"
