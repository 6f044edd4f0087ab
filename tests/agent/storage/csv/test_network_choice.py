"""The choice of the network to a volume's owner."""

from agent.storage.csv.failback import ANSWERS_MIN
from agent.storage.csv.network_choice import RETRY_FIRST_S, RETRY_INTERVAL_S, NetworkChoice


def attached(networks):
    choice = NetworkChoice(networks)
    assert choice.on_attached()
    return choice


def test_owner_is_lost_only_after_every_network_with_the_broken_one_last():
    choice = attached(3)
    assert choice.on_closed(0.0) == 0.0
    tried = []

    while choice.has_owner:
        tried.append(choice.network)
        choice.on_attach_failed(is_refusal=False)

    assert tried == [1, 2, 0]


def test_change_of_network_is_not_reported():
    choice = attached(2)
    choice.on_closed(0.0)

    assert not choice.on_attached()


def test_refusal_is_retried_on_the_same_network_with_a_growing_backoff():
    choice = NetworkChoice(2)

    delays = [choice.on_attach_failed(is_refusal=True) for _ in range(25)]

    assert choice.network == 0
    assert delays[0] == RETRY_FIRST_S
    assert delays[-1] == RETRY_INTERVAL_S


def test_denied_request_keeps_the_network():
    choice = attached(2)

    choice.on_denied()

    assert choice.on_closed(0.0) == RETRY_INTERVAL_S
    assert choice.network == 0
    assert choice.on_attached()


def test_link_returns_to_the_best_network_that_keeps_answering():
    choice = NetworkChoice(4)
    for _ in range(3):
        assert choice.on_attach_failed(is_refusal=False) is None
    choice.on_attached()

    *early, better = (choice.on_probes([False, True, True]) for _ in range(ANSWERS_MIN))
    choice.on_closed(0.0, better)

    assert set(early) == {None}
    assert choice.network == 1


def test_owner_without_a_shared_network_is_lost_at_once():
    assert NetworkChoice(0).on_attach_failed(is_refusal=False) == RETRY_FIRST_S
