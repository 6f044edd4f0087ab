from dataclasses import replace

import pytest

from agent.membership.leader_discovery import (
    BACKOFF_INITIAL_S,
    BACKOFF_MAX_S,
    CONNECT_TIMEOUT_S,
    IDLE_TIMEOUT_BEATS,
    IDLE_TIMEOUT_MIN_S,
    MULTI_BACKOFF_MAX_S,
    MULTI_CONNECT_TIMEOUT_S,
    NEXT_ADDRESS_DELAY_S,
    WELCOME_TIMEOUT_MAX_S,
    WELCOME_TIMEOUT_S,
    WELCOME_TIMEOUT_SHORT_S,
    LeaderDiscovery,
)
from protocol.messages import Hello, Ping, Welcome
from protocol.names import (
    ClusterId,
    Endpoint,
    Incarnation,
    NetworkName,
    NodeName,
    Term,
    Timing,
    ViewNumber,
)

C1 = ClusterId("c1")
ENDPOINT = Endpoint(((NetworkName("lan"), "10.0.0.1"),), 1, 2)
STRANGER = Hello(
    NodeName("node1"),
    Incarnation("a"),
    None,
    Term(0),
    ViewNumber(0),
    None,
    ENDPOINT,
    4096,
    tracker="map",
)
MEMBER = replace(STRANGER, cluster=C1)


def welcome(delay_s: float) -> Welcome:
    return Welcome(C1, Term(1), Incarnation("a"), Timing(delay_s=delay_s))


def test_of_several_all_are_asked_at_once_and_then_again_after_a_growing_pause() -> None:
    search = LeaderDiscovery(3, several=True)

    rounds = [[search.on_attempt_failed() for _ in range(3)] for _ in range(6)]

    assert [pauses[:2] for pauses in rounds] == [[NEXT_ADDRESS_DELAY_S] * 2] * 6
    ends = [pauses[2] for pauses in rounds]
    assert ends[0] == BACKOFF_INITIAL_S
    assert ends == sorted(ends)
    assert ends[-1] == MULTI_BACKOFF_MAX_S


def test_a_single_one_is_asked_again_after_a_pause_that_grows_until_a_link_stood() -> None:
    search = LeaderDiscovery(1, several=False)
    pauses = [search.on_attempt_failed() for _ in range(9)]

    assert (pauses[0], pauses[-1]) == (BACKOFF_INITIAL_S, BACKOFF_MAX_S)
    assert search.on_disconnected() == BACKOFF_INITIAL_S


def test_who_was_welcome_begins_anew_with_the_next_and_who_was_turned_away_goes_on_round() -> None:
    search = LeaderDiscovery(2, several=True)
    search.on_attempt_failed()
    search.on_connected(0.0)
    turned_away = search.on_disconnected()
    search.on_connected(1.0)
    search.on_received(welcome(1.0), 1.0)

    assert turned_away == BACKOFF_INITIAL_S, "all were asked"
    assert search.on_disconnected() == BACKOFF_INITIAL_S
    assert search.on_attempt_failed() == NEXT_ADDRESS_DELAY_S


@pytest.mark.parametrize("delay_s", [0.25, 1.0, 2.0])
def test_a_leader_that_misses_beats_is_left(delay_s: float) -> None:
    search = LeaderDiscovery(2, several=True)
    search.on_connected(5.0)
    search.on_received(welcome(delay_s), 10.0)
    first = search.deadline
    search.on_received(Ping(C1, Term(1), 1), 12.0)

    assert first == 10.0 + max(IDLE_TIMEOUT_MIN_S, IDLE_TIMEOUT_BEATS * delay_s)
    assert search.deadline == first + 2.0


def test_a_single_coordinator_is_never_left_for_its_silence() -> None:
    search = LeaderDiscovery(2, several=False)
    search.on_connected(5.0)
    search.on_received(welcome(1.0), 10.0)

    assert search.deadline == float("inf")


def test_a_node_of_no_cluster_expects_nothing_and_a_member_an_answer() -> None:
    search = LeaderDiscovery(2, several=True)
    search.on_connected(5.0)
    search.on_sent(STRANGER)
    of_none = search.deadline
    search.on_sent(MEMBER)

    assert of_none == float("inf")
    assert search.deadline == 5.0 + WELCOME_TIMEOUT_S


def test_each_round_in_vain_waits_longer_for_who_may_be_gathering() -> None:
    search = LeaderDiscovery(2, several=True)
    waits = []
    for _ in range(10):
        search.on_connected(0.0)
        search.on_sent(MEMBER)
        waits.append(search.idle_timeout_s)
        search.on_timeout()
        search.on_disconnected(), search.on_attempt_failed()

    assert waits[:2] == [WELCOME_TIMEOUT_S, 2 * WELCOME_TIMEOUT_S]
    assert waits[-1] == WELCOME_TIMEOUT_MAX_S


def test_a_leader_that_froze_is_met_again_with_little_patience() -> None:
    search = LeaderDiscovery(2, several=True)
    search.on_connected(0.0)
    search.on_received(welcome(1.0), 0.0)
    search.on_timeout()
    search.on_disconnected()
    search.on_connected(3.0)
    search.on_sent(MEMBER)

    assert search.idle_timeout_s == WELCOME_TIMEOUT_SHORT_S


def test_of_several_one_that_does_not_answer_is_passed_over_sooner() -> None:
    assert LeaderDiscovery(2, several=True).connect_timeout_s == MULTI_CONNECT_TIMEOUT_S
    assert LeaderDiscovery(2, several=False).connect_timeout_s == CONNECT_TIMEOUT_S
