"""Messages for sampling a guest's writes and predicting the cost of migrating it."""

from dataclasses import dataclass

from protocol.messages.header import Header
from protocol.migration_options import DEFAULT_MIGRATION_OPTIONS, MigrationOptions
from protocol.names import Epoch, VmName


@dataclass(frozen=True, slots=True)
class Spread:
    """An uncertain quantity: its likely value and its lower and upper bounds."""

    likely: float
    least: float
    most: float


@dataclass(frozen=True, slots=True)
class Savings:
    """The expected reduction of non-zero page data, based on earlier migrations of the VM.

    - `cached_share`: fraction of the first round's pages that the target has cached.
    - `compressed_share`: compressed size as a fraction of the original; None to measure a sample.
    - `delta_share`: fraction of that which remains after delta encoding in later rounds.
    - `page_s`: minimum time per page, however little of it is sent.
    """

    cached_share: Spread
    compressed_share: Spread | None
    delta_share: Spread
    page_s: Spread


@dataclass(frozen=True, slots=True)
class PathEstimate:
    """An estimate of the path to the target, from the earlier migrations described by `basis`.

    `pass_s` is the fixed overhead per round, `setup_s` the time before the first round and after
    the last, and `switch_s` the blackout excluding the last pages. `savings` is None if unknown.
    """

    wire_bytes_per_s: Spread
    pass_s: Spread
    setup_s: Spread
    switch_s: Spread
    basis: str
    savings: Savings | None = None


@dataclass(frozen=True, slots=True)
class Window:
    """The number of distinct pages that the guest wrote within `seconds`."""

    seconds: float
    pages: Spread


@dataclass(frozen=True, slots=True)
class SampleWrites(Header):
    """Sample the guest's writes in windows of up to `longest_s`, and predict its migration.

    Predicts for each of `policies`, or for all if empty. `known` holds earlier samples, used for
    windows longer than can be measured now. The reply is `WritesForecast` with the same `request`.

    With a negative `request` it asks for a memory map instead; see memory_maps.py.
    """

    request: int
    vm: VmName
    epoch: Epoch
    policies: tuple[str, ...]
    path: PathEstimate
    longest_s: float
    options: MigrationOptions = DEFAULT_MIGRATION_OPTIONS
    known: tuple[Window, ...] = ()
    is_brief: bool = False
    """Do not repeat the windows, because a drain waits for the reply."""


@dataclass(frozen=True, slots=True)
class Figure:
    """A predicted value.

    `least` and `most` reflect the spread of the measurements. `limit` is a hard upper bound that
    follows from the policy's stop rules.
    """

    likely: float
    least: float
    most: float
    limit: float


@dataclass(frozen=True, slots=True)
class Forecast:
    """The predicted migration under one policy.

    `rounds` includes the final stop-and-copy round. `ends_by_itself` is false if only a limit ended
    pre-copy. `first_dirty_pages` is the number of pages dirtied during the first round.
    """

    policy: str
    rounds: Figure
    wire_bytes: Figure
    total_s: Figure
    blackout_s: Figure
    reason: str
    ends_by_itself: bool = True
    first_dirty_pages: float = 0.0


@dataclass(frozen=True, slots=True)
class WritesForecast(Header):
    """The samples and predictions, or the `reason` why sampling failed.

    `zero_share` is the fraction of zero pages, and `compressed_share` the compressed size of the
    others as a fraction of the original. `cost_s` is the time that the node spent scanning.
    """

    request: int
    vm: VmName
    epoch: Epoch
    windows: tuple[Window, ...] = ()
    zero_share: float = 0.0
    compressed_share: float = 1.0
    forecasts: tuple[Forecast, ...] = ()
    cost_s: float = 0.0
    reason: str = ""


RECORDING_INTERVAL_S_MIN, RECORDING_S_MAX = 0.005, 3600.0


@dataclass(frozen=True, slots=True)
class RecordWrites(Header):
    """Start to record which pages the guest writes. The reply is `WritesRecorded`."""

    request: int
    vm: VmName
    epoch: Epoch
    interval_s: float
    duration_s: float


@dataclass(frozen=True, slots=True)
class ReadRecording(Header):
    """Return a recording's text from `offset` on, and forget what precedes it.

    `stop` ends the recording early. The reply is `WritesRecorded`.
    """

    request: int
    recording: str
    offset: int
    stop: bool


@dataclass(frozen=True, slots=True)
class WritesRecorded(Header):
    """A part of the text of protocol/traces/recording.py, or without `recording` a refusal.

    `is_complete` says that all text has been read. `reason` then says why it ended early, if so.
    """

    request: int
    recording: str = ""
    text: bytes = b""
    is_complete: bool = False
    reason: str = ""
