from agent.policies import Another, PostCopy, Seen, Stop
from agent.policies.basic import Downtime, PostCopyAfter, Windows2008R2
from protocol.messages import RoundRecord
from tests.support.agent.policies_interface import a_round


def three(*rounds: RoundRecord) -> Seen:
    return Seen(rounds, 100_000, rounds_max=3)


def test_pre_copy_ends_when_what_is_left_travels_in_the_allowed_blackout() -> None:
    enough = three(a_round(0, 1000, left=50))

    for policy in (Windows2008R2(), Downtime()):
        assert policy.decide(enough) == Stop("The remaining 50 pages can be sent within 50.0 ms.")


def test_post_copy_is_used_also_if_pre_copy_would_be_enough() -> None:
    enough = three(a_round(0, 1000, left=50))

    assert isinstance(PostCopyAfter().decide(enough), PostCopy)


def test_2008_r2_continues_even_if_dirty_set_grows() -> None:
    grows = three(a_round(0, 1000, left=900), a_round(1, 900, left=950))

    assert isinstance(Windows2008R2().decide(grows), Another)


def test_2008_r2_stops_at_round_limit() -> None:
    decision = Windows2008R2().decide(three(*(a_round(n, 1000, left=900) for n in range(3))))

    assert decision == Stop(
        "Reached the limit of 3 rounds with 900 pages left; 50 can be sent in 50.0 ms.",
        at_limit=True,
    )


def test_a_guest_that_writes_nothing_stops_after_a_round_of_nothing() -> None:
    assert isinstance(Windows2008R2().decide(three(a_round(0, 0, left=0, seconds=0.0))), Stop)


def test_downtime_policy_has_no_round_limit() -> None:
    many = Seen(tuple(a_round(n, 1000, left=int(900 * 0.99**n)) for n in range(150)), 100_000)

    assert isinstance(Downtime().decide(many), Another)


def test_postcopy_starts_after_configured_rounds() -> None:
    seen = three(a_round(0, 1000, left=900))
    two = three(*seen.rounds, a_round(1, 900, left=900))

    assert isinstance(PostCopyAfter(2).decide(seen), Another)
    assert PostCopyAfter(2).decide(two) == PostCopy(
        "Switching to post-copy after 2 rounds with 900 pages left; 45 can be sent in 50.0 ms."
    )
