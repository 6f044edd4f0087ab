"""Shared set-up for tests of `coordinator/store/rows.py`."""

from coordinator.store.rows import AttemptRow
from protocol.messages import RoundRecord
from protocol.migration_options import Compress, DirtyClearing, MigrationOptions
from protocol.names import (
    AttemptId,
    Decision,
    Epoch,
    Incarnation,
    NetworkName,
    NodeName,
    Outcome,
    Priority,
    Verify,
    VmName,
)
from tests.coordinator.migration.samples import PREDICTION

NODE = NodeName("a")
INCARNATION = Incarnation("a-1")
ATTEMPT = AttemptRow(
    AttemptId(3),
    VmName("sql01"),
    NODE,
    INCARNATION,
    NodeName("b"),
    Incarnation("b-1"),
    Epoch(4),
    "2008r2",
    Verify.SAMPLED,
    1.5,
    Decision.COMMITTED,
    Outcome.COMPLETED,
    "why",
    3.5,
    NetworkName("lan"),
    (RoundRecord(0, 1, 0, 2, 0.5, 3),),
    (("pause", 0.25),),
    True,
    2.5,
    MigrationOptions(
        4, Compress.AUTO, 3, 1 << 20, True, False, True, DirtyClearing.SENT, 118_000_000, 0.02
    ),
    ((NetworkName("lan"), 200_000_000),),
    Priority.HIGH,
    7.5,
    predicted=PREDICTION,
    because="node a is being drained",
    steps=(("S4", 0.5), ("S5", 0.75)),
    refusal="node-busy",
    cause="no-migration-network",
    memory_lost="lost",
    stopped_at_limit=True,
    fallback="post-copy-unavailable",
    preferred_network=NetworkName("migration"),
    unreached_bytes_per_s=1.2e9,
    asked_clock_step_s=60.0,
    ended_clock_step_s=-60.0,
)
