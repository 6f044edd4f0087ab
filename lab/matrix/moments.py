"""The moments at which the matrix injects a fault, and the kind of migration that reaches each.

A moment is a step of the migration, or a state of the source's or the target's state machine.
"""

from dataclasses import dataclass

from agent.migration import source_states, target_states
from agent.policies import DEFAULT_POLICY
from lab.simulation.operators import POST_COPY
from protocol.names import Step, Verify


@dataclass(frozen=True, slots=True)
class Road:
    """How to run a migration so that it reaches a given moment.

    `first_fault` names a row of the matrix that is injected beforehand, at `first_fault_step`.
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

STATES: dict[str, dict[str, tuple[type, Road]]] = {
    "source": {
        "Connecting": (source_states.Connecting, PLAIN),
        "Copying": (source_states.Copying, PLAIN),
        "Landing": (source_states.Landing, PLAIN),
        "Pausing": (source_states.Pausing, PLAIN),
        "Ready": (source_states.Ready, LEADERLESS),
        "Reconnecting": (source_states.Reconnecting, BROKEN),
        "GivenUp": (source_states.GivenUp, REFUSED),
        "SendingLast": (source_states.SendingLast, PLAIN),
        "Draining": (source_states.Draining, BUSY),
        "AwaitingState": (source_states.AwaitingState, PLAIN),
        "OpeningStorage": (source_states.OpeningStorage, PLAIN),
        "Deciding": (source_states.Deciding, PLAIN),
        "Consenting": (source_states.Consenting, LEFT_ALONE),
        "Leaving": (source_states.Leaving, PLAIN),
        "Listing": (source_states.Listing, PULLED),
        "Digesting": (source_states.Digesting, PULLED_VERIFIED),
        "Serving": (source_states.Serving, PULLED),
    },
    "target": {
        "Reserving": (target_states.Reserving, PLAIN),
        "Listening": (target_states.Listening, PLAIN),
        "Receiving": (target_states.Receiving, PLAIN),
        "AwaitingSource": (target_states.AwaitingSource, BROKEN),
        "GivenUp": (target_states.GivenUp, REFUSED),
        "Digesting": (target_states.Digesting, PLAIN),
        "Received": (target_states.Received, PLAIN),
        "Gathering": (target_states.Gathering, SAMPLED),
        "Opening": (target_states.Opening, PLAIN),
        "Preparing": (target_states.Preparing, UNVERIFIED),
        "Prepared": (target_states.Prepared, PLAIN),
        "Resuming": (target_states.Resuming, PLAIN),
        "Clearing": (target_states.Clearing, CANCELLED),
        "Pulling": (target_states.Pulling, PULLED),
    },
}
"""By end and moment name: the state class, and the setup that reaches it.

The names appear in `hvlab sim --matrix --json` and must not change when a class is renamed. Every
state needs an entry except `Done`, in which the state machine is discarded at once.
"""


@dataclass(frozen=True, slots=True)
class Moment:
    """A step, or with `end` ("source" or "target") a state of that end's state machine."""

    name: str
    end: str = ""

    def __str__(self) -> str:
        return f"{self.end} {self.name}".strip()

    @property
    def state_type(self) -> type | None:
        """The class of the state; None for a step."""
        return STATES[self.end][self.name][0] if self.end else None

    @property
    def road(self) -> Road:
        if self.end:
            return STATES[self.end][self.name][1]
        return PULLED if self.name == Step.PULL.value else PLAIN


STEPS = tuple(Moment(step.value) for step in Step)
MACHINES = tuple(Moment(name, end) for end, names in STATES.items() for name in names)
