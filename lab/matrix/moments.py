"""When a migration can be hurt: at each of its steps, and in each state of its two machines; and
what kind of migration comes by there.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from agent.migration import source_states, target_states
from agent.migration.context import Move
from agent.policies import DEFAULT_POLICY
from lab.simulation.operators import POST_COPY
from protocol.names import Step, Verify

OVER = "Done"
"""Nothing stays of a machine in this state: there is no moment at which it could be hurt."""


@dataclass(frozen=True, slots=True)
class Road:
    """A migration that comes by some moments. `first` is the row of the matrix that strikes before,
    at the step `at`.
    """

    policy: str = DEFAULT_POLICY
    verify: Verify = Verify.FULL
    at: Step | None = None
    first: str = ""


PLAIN = Road()
UNVERIFIED = Road(verify=Verify.OFF)
SAMPLED = Road(verify=Verify.SAMPLED)
PULLED = Road(POST_COPY, Verify.OFF)
PULLED_VERIFIED = Road(POST_COPY)
BROKEN = Road(at=Step.FIRST_ROUND, first="network: reset-connection")
REFUSED = Road(at=Step.RESERVE, first="target: storage-fails, 9 s")
CANCELLED = Road(at=Step.FIRST_ROUND, first="operators: cancel")
LEADERLESS = Road(at=Step.FIRST_ROUND, first="coordinator: kill-coordinator, 9 s")
LEFT_ALONE = Road(at=Step.PAUSE, first="coordinator: kill-coordinator, 9 s")
BUSY = Road(verify=Verify.OFF, at=Step.FIRST_ROUND, first="san: slow-san, 9 s")

ROADS: dict[str, dict[str, Road]] = {
    "source": {
        **dict.fromkeys(("Connecting", "Copying", "Landing", "Pausing", "SendingLast"), PLAIN),
        **dict.fromkeys(("AwaitingState", "OpeningStorage", "Deciding", "Leaving"), PLAIN),
        **dict.fromkeys(("Listing", "Serving"), PULLED),
        "Digesting": PULLED_VERIFIED,
        "Reconnecting": BROKEN,
        "Ready": LEADERLESS,
        "Consenting": LEFT_ALONE,
        "Draining": BUSY,
        "GivenUp": REFUSED,
    },
    "target": {
        **dict.fromkeys(("Reserving", "Listening", "Receiving", "Digesting", "Received"), PLAIN),
        **dict.fromkeys(("Opening", "Prepared", "Resuming"), PLAIN),
        "Gathering": SAMPLED,
        "Preparing": UNVERIFIED,
        "Pulling": PULLED,
        "AwaitingSource": BROKEN,
        "GivenUp": REFUSED,
        "Clearing": CANCELLED,
    },
}
"""By end and state. A new state of a machine belongs here, or the matrix has a hole."""


@dataclass(frozen=True, slots=True)
class Moment:
    """A step, or, with `end`, the state that the machine of that end is in."""

    name: str
    end: str = ""

    def __str__(self) -> str:
        return f"{self.end} {self.name}".strip()

    @property
    def road(self) -> Road:
        if self.end:
            return ROADS[self.end][self.name]
        return PULLED if self.name == Step.PULL.value else PLAIN


def states(moves: Iterable[Move]) -> list[str]:
    """All that a machine can be in, in the order of its picture."""
    names = (name for move in moves for name in (move.was, move.now))
    return [name for name in dict.fromkeys(names) if name != OVER]


STATES = {"source": states(source_states.MOVES), "target": states(target_states.MOVES)}
STEPS = tuple(Moment(step.value) for step in Step)
MACHINES = tuple(Moment(name, end) for end, names in STATES.items() for name in names)
