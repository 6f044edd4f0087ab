"""Request and response models of migration and drain forecasts."""

from typing import Annotated

from pydantic import Field

from coordinator.io.api.derived_models import DERIVED
from coordinator.io.api.models import Answered, Body, Bytes, Count, Name, Rate, Seconds
from protocol.api.attempts import COPY, SETUP, Figure, Savings, Spread
from protocol.messages.forecasts import RECORDING_INTERVAL_S_MIN, RECORDING_S_MAX
from protocol.migration_options import Compress, DirtyClearing

WINDOW_S_MAX = 30.0
Window = Annotated[Seconds, Field(gt=0, le=WINDOW_S_MAX)]


POLICY_CHARS_MAX = 256
"""For a policy name including its parameters."""
PolicyName = Annotated[str, Field(min_length=1, max_length=POLICY_CHARS_MAX)]


class EstimateBody(Body):
    to: Name | None = Field(
        None, description="the name of another node that is Up (default: chosen automatically)"
    )
    policy: PolicyName | None = Field(
        None, description="a policy name such as 2008r2 (default: all policies)"
    )
    window: Window | None = Field(
        None,
        description="the maximum time to sample the guest, such as 10s (default: the predicted "
        "length of the first round, 1 to 5 s)",
    )
    streams: Count | None = Field(None, description="the number of parallel connections, 1 to 16")
    compress: Compress | None = Field(None, description="off, auto or zstd")
    level: Count | None = Field(None, description="a zstd compression level, 1 to 19")
    delta: Bytes | None = Field(None, description="a cache size for delta encoding, such as 64MiB")
    reuse: bool | None = Field(
        None, description="true or false; true skips pages that the target has cached"
    )
    checksum: bool | None = Field(
        None, description="true or false; true adds a checksum to every batch"
    )
    encrypt: bool | None = Field(
        None, description="true or false; true encrypts all traffic between the two nodes"
    )
    clear_dirty: DirtyClearing | None = Field(
        None, description="round, sent or peek (when dirty bits are cleared)"
    )
    rate: Rate | None = Field(None, description="a rate limit such as 118MB/s, or 0 for none")
    downtime: Seconds | None = Field(None, description="a downtime target such as 20ms")


class RecordBody(Body):
    duration: Annotated[Seconds, Field(gt=0, le=RECORDING_S_MAX)] = Field(
        10.0, description="a time such as 10s, at most 60min"
    )
    interval: Annotated[Seconds, Field(ge=RECORDING_INTERVAL_S_MIN, le=RECORDING_S_MAX)] = Field(
        0.05, description="a time between scans such as 50ms, at least 5ms"
    )


class ReadRecordBody(Body):
    recording: str = Field(pattern="^[0-9a-f]{16}$", description="the id that the start returned")
    offset: int = Field(0, ge=0, lt=2**31, description="the number of characters read so far")
    stop: bool = Field(False, description="true or false; true ends the recording now")


# ---- Responses


class Point(Answered):
    """Memory dirtied within `seconds`, counting each page once."""

    seconds: float
    bytes: float
    least_bytes: float
    most_bytes: float


class ForecastFigures(Answered):
    policy: str
    rounds: Annotated[Figure, DERIVED] = Field(
        description="including the final round, in which the guest is paused"
    )
    wire_bytes: Annotated[Figure, DERIVED]
    total_s: Annotated[Figure, DERIVED]
    blackout_s: Annotated[Figure, DERIVED]
    reason: str = Field(description="why pre-copy would end")
    ends_by_itself: bool = Field(
        description="false if pre-copy does not converge and only a limit ends it"
    )


class Forecast(ForecastFigures):
    """The prediction for one policy."""

    copy_s: float = Field(description=COPY)


class Estimate(Answered):
    vm: str
    source: str
    target: str | None = Field(description="null if no node has enough free memory")
    basis: str = Field(description="the source of the throughput estimate")
    wire_bytes_per_s: Annotated[Spread, DERIVED]
    zero_share: float
    compressed_share: float = Field(description="compressed size of the pages, as a fraction")
    savings: Annotated[Savings | None, DERIVED] = Field(
        description="null if every page is sent in full"
    )
    curve: list[Point]
    cost_s: float = Field(description="time spent scanning the guest's memory")
    setup_s: Annotated[Spread, DERIVED] = Field(description=SETUP)
    policies: list[Forecast]


class Moving(ForecastFigures):
    vm: str
    target: str


class Staying(Answered):
    vm: str
    reason: str


class DrainEstimate(Answered):
    """The predicted cost of migrating all VMs off a node."""

    node: str
    concurrent_migrations: int
    order: list[str]
    vms: list[Moving]
    stay: list[Staying]
    not_live: dict[str, str] = Field(
        {}, description="the type of each move that is not in the total"
    )
    total_s: Annotated[Figure, DERIVED]


class RecordingPart(Answered):
    node: str = Field(description="the node that has the recording")
    recording: str
    text: str = Field(description="the next part of the recording's lines")
    complete: bool = Field(description="the recording has ended, and all its text has been read")
    reason: str = Field(description="why a complete recording ended early; otherwise empty")
