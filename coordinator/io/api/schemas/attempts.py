"""What is answered of migrations over HTTP: the record of an attempt, and how far it is."""

from pydantic import Field

from coordinator.io.api.schemas.base import Answered
from coordinator.io.api.schemas.forecast import Explained, Predicted
from protocol.migration_options import Compress, Marking
from protocol.names import Outcome, Priority, Verify


class Round(Answered):
    round: int
    pages: int
    zero_pages: int
    wire_bytes: int
    seconds: float
    dirty_pages_at_end: int
    packed_pages: int = Field(description="that were compressed")
    delta_pages: int = Field(description="of which only the difference travelled")
    kept_pages: int = Field(description="that the target still had")
    left_pages: int = Field(description="that were written again, and left for the next round")
    cpu_s: float = Field(description="of the threads that sent it")
    throttle: float = Field(description="the share of its time that was taken from the guest")
    resumed: int = Field(description="times that its connection broke and was made again")
    stood_s: float = Field(description="in which nothing travelled, and that are not in seconds")
    resumed_over: str | None = Field(description="the network on which it was made again at last")
    awaited_pages: int = Field(description="before which the guest stood, in the pull of post-copy")
    median_wait_s: float = Field(description="within which half of those came")
    p99_wait_s: float = Field(description="within which 99 of 100 of them came")
    nic_bytes: int | None = Field(
        description="of anything that left through the same NIC meanwhile; null: nobody can tell"
    )


class Travel(Answered):
    """How its pages travel."""

    streams: int
    compress: Compress
    level: int
    delta_bytes: int
    kept: bool
    checked: bool
    stripe: bool = Field(description="over as many networks as answer")
    marking: Marking
    rate_bytes_per_s: int = Field(description="the least limit that applies; 0: none does")
    downtime_s: float
    encrypted: bool = Field(description="all that the two nodes tell each other")


class Live(Answered):
    step: str
    round: int | None
    pages_sent: int
    pages_total: int
    seconds: float


class Attempt(Answered):
    attempt: int
    vm: str
    source: str
    target: str | None
    network: str | None
    outcome: Outcome | None
    reason: str
    total_s: float | None
    blackout_s: float | None = Field(
        description="the sum of its parts; null until the source has told its own"
    )
    blackout: dict[str, float]
    rounds: list[Round]
    wire_bytes: int
    goodput_bytes_per_s: float
    verified: bool | None
    waited_s: float = Field(description="how long a copied guest ran on for want of a coordinator")
    predicted: Predicted | None = Field(description="null: nothing was foretold")
    explained: Explained | None = Field(description="null until it is over, or nothing to explain")
    policy: str
    verify: Verify
    travel: Travel
    priority: Priority | None = Field(description="of one that could wait; null: it could not")
    queued_s: float = Field(description="how long it waited before it began")
    decision: str
    state: str = Field(description="Queued, then those of the machine, and Closed at last")
    asked_at: float
    ended_at: float | None
    because: str = Field(description="why it was asked for; empty: an operator did")
    steps: dict[str, float] = Field(
        description="seconds from its beginning until the coordinator heard of each step"
    )
    live: Live | None = Field(description="how far it is; null once it is over")
