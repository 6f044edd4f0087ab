"""Request and response models of migration and drain forecasts."""

from typing import Annotated

from pydantic import Field

from coordinator.io.api.schemas.base import Answered
from coordinator.io.api.schemas.requests import Body, Bytes, Count, Name, PolicyName, Rate, Seconds
from coordinator.requests import WINDOW_S_MAX
from protocol.migration_options import Compress, Marking

Window = Annotated[Seconds, Field(gt=0, le=WINDOW_S_MAX)]


class EstimateBody(Body):
    to: Name | None = Field(
        None, description="the name of another node that is Up; without it placement chooses"
    )
    policy: PolicyName | None = Field(
        None, description="the name of a policy, such as 2008r2; without it all are looked at"
    )
    window: Window | None = Field(
        None,
        description="how long the guest is watched at most, such as 10s; else as long as the first"
        " pass will take, 1 to 5 s",
    )
    streams: Count | None = Field(None, description="how many connections carry pages, 1 to 16")
    compress: Compress | None = Field(None, description="off, auto or zstd")
    level: Count | None = Field(None, description="of zstd, 1 to 19")
    delta: Bytes | None = Field(None, description="memory for what was sent, such as 64MiB")
    kept: bool | None = Field(None, description="true or false")
    checksum: bool | None = Field(None, description="true or false")
    encrypt: bool | None = Field(None, description="true or false")
    marking: Marking | None = Field(None, description="round, sent or peek")
    rate: Rate | None = Field(None, description="such as 118MB/s; 0 for no limit")
    downtime: Seconds | None = Field(None, description="the pause to aim at, such as 20ms")


# ---- Responses


class Spread(Answered):
    likely: float
    least: float
    most: float


class Figure(Spread):
    limit: float = Field(description="what the policy's own rules allow at most")


class Savings(Answered):
    """What need not travel, by what was saved before; null where nothing tells."""

    kept_share: Spread = Field(description="of the first round's pages, what the target has")
    packed_share: Spread | None = Field(description="what compressing left of the others' bytes")
    delta_share: Spread = Field(description="what travels of it in later rounds")


class Point(Answered):
    """How much the guest wrote within so many seconds, each page counted once."""

    seconds: float
    bytes: float
    least_bytes: float
    most_bytes: float


class Forecast(Answered):
    """A migration by one policy."""

    policy: str
    rounds: Figure = Field(description="the last one, with the guest stopped, is among them")
    wire_bytes: Figure
    total_s: Figure
    blackout_s: Figure
    reason: str = Field(description="why the guest would be stopped")
    ends_by_itself: bool = Field(description="false: nothing but a bound ends the rounds")


class Estimate(Answered):
    vm: str
    source: str
    target: str | None = Field(description="null: no node has room for it now")
    basis: str = Field(description="where the speed of the wire is known from")
    wire_bytes_per_s: Spread
    zero_share: float
    packed_share: float = Field(description="what compressing leaves of the pages' bytes")
    savings: Savings | None = Field(description="null: every page travels as it is")
    curve: list[Point]
    cost_s: float = Field(description="how long the looks at its memory took")
    policies: list[Forecast]


class Moving(Forecast):
    vm: str
    target: str


class Staying(Answered):
    vm: str
    reason: str


class DrainEstimate(Answered):
    """What moving all VMs away from a node would cost."""

    node: str
    at_once: int
    order: list[str]
    vms: list[Moving]
    stay: list[Staying]
    total_s: Figure


class Predicted(Answered):
    """What was foretold of an attempt. `bounds` are least, most and limit of each figure."""

    policy: str
    rounds: float
    wire_bytes: float
    total_s: float
    blackout_s: float
    bounds: dict[str, list[float]]
    wire_bytes_per_s: float
    basis: str
    savings: Savings | None
    curve: list[list[float]] = Field(description="seconds, and bytes written within them")
    reason: str
    ends_by_itself: bool


class Explained(Answered):
    """How far off the forecast was; ratios are what was, in parts of what was reckoned with."""

    within_bounds: bool
    outside: list[str]
    errors: dict[str, float]
    goodput_ratio: float
    dirtying_ratio: float
    travelled_ratio: float = Field(description="of the bytes of the first round's pages")
    cpu_share: float
    sentence: str
