"""The moments at which the matrix injects a fault, and the kind of migration that reaches each.

A moment is a step of the migration, or a state of the source's or the target's state machine.
"""

from dataclasses import dataclass

from agent.migration import source_states, target_states
from agent.policies import DEFAULT_POLICY
from protocol.names import Step, Verify
from tests.rigs.sim.load import POST_COPY


@dataclass(frozen=True, slots=True)
class MigrationSetup:
    """How to run a migration so that it reaches a given moment.

    `first_fault` names a row of the matrix that is injected beforehand, at `first_fault_step`.
    """

    policy: str = DEFAULT_POLICY
    verify: Verify = Verify.FULL
    first_fault_step: Step | None = None
    first_fault: str = ""


PLAIN = MigrationSetup()
UNVERIFIED = MigrationSetup(verify=Verify.OFF)
SAMPLED = MigrationSetup(verify=Verify.SAMPLED)
POSTCOPY = MigrationSetup(POST_COPY, Verify.OFF)
POSTCOPY_VERIFIED = MigrationSetup(POST_COPY)
CONNECTION_RESET = MigrationSetup(
    first_fault_step=Step.FIRST_ROUND, first_fault="network: reset-connection"
)
STORAGE_FAILURE = MigrationSetup(
    first_fault_step=Step.RESERVE, first_fault="target: storage-fails, 9 s"
)
CANCELLED = MigrationSetup(first_fault_step=Step.FIRST_ROUND, first_fault="operators: cancel")
NO_LEADER_IN_PRECOPY = MigrationSetup(
    first_fault_step=Step.FIRST_ROUND, first_fault="coordinator: kill-coordinator, 9 s"
)
NO_LEADER_IN_SWITCHOVER = MigrationSetup(
    first_fault_step=Step.PAUSE, first_fault="coordinator: kill-coordinator, 9 s"
)
SLOW_DISK = MigrationSetup(
    verify=Verify.OFF, first_fault_step=Step.FIRST_ROUND, first_fault="san: slow-san, 9 s"
)

STATES: dict[str, dict[str, tuple[type, MigrationSetup]]] = {
    "source": {
        "Connecting": (source_states.Connecting, PLAIN),
        "Copying": (source_states.Copying, PLAIN),
        "Landing": (source_states.AwaitingRoundAck, PLAIN),
        "Pausing": (source_states.Pausing, PLAIN),
        "Ready": (source_states.ReadyToPause, NO_LEADER_IN_PRECOPY),
        "Reconnecting": (source_states.Reconnecting, CONNECTION_RESET),
        "GivenUp": (source_states.AbortedLocally, STORAGE_FAILURE),
        "SendingLast": (source_states.SendingLastPages, PLAIN),
        "Draining": (source_states.Draining, SLOW_DISK),
        "AwaitingState": (source_states.AwaitingStateAck, PLAIN),
        "OpeningStorage": (source_states.OpeningStorage, PLAIN),
        "Deciding": (source_states.AwaitingDecision, PLAIN),
        "Consenting": (source_states.ReadyToCommit, NO_LEADER_IN_SWITCHOVER),
        "Leaving": (source_states.CleaningUp, PLAIN),
        "Listing": (source_states.PreparingPostcopy, POSTCOPY),
        "Digesting": (source_states.Digesting, POSTCOPY_VERIFIED),
        "Serving": (source_states.ServingPages, POSTCOPY),
    },
    "target": {
        "Reserving": (target_states.Reserving, PLAIN),
        "Listening": (target_states.Listening, PLAIN),
        "Receiving": (target_states.Receiving, PLAIN),
        "AwaitingSource": (target_states.AwaitingSource, CONNECTION_RESET),
        "GivenUp": (target_states.AbortedLocally, STORAGE_FAILURE),
        "Digesting": (target_states.Digesting, PLAIN),
        "Received": (target_states.Received, PLAIN),
        "Gathering": (target_states.AwaitingLastPages, SAMPLED),
        "Opening": (target_states.OpeningDisks, PLAIN),
        "Preparing": (target_states.OpeningDisksEarly, UNVERIFIED),
        "Prepared": (target_states.Prepared, PLAIN),
        "Resuming": (target_states.Resuming, PLAIN),
        "Clearing": (target_states.RollingBack, CANCELLED),
        "Pulling": (target_states.FetchingPages, POSTCOPY),
    },
}
"""By end and moment name: the state class, and the setup that reaches it.

The names appear in `sim --matrix --json` and must not change when a class is renamed. Every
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
    def setup(self) -> MigrationSetup:
        if self.end:
            return STATES[self.end][self.name][1]
        return POSTCOPY if self.name == Step.PULL.value else PLAIN


STEP_MOMENTS = tuple(Moment(step.value) for step in Step)
STATE_MOMENTS = tuple(Moment(name, end) for end, names in STATES.items() for name in names)
