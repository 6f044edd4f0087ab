"""The join probe: which peers a node reaches on their heartbeat sockets, before it is a member."""

from collections.abc import Iterable, Set
from dataclasses import dataclass

from protocol.messages.validations import PathProbe
from protocol.names import NodeName, Timing

REPLY_TIMEOUT_S = 15.0
"""An agent gives up on a silent peer after about 4 s, so a reply that takes this long is lost."""


@dataclass(slots=True)
class JoinProbe:
    """The latest result of one agent's probes. At most one probe runs at a time."""

    sent_at: float
    is_running: bool = True
    has_result: bool = False
    asked: frozenset[NodeName] = frozenset()
    """The peers of the latest request."""

    reached: frozenset[NodeName] = frozenset()
    unreached: frozenset[NodeName] = frozenset()

    def is_due(self, peers: Set[NodeName], timing: Timing, now: float) -> bool:
        """Probe new peers at once. Else wait a heartbeat period, or a lease if all answered."""
        if self.is_running:
            return now - self.sent_at >= REPLY_TIMEOUT_S
        if not peers <= self.asked:
            return True
        return now - self.sent_at >= (timing.grant_s if peers <= self.reached else timing.delay_s)

    def on_sent(self, peers: Set[NodeName], now: float) -> None:
        self.asked, self.sent_at, self.is_running = frozenset(peers), now, True

    def on_result(self, paths: Iterable[PathProbe], timing: Timing) -> None:
        self.reached = reached_peers(paths, timing)
        self.unreached = self.asked - self.reached
        self.has_result, self.is_running = True, False


def reached_peers(paths: Iterable[PathProbe], timing: Timing) -> frozenset[NodeName]:
    return frozenset(path.node for path in paths if _can_carry_lease(path, timing))


def _can_carry_lease(path: PathProbe, timing: Timing) -> bool:
    """Heartbeats stay on one network, and most answers must arrive before the lease runs out."""
    return (
        path.network == path.peer_network
        and 2 * path.received > path.sent
        and path.delay_s < timing.grant_s - timing.delay_s
    )
