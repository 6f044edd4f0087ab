from coordinator.connectivity.rejoin_backoff import RejoinBackoff
from protocol.names import Incarnation, NodeName

A, B = NodeName("a"), NodeName("b")


def next_incarnation(number: int) -> Incarnation:
    return Incarnation(f"a-{number}")


def test_rejoin_backoff_delays_only_the_removed_node() -> None:
    returns = RejoinBackoff()
    returns.record_removal(A, next_incarnation(1), 5.0, 100.0)

    assert returns.may_rejoin(B, 100.0)
    assert not returns.may_rejoin(A, 104.9)
    assert returns.may_rejoin(A, 105.0)


def test_rejoin_backoff_doubles_up_to_eight_lease_periods() -> None:
    returns, now, waits = RejoinBackoff(), 0.0, []
    for number in range(6):
        returns.record_removal(A, next_incarnation(number), 1.0, now)
        begun = now
        while not returns.may_rejoin(A, now):
            now += 1.0
        waits.append(now - begun)
        now += 3.0
    assert waits == [1.0, 2.0, 4.0, 8.0, 8.0, 8.0]


def test_backoff_counts_incarnation_once_and_resets_after_long_membership() -> None:
    returns = RejoinBackoff()
    for now in (0.0, 0.5, 1.0):
        returns.record_removal(A, next_incarnation(1), 1.0, now)
    assert returns.may_rejoin(A, 1.0)

    returns.record_removal(A, next_incarnation(2), 1.0, 30.0)
    assert returns.may_rejoin(A, 31.0)
