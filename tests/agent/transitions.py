"""Helpers that apply every event to every state of a state machine."""

from collections.abc import Callable, Iterable
from typing import Any

from agent.actions import Action
from agent.events import PeerMessageReceived
from agent.migration.context import IllegalEvent, NodeContext, Transition
from protocol.messages import Decided

Step = Callable[[Any, Any, NodeContext], tuple[Any, tuple[Action, ...]]]


def label(event: object) -> str:
    match event:
        case PeerMessageReceived(_, message):
            return type(message).__name__
        case Decided(decision=decision):
            return f"Decided {decision.value}"
    return type(event).__name__


def explore_transitions(
    states: Iterable[object], events: Iterable[object], heres: Iterable[NodeContext], step: Step
) -> tuple[set[tuple[str, str, str]], set[tuple[str, str]]]:
    """Return all state transitions and all rejected (state, event) pairs."""
    moves, refused = set(), set()
    for state in states:
        for event in events:
            for here in heres:
                try:
                    after, _ = step(state, event, here)
                except IllegalEvent:
                    refused.add((type(state).__name__, label(event)))
                else:
                    if type(after) is not type(state):
                        moves.add((type(state).__name__, label(event), type(after).__name__))
    return moves, refused


def declared(moves: Iterable[Transition], peer_says: Iterable[str]) -> set[tuple[str, str, str]]:
    """Return a diagram's transitions without their conditions.

    'unexpected message' stands for every other message that the peer may send.
    """
    plain = {(move.before, move.on.partition(":")[0], move.after) for move in moves}
    forward = {(was, on) for was, on, now in plain if now != "AbortedLocally"}
    for was, on, now in sorted(plain):
        if on == "unexpected message":
            plain.remove((was, on, now))
            plain |= {(was, report, now) for report in peer_says if (was, report) not in forward}
    return plain
