"""Holds a migration at the start of a step for which a lab has armed a fault.

Most steps are too short for a watcher to hit. The whole event loop waits, as in a short pause of
the agent, so the order of events and actions stays one that the core must handle anyway.
"""

import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from agent.actions import Action, SendRound
from agent.events import PeerLost
from agent.migration import source_states, target_states
from agent.migration.attempts import Side, SourceSide
from protocol.failure_causes import CONNECTION_RESET
from protocol.io.breakpoints import FOLDER, report_hit
from protocol.io.clock import boottime
from protocol.names import AttemptId, NodeName, Step

HOLD_MAX_S = 10.0
TARGET_STEPS = (Step.RESERVE, Step.RESUME)
"""The steps that the target reports. The source reports the others."""

IMPLIED_STEPS = {
    Step.PAUSE: (Step.STOP_DECISION,),
    Step.STORAGE: (Step.LAST_PAGES,),
    Step.COMMIT: (Step.LAST_PAGES, Step.STORAGE),
}
"""For a step, those before it through which the source may pass within one transition.

A post-copy does not wait for its last pages.
"""

RESET_REASON = "an existing connection was forcibly closed by the remote host."


class StepBreakpoints:
    """Reports each step of each migration once. `lose_peer` must deliver its event later."""

    def __init__(self, state_folder: Path, lose_peer: Callable[[PeerLost], object]) -> None:
        self._folder = state_folder / FOLDER
        self._lose_peer = lose_peer
        self._reported: dict[AttemptId, set[Step]] = {}

    def check(
        self, node: NodeName, sides: Mapping[AttemptId, Side], pending: Sequence[Action]
    ) -> Sequence[Action]:
        """Report the steps that the `pending` actions begin, and return the actions to execute."""
        self._reported = {attempt: self._reported.get(attempt, set()) for attempt in sides}
        for attempt, side in sides.items():
            for step in _steps_reached(side):
                if step not in self._reported[attempt]:
                    self._reported[attempt].add(step)
                    if os.access(self._folder, os.F_OK):
                        pending = self._report(node, side, step, pending)
        return pending

    def _report(
        self, node: NodeName, side: Side, step: Step, pending: Sequence[Action]
    ) -> Sequence[Action]:
        attempt = side.order.attempt
        hit = {
            "point": step.value,
            "attempt": attempt,
            "vm": side.order.vm,
            "source": node if isinstance(side, SourceSide) else side.order.source.node,
            "target": side.order.target.node if isinstance(side, SourceSide) else node,
            "held_until_s": boottime() + HOLD_MAX_S,  # the machine's clock, which the lab shares
        }
        reply = report_hit(self._folder, hit, HOLD_MAX_S)
        if reply.get("resets"):
            self._lose_peer(PeerLost(attempt, RESET_REASON, CONNECTION_RESET))
        if rate := reply.get("rate_bytes_per_s"):
            return [_limited(action, attempt, rate) for action in pending]
        return pending


def _steps_reached(side: Side) -> Iterator[Step]:
    if isinstance(side.state, source_states.AbortedLocally | target_states.AbortedLocally):
        return
    if isinstance(side, SourceSide):
        step = source_states.current_step(side.state)
        yield from IMPLIED_STEPS.get(step, ())
        yield step
    elif (step := target_states.current_step(side.state)) in TARGET_STEPS:
        yield step


def _limited(action: Action, attempt: AttemptId, rate: int) -> Action:
    if isinstance(action, SendRound) and action.attempt == attempt:
        return replace(action, rate_bytes_per_s=min(rate, action.rate_bytes_per_s or rate))
    return action
