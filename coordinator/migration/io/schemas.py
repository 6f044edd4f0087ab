"""Request and response models for migration attempts and their progress."""

from typing import Annotated, Literal

from pydantic import Field

from coordinator.io.api.models import (
    Answered,
    Body,
    Bytes,
    Count,
    Limit,
    LongName,
    Name,
    Query,
    Rate,
    Seconds,
    VhdPath,
)
from coordinator.migration.io.forecast_schemas import PolicyName
from protocol.migration_options import Compress, DirtyClearing
from protocol.names import Priority, Verify


class MemoryMap(Answered):
    """The state of a migrating VM's memory, in at most 1,024 cells in address order.

    Memory that is not `unused`, `not_sent` or `dirty` is up to date on the target.
    """

    attempt: int
    round: int = Field(description="the round in progress; 0 is the first")
    post_copy: bool = Field(description="the guest runs on the target, which fetches the rest")
    age_s: float = Field(description="time since the source computed this map")
    memory_bytes: int
    not_sent_bytes: int = Field(description="memory that the first round has yet to reach")
    dirty_bytes: int = Field(description="memory that was written since and must be sent again")
    round_s: float = Field(description="duration of the pre-copy round so far; 0 outside of one")
    round_sent_bytes: int = Field(description="memory that was sent in that time")
    round_written_bytes: int = Field(description="distinct memory that the guest wrote meanwhile")
    cell_bytes: int = Field(description="memory per cell; the last cell may have less")
    not_sent: list[int] = Field(description="percentage of each cell; at least 1 if any page is")
    dirty: list[int] = Field(description="percentage of each cell; at least 1 if any page is")
    unused_bytes: int = Field(description="memory that is not in use, and is not transferred")
    unused: list[int] = Field(description="percentage of each cell; at least 1 if any page is")


DEFAULT_ATTEMPT_LIMIT = 100


class MigrateBody(Body):
    to: Name | None = Field(
        None, description="the name of another node that is Up (default: chosen automatically)"
    )
    policy: PolicyName = Field(
        "2008r2", description="a policy name such as 2008r2, or NAME:parameter=VALUE,..."
    )
    verify: Verify = Field(Verify.OFF, description="off, sampled or full")
    streams: Count | None = Field(
        None,
        description="the number of parallel connections, 1 to 16 (this and the other transfer "
        "options default to the cluster's settings)",
    )
    compress: Compress | None = Field(None, description="off, auto or zstd")
    level: Count | None = Field(None, description="a zstd compression level, 1 to 19")
    delta: Bytes | None = Field(
        None,
        description="a cache size for delta encoding of re-sent pages, such as 64MiB, or 0 for "
        "none",
    )
    reuse: bool | None = Field(
        None, description="true or false; true skips pages that the target has cached"
    )
    checksum: bool | None = Field(
        None, description="true or false; true adds a checksum to every batch"
    )
    encrypt: bool | None = Field(
        None, description="true or false; true encrypts all traffic between the two nodes"
    )
    stripe: bool | None = Field(
        None, description="true or false; true spreads the streams over all reachable networks"
    )
    clear_dirty: DirtyClearing | None = Field(
        None, description="round, sent or peek (when dirty bits are cleared)"
    )
    rate: Rate | None = Field(
        None,
        description="a rate limit for all streams together, such as 118MB/s, or 0 for none",
    )
    downtime: Seconds | None = Field(None, description="a downtime target such as 20ms")
    priority: Priority | None = Field(
        None,
        description="high, medium or low; with a priority the migration is queued instead of "
        "refused while others are in progress",
    )
    storage: VhdPath | None = Field(
        None,
        description="a shared volume or a folder of the target, such as hv2:/VMs, to which the "
        "VM's files move with it (default: they stay)",
    )
    disk_paths: dict[str, VhdPath] = Field(
        {}, description="with `storage`, new paths of its disks, as for a storage move"
    )


class AttemptsQuery(Query):
    vm: LongName | None = Field(None, description="the name of a VM")
    outcome: Literal["completed", "failed", "cancelled", "refused", "memory-lost"] | None = Field(
        None, description="completed, failed, cancelled, refused or memory-lost"
    )
    before: Annotated[int, Field(ge=1, le=10**9)] | None = Field(
        None, description="the number of the last attempt received; only lower ones are listed"
    )
    limit: Limit = DEFAULT_ATTEMPT_LIMIT


class LimitBody(Body):
    rate: Rate = Field(description="a rate limit such as 118MB/s, or 0 for none")


class Asked(Answered):
    attempt: int
