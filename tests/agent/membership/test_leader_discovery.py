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


def test_multiple_coordinators_are_tried_in_quick_rounds_with_backoff() -> None:
    search = LeaderDiscovery(3, several=True)

    rounds = [[search.on_attempt_failed() for _ in range(3)] for _ in range(6)]

    assert [pauses[:2] for pauses in rounds] == [[NEXT_ADDRESS_DELAY_S] * 2] * 6
    ends = [pauses[2] for pauses in rounds]
    assert ends[0] == BACKOFF_INITIAL_S
    assert ends == sorted(ends)
    assert ends[-1] == MULTI_BACKOFF_MAX_S


def test_single_coordinator_is_retried_with_backoff() -> None:
    search = LeaderDiscovery(1, several=False)
    pauses = [search.on_attempt_failed() for _ in range(9)]

    assert (pauses[0], pauses[-1]) == (BACKOFF_INITIAL_S, BACKOFF_MAX_S)
    assert search.on_disconnected() == BACKOFF_INITIAL_S


def test_welcome_restarts_discovery_round_and_rejection_continues_it() -> None:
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
def test_idle_deadline_follows_heartbeat_delay_and_last_message(delay_s: float) -> None:
    search = LeaderDiscovery(2, several=True)
    search.on_connected(5.0)
    search.on_received(welcome(delay_s), 10.0)
    first = search.deadline
    search.on_received(Ping(C1, Term(1), 1), 12.0)

    assert first == 10.0 + max(IDLE_TIMEOUT_MIN_S, IDLE_TIMEOUT_BEATS * delay_s)
    assert search.deadline == first + 2.0


def test_single_coordinator_has_no_idle_timeout() -> None:
    search = LeaderDiscovery(2, several=False)
    search.on_connected(5.0)
    search.on_received(welcome(1.0), 10.0)

    assert search.deadline == float("inf")


def test_welcome_timeout_applies_only_to_cluster_members() -> None:
    search = LeaderDiscovery(2, several=True)
    search.on_connected(5.0)
    search.on_sent(STRANGER)
    of_none = search.deadline
    search.on_sent(MEMBER)

    assert of_none == float("inf")
    assert search.deadline == 5.0 + WELCOME_TIMEOUT_S


def test_welcome_timeout_doubles_after_each_failed_round_up_to_maximum() -> None:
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


def test_short_welcome_timeout_is_used_after_leader_timed_out() -> None:
    search = LeaderDiscovery(2, several=True)
    search.on_connected(0.0)
    search.on_received(welcome(1.0), 0.0)
    search.on_timeout()
    search.on_disconnected()
    search.on_connected(3.0)
    search.on_sent(MEMBER)

    assert search.idle_timeout_s == WELCOME_TIMEOUT_SHORT_S


def test_multiple_coordinators_use_their_own_connect_timeout() -> None:
    assert LeaderDiscovery(2, several=True).connect_timeout_s == MULTI_CONNECT_TIMEOUT_S
    assert LeaderDiscovery(2, several=False).connect_timeout_s == CONNECT_TIMEOUT_S


def test_a_frozen_coordinator_is_skipped_quickly_even_after_long_without_a_leader() -> None:
    discovery = LeaderDiscovery(addresses=3, several=True)
    for _ in range(100):
        discovery.on_attempt_failed()

    assert discovery.handshake_timeout_s == 1.5
