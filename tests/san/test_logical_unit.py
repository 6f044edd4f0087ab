"""A logical unit's responses, and the medium operations that must precede them."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from protocol.scsi import sense
from protocol.scsi.capacity import Capacity
from protocol.scsi.cdbs import read_command
from protocol.scsi.commands import (
    Command,
    Inquiry,
    ModeSense,
    PersistentReserveIn,
    PersistentReserveOut,
    Read,
    ReadCapacity10,
    ReadCapacity16,
    RequestSense,
    SynchronizeCache,
    TestUnitReady,
    Unmap,
    Verify,
    Write,
    WriteSame,
    WriteVerified,
    data_out_bytes,
)
from protocol.scsi.inquiry import PAGES, BlockLimits, Designators, SupportedPages
from protocol.scsi.persistent import InAction, Keys, Kind, OutAction, OutParameters
from protocol.scsi.sense import IllegalRequest, read_sense
from protocol.scsi.status import Status
from protocol.scsi.unmapping import write_ranges
from san.logical_unit import LogicalUnit, UnitProperties, is_ordered
from san.medium import (
    AbortTasks,
    AwaitAborted,
    CompareMedium,
    Failure,
    FillMedium,
    FlushMedium,
    ReadMedium,
    SaveReservations,
    UnmapMedium,
    WriteMedium,
)
from san.nexus import Nexus
from san.results import CommandResult, Work

NAA = "3abcdef012345678"
BLOCKS = 1000
BLOCK = bytes(512)
A, B = (Nexus(f"iqn.2026-11.lab:n{i}", "00000000000" + str(i)) for i in (1, 2))


@pytest.fixture
def unit() -> LogicalUnit:
    return LogicalUnit(UnitProperties(NAA, BLOCKS))


def reserve(
    unit: LogicalUnit,
    nexus: Nexus,
    action: OutAction,
    key: int = 0,
    action_key: int = 0,
    kind: int = Kind.WRITE_REGISTRANTS,
) -> CommandResult | Work:
    data = OutParameters(key, action_key).write()
    return unit.execute(nexus, PersistentReserveOut(action, kind), (data,))


def register(unit: LogicalUnit, nexus: Nexus, key: int) -> None:
    assert isinstance(reserve(unit, nexus, OutAction.REGISTER, 0, key), Work)


def refused_with(outcome: CommandResult | Work | None) -> int:
    assert isinstance(outcome, CommandResult)
    assert outcome.sense is not None
    return outcome.sense.code


def data_of(outcome: CommandResult | Work) -> bytes:
    answer = outcome.answer if isinstance(outcome, Work) else outcome
    assert answer.status is Status.GOOD
    return bytes(answer.data)


def operations(outcome: CommandResult | Work) -> tuple[object, ...]:
    assert isinstance(outcome, Work)
    assert outcome.answer.status is Status.GOOD
    return outcome.operations


# ---- the medium


def test_io_commands_produce_medium_operations(unit: LogicalUnit) -> None:
    data = (BLOCK, BLOCK)
    assert operations(unit.execute(A, Read(5, 2))) == (ReadMedium(5, 2),)
    assert operations(unit.execute(A, Write(5, 2, True), data)) == (
        WriteMedium(5, 2, data, True, 0),
    )
    assert operations(unit.execute(A, SynchronizeCache())) == (FlushMedium(),)
    assert operations(unit.execute(A, Verify(5, 2))) == (CompareMedium(5, 2, ()),)


def test_a_write_names_the_key_of_its_writer(unit: LogicalUnit) -> None:
    register(unit, A, 0xABC)

    (write,) = operations(unit.execute(A, Write(0, 1), (BLOCK,)))

    assert isinstance(write, WriteMedium)
    assert write.key == 0xABC


def test_a_verified_write_is_read_back(unit: LogicalUnit) -> None:
    write, compare = operations(unit.execute(A, WriteVerified(0, 1), (BLOCK,)))

    assert isinstance(write, WriteMedium)
    assert write.fua
    assert compare == CompareMedium(0, 1, (BLOCK,))


def test_write_same_and_unmap_produce_fill_or_unmap_operations(unit: LogicalUnit) -> None:
    ones = b"\1" * 512

    assert operations(unit.execute(A, WriteSame(3, 4), (ones,))) == (FillMedium(3, 4, ones, 0),)
    given_back = (UnmapMedium(((3, BLOCKS - 3),), 0),)
    assert operations(unit.execute(A, WriteSame(3, 0, unmap=True), (BLOCK,))) == given_back
    # Given back it would read as zeros, and not as what was sent.
    kept = WriteSame(3, 4, unmap=True)
    assert operations(unit.execute(A, kept, (ones,))) == (FillMedium(3, 4, ones, 0),)
    ranges = ((1, 2), (5, 6))
    listed = write_ranges((*ranges, (9, 0)))
    assert operations(unit.execute(A, Unmap(len(listed)), (listed,))) == (UnmapMedium(ranges, 0),)


@pytest.mark.parametrize(
    "command", [Read(5, 0), Write(5, 0), Verify(5, 0), WriteVerified(5, 0), Unmap(0)]
)
def test_zero_length_command_succeeds_without_medium_operation(
    unit: LogicalUnit, command: Command
) -> None:
    assert unit.execute(A, command) == CommandResult(Status.GOOD)


@pytest.mark.parametrize(
    "command",
    [
        Read(BLOCKS, 1),
        Read((1 << 64) - 1, 1),
        Write(BLOCKS - 1, 2),
        Verify(0, BLOCKS + 1),
        WriteSame(BLOCKS, 0),
        SynchronizeCache(BLOCKS, 1),
        Read(BLOCKS + 1, 0),
    ],
    ids=repr,
)
def test_beyond_the_end_is_refused_before_data_are_fetched(
    unit: LogicalUnit, command: Command
) -> None:
    assert refused_with(unit.admit(A, command)) == 0x2100


def test_a_range_beyond_the_end_unmaps_nothing(unit: LogicalUnit) -> None:
    listed = write_ranges(((1, 2), (BLOCKS - 1, 2)))

    assert refused_with(unit.execute(A, Unmap(len(listed)), (listed,))) == 0x2100


def test_transfer_above_maximum_length_is_refused() -> None:
    unit = LogicalUnit(UnitProperties(NAA, 1 << 32))
    most = BlockLimits.read(data_of(unit.execute(A, Inquiry(255, 0xB0)))).transfer_max

    assert unit.admit(A, Read(0, most)) is None
    assert refused_with(unit.admit(A, Read(0, most + 1))) == 0x2400


def test_a_write_with_missing_data_is_refused(unit: LogicalUnit) -> None:
    assert refused_with(unit.execute(A, Write(0, 2), (BLOCK,))) == 0x2400


def test_a_read_only_unit_is_not_written() -> None:
    unit = LogicalUnit(UnitProperties(NAA, BLOCKS, read_only=True))

    assert refused_with(unit.admit(A, Write(0, 1))) == 0x2700
    assert unit.admit(A, Read(0, 1)) is None


# ---- failures


@pytest.mark.parametrize(
    ("failure", "code"),
    [
        (Failure.FULL, 0x2707),
        (Failure.UNREADABLE, 0x1100),
        (Failure.UNWRITABLE, 0x0C00),
        (Failure.DIFFERENT, 0x1D00),
        (Failure.UNRECORDED, 0x4400),
    ],
)
def test_medium_failure_returns_sense_code_and_unit_stays_usable(
    unit: LogicalUnit, failure: Failure, code: int
) -> None:
    assert refused_with(unit.on_failure(ReadMedium(5, 1), failure, 5)) == code
    assert unit.admit(A, Write(0, 1)) is None


def test_removed_file_makes_unit_report_lun_not_supported(unit: LogicalUnit) -> None:
    assert refused_with(unit.on_failure(FlushMedium(), Failure.GONE)) == 0x2500

    assert refused_with(unit.execute(A, Read(0, 1))) == 0x2500
    assert data_of(unit.execute(A, Inquiry()))[0] == 0x7F


def test_failed_flush_refuses_writes_but_allows_reads(unit: LogicalUnit) -> None:
    unit.on_failure(FlushMedium(), Failure.UNSYNCED)

    assert refused_with(unit.admit(A, Write(0, 1))) == 0x0C00
    assert refused_with(unit.execute(A, SynchronizeCache())) == 0x0C00
    assert unit.admit(A, Read(0, 1)) is None


# ---- reservations


def test_unregistered_nexus_can_read_but_not_write(unit: LogicalUnit) -> None:
    register(unit, A, 1)
    reserve(unit, A, OutAction.RESERVE, 1)

    assert unit.admit(B, Write(0, 1)) == CommandResult(Status.RESERVATION_CONFLICT)
    assert unit.admit(B, Read(0, 1)) is None
    assert unit.admit(A, Write(0, 1)) is None


def test_admitted_write_is_refused_if_key_is_preempted_before_execution(unit: LogicalUnit) -> None:
    register(unit, A, 1)
    register(unit, B, 2)
    reserve(unit, A, OutAction.RESERVE, 1)
    assert unit.admit(B, Write(0, 1)) is None

    reserve(unit, A, OutAction.PREEMPT_AND_ABORT, 1, 2)

    assert refused_with(unit.execute(B, Write(0, 1), (BLOCK,))) == 0x2A05
    assert unit.execute(B, Write(0, 1), (BLOCK,)) == CommandResult(Status.RESERVATION_CONFLICT)


def test_preempt_and_abort_waits_for_aborted_tasks_and_saves_record(
    unit: LogicalUnit,
) -> None:
    register(unit, A, 1)
    register(unit, B, 2)

    abort, wait, save = operations(reserve(unit, A, OutAction.PREEMPT_AND_ABORT, 1, 2))

    assert abort == AbortTasks((B,))
    assert wait == AwaitAborted()
    assert isinstance(save, SaveReservations)
    assert save.record.registrations == ((A, 1),)
    assert save.keys == ((A, 1),)


def test_a_registration_is_durable_before_it_is_answered(unit: LogicalUnit) -> None:
    save = operations(reserve(unit, A, OutAction.REGISTER, 0, 7))[-1]

    assert isinstance(save, SaveReservations)
    assert save.record.registrations == ((A, 7),)


def test_read_keys_waits_for_aborted_tasks_and_saved_record(
    unit: LogicalUnit,
) -> None:
    register(unit, A, 1)

    outcome = unit.execute(B, PersistentReserveIn(InAction.READ_KEYS))

    wait, save = operations(outcome)
    assert wait == AwaitAborted()
    assert isinstance(save, SaveReservations)
    assert Keys.read(data_of(outcome)).keys == (1,)


def test_preempt_of_unknown_key_waits_for_aborted_tasks_before_conflict(unit: LogicalUnit) -> None:
    register(unit, A, 1)

    outcome = reserve(unit, A, OutAction.PREEMPT_AND_ABORT, 1, 2)

    assert outcome == Work((AwaitAborted(),), CommandResult(Status.RESERVATION_CONFLICT))


def test_reservations_are_restored_from_saved_record(unit: LogicalUnit) -> None:
    register(unit, A, 1)
    save = operations(reserve(unit, A, OutAction.RESERVE, 1))[-1]
    assert isinstance(save, SaveReservations)

    again = LogicalUnit(UnitProperties(NAA, BLOCKS), save.record)

    assert again.admit(B, Write(0, 1)) == CommandResult(Status.RESERVATION_CONFLICT)
    assert again.admit(A, Write(0, 1)) is None


def test_register_is_ordered_but_preempt_and_write_are_not() -> None:
    assert is_ordered(PersistentReserveOut(OutAction.REGISTER))
    assert not is_ordered(PersistentReserveOut(OutAction.PREEMPT_AND_ABORT))
    assert not is_ordered(Write(0, 1))


def test_parameters_of_the_wrong_length_are_refused(unit: LogicalUnit) -> None:
    command = PersistentReserveOut(OutAction.REGISTER, parameter_bytes=20)

    assert refused_with(unit.execute(A, command, (bytes(20),))) == 0x1A00


# ---- unit attentions


def test_unit_attention_is_reported_once_and_not_to_inquiry(unit: LogicalUnit) -> None:
    unit.attentions.on_login(A)

    assert data_of(unit.execute(A, Inquiry()))
    assert refused_with(unit.execute(A, Read(0, 1))) == 0x2900
    assert operations(unit.execute(A, Read(0, 1)))


def test_request_sense_takes_the_attention_as_data(unit: LogicalUnit) -> None:
    unit.attentions.on_login(A)

    assert read_sense(data_of(unit.execute(A, RequestSense()))) == sense.POWER_ON
    assert read_sense(data_of(unit.execute(A, RequestSense(descriptor=True)))) == sense.NO_SENSE


# ---- what it says of itself


def test_unit_reports_capacity_id_and_vpd_pages(unit: LogicalUnit) -> None:
    assert Capacity.read16(data_of(unit.execute(A, ReadCapacity16()))) == Capacity(
        BLOCKS, 512, True, 3
    )
    assert Capacity.read10(data_of(unit.execute(A, ReadCapacity10()))).blocks == BLOCKS
    assert Designators.read(data_of(unit.execute(A, Inquiry(255, 0x83)))).naa == NAA
    assert SupportedPages.read(data_of(unit.execute(A, Inquiry(255, 0)))).pages == PAGES
    for page in PAGES:
        assert data_of(unit.execute(A, Inquiry(255, page)))[1] == page


def test_response_is_truncated_to_allocation_length(unit: LogicalUnit) -> None:
    assert len(data_of(unit.execute(A, Inquiry(5)))) == 5
    assert len(data_of(unit.execute(A, ReadCapacity16(12)))) == 12
    assert len(data_of(unit.execute(A, ModeSense(0x3F, 4)))) == 4


def test_an_unknown_page_is_refused(unit: LogicalUnit) -> None:
    assert refused_with(unit.execute(A, Inquiry(255, 0xC0))) == 0x2400


# ---- anything at all


@given(st.binary(min_size=6, max_size=16), st.binary(max_size=64))
def test_arbitrary_cdb_is_refused_answered_or_scheduled(block: bytes, data: bytes) -> None:
    unit = LogicalUnit(UnitProperties(NAA, BLOCKS))
    try:
        command = read_command(block)
    except IllegalRequest:
        return
    if unit.admit(A, command) is not None:
        return

    wanted = min(data_out_bytes(command, 512), 1 << 20)
    outcome = unit.execute(A, command, (data.ljust(wanted, b"\0")[:wanted],))

    assert isinstance(outcome, CommandResult | Work)


def test_unit_ready_command_returns_good(unit: LogicalUnit) -> None:
    assert unit.execute(A, TestUnitReady()) == CommandResult(Status.GOOD)
