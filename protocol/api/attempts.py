"""Responses about migration attempts."""

from typing import Annotated, Literal, TypedDict

from protocol.api.fields import Default
from protocol.migration_options import Compress, DirtyClearing
from protocol.names import NetworkName, Outcome, Priority, Verify

COPY = "the part of the total time that the rounds and the switchover take"
SETUP = "the rest of the total time: reserving memory, connecting and cleaning up"


class Spread(TypedDict):
    likely: float
    least: float
    most: float


class Figure(Spread):
    limit: Annotated[float, "the upper bound that the policy's rules impose"]


class Savings(TypedDict):
    """Expected savings in transferred bytes, based on earlier migrations; null where there is no
    data.
    """

    cached_share: Annotated[Spread, "fraction of the first round's pages cached on the target"]
    compressed_share: Annotated[Spread | None, "compressed size of the other pages, as a fraction"]
    delta_share: Annotated[Spread, "fraction of that size sent in later rounds"]


class Predicted(TypedDict):
    """The prediction for an attempt. `bounds` gives least, most and limit for each figure."""

    policy: str
    rounds: float
    wire_bytes: float
    total_s: float
    blackout_s: float
    bounds: dict[str, list[float]]
    copy_s: Annotated[float, COPY]
    setup_s: Annotated[Spread, SETUP]
    wire_bytes_per_s: float
    basis: str
    savings: Savings | None
    curve: Annotated[list[list[float]], "pairs of seconds and bytes dirtied within them"]
    reason: str
    ends_by_itself: bool


class Explained(TypedDict):
    """The measured result compared with the prediction. Ratios are measured / predicted."""

    within_bounds: bool
    outside: list[str]
    errors: dict[str, float]
    copy_s: Annotated[float, f"as measured, {COPY}"]
    setup_s: Annotated[float, f"as measured, {SETUP}"]
    goodput_ratio: float
    dirtying_ratio: float
    first_round_ratio: Annotated[float, "for the bytes sent in the first round"]
    cpu_share: float
    message: str


RoundPhase = Literal["pre-copy", "cut-short", "paused", "post-copy"]


class Round(TypedDict):
    round: int
    phase: Annotated[
        RoundPhase,
        "the guest ran on the source (cut-short: until an abort), was paused, or ran on the target",
    ]
    dirty_bytes_per_s: Annotated[
        float | None, "what the guest wrote, counting each page once; null if it was not measured"
    ]
    pages: int
    zero_pages: int
    wire_bytes: int
    seconds: float
    dirty_pages_at_end: int
    compressed_pages: Annotated[int, "pages sent compressed"]
    delta_pages: Annotated[int, "pages sent as deltas"]
    cached_pages: Annotated[int, "pages skipped because the target had them cached"]
    deferred_pages: Annotated[
        int, "pages deferred to the next round because they were dirtied again"
    ]
    cpu_s: Annotated[float, "CPU time of the sender threads"]
    throttle: Annotated[float, "fraction of CPU time taken from the guest"]
    resumed: Annotated[int, "number of reconnects"]
    stalled_s: Annotated[float, "time stalled while reconnecting; not included in `seconds`"]
    resumed_over: Annotated[NetworkName | None, "the network of the last reconnect"]
    faulted_pages: Annotated[int, "post-copy: pages that the guest had to wait for"]
    median_wait_s: Annotated[float, "post-copy: median wait for such a page"]
    p99_wait_s: Annotated[float, "post-copy: 99th percentile of that wait"]
    nic_bytes: Annotated[
        int | None, "all bytes sent through the same NIC during the round; null if unknown"
    ]
    compared_pages: Annotated[
        int, "pages compared with a copy to find the dirty ones; 0 with another tracker"
    ]
    compare_s: Annotated[float, "the time of that comparison; not included in `seconds`"]
    resent_bytes: Annotated[
        int, "the part of `wire_bytes` that changed in a buffer or was lost, and was sent again"
    ]
    round_trip_s: Annotated[float | None, "between source and target; null if it was not measured"]
    guest_wait_s: Annotated[
        float | None, "post-copy: total time that the guest waited for pages; null if unknown"
    ]
    overlap_s: Annotated[
        float, "the wait for the acknowledgement while the source had gone on; not in `seconds`"
    ]


class TransferOptions(TypedDict):
    """The transfer options of a migration."""

    streams: int
    compress: Annotated[str, Compress]
    level: int
    delta_bytes: int
    reuse: bool
    checked: bool
    stripe: Annotated[bool, "streams are spread over all reachable networks"]
    clear_dirty: Annotated[str, DirtyClearing]
    rate_bytes_per_s: Annotated[int, "the lowest applicable rate limit; 0 for none"]
    downtime_s: float
    encrypted: Annotated[bool, "all traffic between the two nodes is encrypted"]


class MissedDowntime(TypedDict):
    """A blackout that was longer than its target."""

    target_s: float
    cause: Annotated[
        str, "round-trip, scan, or the longest part of the blackout, such as last-pages or commit"
    ]
    message: str


class MachineLimit(TypedDict):
    """The payload rates of a migration that lacked the processor time to fill its link."""

    reached_bytes_per_s: Annotated[float, "in its largest round"]
    link_bytes_per_s: Annotated[
        float,
        "what the topology's links allow, divided among concurrent migrations, or the migration's "
        "own limit if that is lower",
    ]


class Live(TypedDict):
    step: str
    round: int | None
    pages_sent: int
    pages_total: int
    fraction: Annotated[float, "the estimated share that is done, from 0 to 0.99"]
    seconds: float


class AttemptRecord(TypedDict):
    """The fields that come from the attempt's row."""

    attempt: int
    vm: str
    source: str
    target: str | None
    network: str | None
    preferred_network: Annotated[
        str | None, "the network that it would take if all networks worked; null if unknown"
    ]
    outcome: Annotated[str | None, Outcome, "null for as long as it can still change"]
    hresult: Annotated[
        str | None,
        Default(None),
        "the Windows error of an attempt that did not complete: 0x800700AA",
    ]
    reason: str
    stopped_at_limit: Annotated[
        bool,
        "pre-copy did not converge, but ended at a limit or for lack of progress; false in records "
        "of releases up to 0.9.0",
    ]
    memory_lost: Annotated[
        str,
        "why the guest was lost after the commit; empty if it was not. The outcome is then "
        "memory-lost, and the VM has to start again",
    ]
    fallback: Annotated[
        str,
        "empty, except in records of releases up to 0.9.0: post-copy-unavailable if the policy "
        "chose post-copy, but the switchover was that of pre-copy",
    ]
    total_s: float | None
    blackout_s: Annotated[
        float | None,
        "the sum of the parts in `blackout`; null until the source has reported its parts",
    ]
    blackout: dict[str, float]
    missed_downtime: Annotated[
        MissedDowntime | None, "null unless `blackout_s` is known and exceeds the downtime target"
    ]
    machine_limit: Annotated[
        MachineLimit | None, "null unless the machine, and not the link, was the limit"
    ]
    rounds: list[Round]
    wire_bytes: int
    goodput_bytes_per_s: float
    verified: bool | None
    waited_s: Annotated[
        float, "time spent waiting for a coordinator after copying, with the guest running"
    ]
    predicted: Annotated[Predicted | None, "the prediction; null if there is none"]
    explained: Annotated[
        Explained | None,
        "comparison with the prediction; null unless the migration completed and had one",
    ]
    policy: str
    verify: Annotated[str, Verify]
    transfer_options: TransferOptions
    priority: Annotated[str | None, Priority, "queue priority; null if queueing was not requested"]
    queued_s: Annotated[float, "time spent in the queue"]
    decision: str
    asked_at: float
    ended_at: float | None
    asked_clock_step_s: Annotated[float, "the sum of the wall clock's steps until `asked_at`"]
    ended_clock_step_s: Annotated[float, "the sum of the wall clock's steps until `ended_at`"]
    because: Annotated[str, "why the cluster started it; empty if an operator did"]
    steps: Annotated[
        dict[str, float],
        "for each step, seconds from the start until the coordinator learned of it",
    ]


class Attempt(AttemptRecord):
    state: Annotated[
        str,
        "Queued, Open, Reserving, Transferring (copying memory), Deciding, Settled, Reconciling or "
        "Closed",
    ]
    live: Annotated[Live | None, "current progress; null once the attempt has ended"]


class MigrationInStatus(TypedDict):
    attempt: int
    vm: str
    source: str
    target: str | None
    state: str
