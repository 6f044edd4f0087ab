"""Logs debounced events for state changes of networks, interfaces and control links."""

from collections.abc import Iterator, Mapping

from coordinator.eventlog import entries
from coordinator.eventlog.entries import LogEntry
from coordinator.networks.debounce import Change, Steady
from coordinator.networks.interfaces import Condition, InterfaceState, NetworkState
from coordinator.networks.network_plans import Readdress, readdressed
from coordinator.networks.networks import conditions
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.state import CoreState
from protocol.names import Incarnation, NetworkName, NodeName, Term

NOTES_MAX = 50
"""Maximum log entries per transaction, which has a row limit."""

OfInterface = tuple[NetworkName, NodeName]
OfLife = tuple[NodeName, Incarnation]


class NetworkWatch:
    """Polls network states. The initial state is Up, so a new leader logs all existing faults."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._term = Term(0)
        self._networks: Steady[NetworkName, NetworkState] = Steady(NetworkState.UP)
        self._interfaces: Steady[OfInterface, InterfaceState] = Steady(InterfaceState.UP)
        self._links: Steady[OfLife, bool] = Steady(True)
        self._lost_at: dict[OfLife, float] = {}

    def tick(self) -> None:
        """Log changes and update member addresses. Called on each heartbeat while leading."""
        state = self._context.state
        if state.term != self._term:
            self._term = state.term
            for steady in (self._networks, self._interfaces, self._links):
                steady.begin()
        log_entries = (*self._of_networks(conditions(state)), *self._of_links())
        for first in range(0, len(log_entries), NOTES_MAX):
            self._context.writer.put(LogEvents(log_entries[first : first + NOTES_MAX]))
        if readdressed(state) is not None:
            self._context.writer.put(Readdress())

    def _of_networks(self, now: Mapping[NetworkName, Condition]) -> Iterator[LogEntry]:
        """Yield entries for changes that lasted a lease period, the time to detect a failed
        node.
        """
        state = self._context.state
        lasting_s = state.cache.timing.support_s
        interfaces = {
            (network, node): state
            for network, condition in now.items()
            for node, state in condition.interfaces.items()
        }
        networks = {network: condition.network for network, condition in now.items()}
        for one in self._interfaces.look(interfaces, lasting_s, state.now):
            log_entry = interface_is(*one.key, one.now)
            came_back = one.before is InterfaceState.UNAVAILABLE and one.now is InterfaceState.UP
            if log_entry is not None and not came_back:
                yield log_entry
        for net in self._networks.look(networks, lasting_s, state.now):
            log_entry = network_is(net.key, net.now)
            came_back = net.before is NetworkState.UNAVAILABLE and net.now is NetworkState.UP
            if log_entry is not None and not came_back:
                yield log_entry

    def _of_links(self) -> Iterator[LogEntry]:
        state = self._context.state
        for change in self._links.look(_linked(state), state.cache.timing.support_s, state.now):
            yield from self._of_link(change)

    def _of_link(self, change: Change[OfLife, bool]) -> Iterator[LogEntry]:
        if not change.now:
            self._lost_at[change.key] = change.since
        elif change.key in self._lost_at:
            node, incarnation = change.key
            seconds = change.since - self._lost_at.pop(change.key)
            yield entries.contact_regained(node, incarnation, seconds)


def _linked(state: CoreState) -> dict[OfLife, bool]:
    """Return whether each member's control link is connected."""
    members = () if state.held is None else state.held.members
    return {
        (m.node, m.incarnation): state.agents.living(m.node, m.incarnation) is not None
        for m in members
    }


def interface_is(network: NetworkName, node: NodeName, state: InterfaceState) -> LogEntry | None:
    """Return the entry for a new state. Unavailable has none, as the node's event covers it."""
    match state:
        case InterfaceState.UP:
            return entries.interface_up(network, node)
        case InterfaceState.UNREACHABLE:
            return entries.interface_unreachable(network, node)
        case InterfaceState.FAILED:
            return entries.interface_failed(network, node)
        case InterfaceState.UNAVAILABLE:
            return None


def network_is(network: NetworkName, state: NetworkState) -> LogEntry | None:
    match state:
        case NetworkState.UP:
            return entries.network_up(network)
        case NetworkState.PARTITIONED:
            return entries.network_partitioned(network)
        case NetworkState.DOWN:
            return entries.network_down(network)
        case NetworkState.UNAVAILABLE:
            return None
