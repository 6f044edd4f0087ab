"""The timeouts and the order of networks with which a source connects to its target."""

from collections.abc import Iterable, Sequence

from protocol.names import NetworkName

CONNECT_TIMEOUT_S = 3.0
"""For each stream, which takes up to four round trips to open. The next network is then tried."""

PEER_TIMEOUT_S = 5
"""After this long without an answer or a page, the other end of a post-copy counts as silent."""

RETRY_INTERVAL_S = 0.1
"""The delay before a reconnecting source tries all networks again."""


def reconnect_order(
    networks: Iterable[NetworkName], broken: NetworkName
) -> tuple[NetworkName, ...]:
    """Return the networks in their order, but with the one that has just failed last."""
    return tuple(sorted(networks, key=lambda network: network == broken))


def can_resume(number: int, complete_rounds: Sequence[int]) -> bool:
    """Return whether a target accepts a reconnect in a round, given what each stream delivered."""
    return max(complete_rounds) - 1 <= number <= min(complete_rounds)
