import dataclasses
from dataclasses import replace
from typing import Any

import pytest

from coordinator.store.cache import StoreCache
from coordinator.store.checkpoint_rows import Checkpoints, Worker
from coordinator.store.core_rows import CoreGroupRow
from coordinator.store.dropped_members import DropCause, DroppedMember
from coordinator.store.interface import pack, unpack
from coordinator.store.move_rows import StorageMove
from coordinator.store.network_rows import NetworkRow
from coordinator.store.queue_rows import QueuedRow
from coordinator.store.rows import (
    ClusterRow,
    CounterRow,
    Drain,
    HotPlug,
    NodeRow,
    Rollback,
    ViewRow,
    VmPhase,
    VmRow,
    attempt_key,
    event_key,
    vm_key,
)
from coordinator.store.rule_rows import Reservation, Waiting
from coordinator.store.tombstones import DeletedRow
from coordinator.store.transfer_rows import Transfer
from coordinator.store.vhd_rows import Mount
from protocol.checkpoints.jobs import Job, JobKind
from protocol.checkpoints.tree import Checkpoint, Tree
from protocol.migration_options import MigrationOptions
from protocol.names import (
    AttemptId,
    ClusterId,
    Decision,
    Endpoint,
    Epoch,
    Fill,
    Incarnation,
    Member,
    NetworkName,
    NodeName,
    Outcome,
    Priority,
    ResourceState,
    SavedState,
    Term,
    Timing,
    Verify,
    View,
    ViewNumber,
    VmName,
    VmSpec,
    VolumeName,
    VoteConfig,
    Workload,
)
from protocol.processors import DEFAULT_PROCESSOR
from protocol.vm_settings.table import StoredSettings
from tests.support.coordinator.store_rows import ATTEMPT, INCARNATION, NODE

VIEW = View(
    ViewNumber(7),
    (Member(NODE, INCARNATION, Endpoint(((NetworkName("lan"), "127.0.0.1"),), 1, 2)),),
    VoteConfig(3, ((NODE, 1), (NodeName("b"), 1))),
)
MOVED = VmSpec(8192, Workload("idle"), Fill.FILES, 9)
MOVE = StorageMove(
    2,
    VolumeName("Volume2"),
    MOVED,
    Epoch(4),
    INCARNATION,
    9.0,
    Decision.ABORTED,
    Outcome.CANCELLED,
    "r",
    10.0,
    11.0,
)
CHECKPOINT = Checkpoint(
    7, "one", 1.5, VmSpec(4096, Workload("idle"), Fill.ZERO, 9, processor=DEFAULT_PROCESSOR)
)
VM = VmRow(
    VmName("sql01"),
    VmSpec(
        8192,
        Workload("hotspot", 5, 4096),
        Fill.FILES,
        9,
        compatible=True,
        processor=DEFAULT_PROCESSOR,
        saved=SavedState(Epoch(3), NODE),
        folder="old",
    ),
    NODE,
    INCARNATION,
    Epoch(4),
    True,
    True,
    AttemptId(3),
    "f",
    "w",
    MOVE,
    saves=True,
    transfer=Transfer(2, "/srv", True, NODE, INCARNATION, 1.5, Outcome.FAILED, "no room", 3.5),
    clustered=False,
    settings=StoredSettings(notes="n", processor_count=2, start_action="Start"),
    checkpoint_clock_steps=((7, 60.0),),
    created_at=0.5,
    started_at=2.5,
    revision=1,
    hot_plug=HotPlug(Rollback(MOVE.spec, StoredSettings(notes="o")), VmName("old"), job=4),
    mounts=(Mount("volume1/sql01/disk1.vhd", NODE, Incarnation("a-1")),),
    is_ready=True,
    resumes_paused=True,
    carried_steps=7,
    arrived_epoch=Epoch(3),
    powered_off_epoch=Epoch(2),
    seen_boot=(NODE, INCARNATION),
    paused=True,
    assigned_bytes=4096,
    configuration=ResourceState.FAILED,
    shutdown_s=3.0,
    shutdown_failure="late",
    waiting_status=Waiting.MEMORY,
    reservation=Reservation.RELEASED,
    unmonitored_at=5.0,
    kept_epoch=Epoch(2),
    checkpoints=Checkpoints(
        Tree().with_created(CHECKPOINT),
        Job(8, JobKind.APPLY, 7, CHECKPOINT),
        Worker(NODE, INCARNATION, Epoch(4), False),
    ),
)
DELAYED_VM = replace(VM, on=False, starts_at=9.5)
QUEUED = QueuedRow(
    AttemptId(4),
    VmName("sql01"),
    None,
    "2008r2",
    Verify.FULL,
    MigrationOptions(2, rate_bytes_per_s=10**6),
    Priority.LOW,
    1.5,
)
ROWS: list[Any] = [
    ClusterRow(ClusterId("id"), "name", Timing(0.25, 3, 0.01)),
    ViewRow(
        VIEW,
        None,
        Term(2),
        True,
        (DroppedMember(NODE, INCARNATION, "gone", DropCause.STOPPED),),
        (INCARNATION,),
    ),
    ViewRow(VIEW, VIEW, Term(2)),
    NodeRow(NODE, 4096, True, True, 1.0, migration_rate_bytes_per_s=10**6),
    NodeRow(NODE, 4096, isolated=INCARNATION, dropouts=(1.0, 2.0), quarantined_until=3.0),
    NodeRow(NODE, 4096, drain=Drain(), failback_result="Failed"),
    NodeRow(NODE, 4096, drain=Drain(("sql01", "Cluster Group"), NODE, True, "why", "Policy")),
    ClusterRow(
        ClusterId("id"),
        "name",
        Timing(),
        address="10.0.1.50",
        cluster_group=CoreGroupRow(NODE, ("Cluster Name",), "text", (NODE,)),
        available_storage=CoreGroupRow(NODE),
        stopped=True,
        started=(NODE,),
        started_at=4.5,
        keeps_offline=True,
    ),
    VM,
    DELAYED_VM,
    ATTEMPT,
    replace(ATTEMPT, predicted=None),
    QUEUED,
    replace(QUEUED, target=NODE),
    NetworkRow(NetworkName("lan"), 1, 1000, False, 118_000_000),
    CounterRow(5, 6),
]


@pytest.mark.parametrize("row", ROWS, ids=lambda row: type(row).__name__)
def test_every_row_round_trips(row: Any) -> None:
    assert type(row).read(unpack(pack(row.data()))) == row


@pytest.mark.parametrize(
    ("row", "later"),
    [
        (ATTEMPT, {"transfer_options", "rates", "priority", "queued_s", "because", "steps"}),
        (NodeRow(NODE, 4096), {"migration_rate_bytes_per_s"}),
        (NetworkRow(NetworkName("lan")), {"migration_rate_bytes_per_s"}),
    ],
    ids=["attempt", "node", "network"],
)
def test_fields_missing_from_older_rows_get_defaults(row: Any, later: set[str]) -> None:
    data = {key: value for key, value in row.data().items() if key not in later}

    read = type(row).read(unpack(pack(data)))

    for field in dataclasses.fields(row):
        wanted = field.default if field.name in later else getattr(row, field.name)
        assert getattr(read, field.name) == wanted, field.name


@pytest.mark.parametrize("row", [VM, ATTEMPT], ids=["vm", "attempt"])
def test_the_samples_leave_no_field_at_its_default(row: Any) -> None:
    for field in dataclasses.fields(row):
        if field.default is not dataclasses.MISSING:
            sample = DELAYED_VM if field.name == "starts_at" else row
            assert getattr(sample, field.name) != field.default, field.name


def test_view_is_committed_only_if_it_equals_held_view() -> None:
    newer = dataclasses.replace(VIEW, number=ViewNumber(8))

    assert ViewRow(VIEW, VIEW, Term(1)).is_committed
    assert not ViewRow(newer, VIEW, Term(1)).is_committed
    assert not ViewRow(VIEW, None, Term(1)).is_committed


def test_cache_applies_puts_and_deletes_and_ignores_events() -> None:
    cache = StoreCache()
    open_one = dataclasses.replace(ATTEMPT, ended_at=None)

    cache.apply(vm_key(VM.name), 5, VM.data())
    cache.apply(attempt_key(AttemptId(3)), 6, open_one.data())
    cache.apply(event_key(1), 6, {"id": 1})

    assert cache.vms == {VM.name: VM}
    assert (cache.revision("vm/sql01"), cache.revision("event/000000000001")) == (5, 0)
    assert cache.unclosed == {AttemptId(3): open_one}

    cache.apply(attempt_key(AttemptId(3)), 7, ATTEMPT.data())
    cache.apply(vm_key(VM.name), 8, None)

    assert cache.unclosed == {}
    assert cache.attempts == {AttemptId(3): ATTEMPT}
    assert cache.vms == {}
    assert cache.revision("vm/sql01") == 0


def test_configuration_comes_online_when_the_vm_is_started_or_its_failure_is_cleared() -> None:
    offline = replace(VM, on=False, configuration=ResourceState.OFFLINE)

    assert offline.configuration is ResourceState.OFFLINE
    assert replace(offline, on=True).configuration is ResourceState.ONLINE
    assert replace(VM, failed="").configuration is ResourceState.ONLINE


def test_waiting_status_ends_with_its_reason() -> None:
    assert replace(VM, waiting="").waiting_status is None


def test_tombstone_limits_a_deletion_only_while_files_remain() -> None:
    pending = DeletedRow(VM.name, Epoch(1), files=("6001",), only=("disk0.vhd",))

    assert pending.data()["only"] == ["disk0.vhd"]
    assert "only" not in replace(pending, files=()).data()


@pytest.mark.parametrize(
    ("on", "live", "failed", "phase", "properties"),
    [
        (False, False, "", VmPhase.OFF, {"is_off"}),
        (True, False, "", VmPhase.UNPLACED, {"should_run"}),
        (True, True, "", VmPhase.ASSIGNED, {"should_run", "is_started"}),
        (False, True, "", VmPhase.STOPPING, set()),
        (False, False, "crash", VmPhase.FAILED, {"is_off"}),
        (True, False, "crash", VmPhase.FAILED, {"is_off"}),
        (True, True, "no disk", VmPhase.ASSIGNED, set()),
        (False, True, "no disk", VmPhase.STOPPING, set()),
    ],
)
def test_every_combination_of_flags_has_a_phase(on, live, failed, phase, properties) -> None:
    vm = replace(VM, on=on, live=live, failed=failed)

    assert vm.phase is phase
    for name in ("is_off", "should_run", "is_started"):
        assert getattr(vm, name) is (name in properties), name
