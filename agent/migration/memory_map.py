"""Decides whether a query for the map of a migrating VM's memory may be answered."""

from agent.actions import Action, MapMemory, SendToCoordinator
from agent.migration import source_states
from agent.migration.attempts import Attempts, SourceSide
from protocol.messages import MemoryMap, PageStates, SampleWrites
from protocol.names import AttemptId

_SendingState = (
    source_states.Copying
    | source_states.AwaitingRoundAck
    | source_states.Reconnecting
    | source_states.ReadyToPause
    | source_states.ServingPages
)


def on_query(query: SampleWrites, attempts: Attempts) -> Action:
    """Start computing the map, or reply that there is none now."""
    for attempt, side in attempts.sides.items():
        is_meant = (side.order.vm, side.order.epoch) == (query.vm, query.epoch)
        if is_meant and may_map(attempts, attempt):
            return MapMemory(attempt, query)
    return SendToCoordinator(reply(query, None))


def may_map(attempts: Attempts, attempt: AttemptId) -> bool:
    """Return whether this node sends the attempt's pages, and no paused guest waits for it."""
    side = attempts.sides.get(attempt)
    is_sending = isinstance(side, SourceSide) and isinstance(side.state, _SendingState)
    return is_sending and not attempts.in_blackout


def reply(query: SampleWrites, states: PageStates | None) -> MemoryMap:
    return MemoryMap(query.cluster, query.term, query.incarnation, query.request, states)
