"""Dispatch of commands to logical units, including LUNs that have no unit."""

import pytest

from protocol.scsi.capacity import read_luns
from protocol.scsi.commands import Inquiry, Read, ReportLuns, RequestSense, TestUnitReady
from protocol.scsi.sense import read_sense
from protocol.scsi.status import Status
from san.logical_unit import LogicalUnit, UnitProperties
from san.medium import Failure, FlushMedium
from san.nexus import Nexus
from san.results import CommandResult, Work
from san.units import Units

A, B = Nexus("iqn.2026-11.lab:n1"), Nexus("iqn.2026-11.lab:n2")


@pytest.fixture
def units() -> Units:
    return Units({lun: LogicalUnit(UnitProperties(f"3{lun:015x}", 100)) for lun in (0, 3)})


def code(outcome: CommandResult | Work | None) -> int:
    assert isinstance(outcome, CommandResult)
    assert outcome.sense is not None
    return outcome.sense.code


def data(outcome: CommandResult | Work) -> bytes:
    assert isinstance(outcome, CommandResult)
    assert outcome.status is Status.GOOD
    return bytes(outcome.data)


def test_report_luns_lists_all_units_on_any_lun(units: Units) -> None:
    for lun in (0, 7):
        assert read_luns(data(units.execute(A, lun, ReportLuns()))) == (0, 3)
    assert read_luns(data(units.execute(A, 0, ReportLuns(select=1)))) == ()
    assert code(units.execute(A, 0, ReportLuns(select=9))) == 0x2400


def test_unmapped_lun_reports_lun_not_supported(units: Units) -> None:
    assert data(units.execute(A, 7, Inquiry()))[0] == 0x7F
    assert code(units.admit(A, 7, Read(0, 1))) == 0x2500
    assert read_sense(data(units.execute(A, 7, RequestSense()))).code == 0x2500
    assert units.block_bytes(7) == 0


def test_each_unit_reports_power_on_attention_to_new_nexus(units: Units) -> None:
    units.on_login(A)

    assert code(units.execute(A, 0, TestUnitReady())) == 0x2900
    assert units.execute(A, 0, TestUnitReady()) == CommandResult(Status.GOOD)
    assert code(units.execute(A, 3, TestUnitReady())) == 0x2900


def test_relogin_reports_nexus_loss_attention(units: Units) -> None:
    units.on_login(A)
    units.execute(A, 0, TestUnitReady())

    units.on_login(A)

    assert code(units.execute(A, 0, TestUnitReady())) == 0x2907


def test_lun_reset_attention_is_reported_to_every_nexus(units: Units) -> None:
    for nexus in (A, B):
        units.on_login(nexus)
        units.execute(nexus, 0, TestUnitReady())

    units.reset(0)

    for nexus in (A, B):
        assert code(units.execute(nexus, 0, TestUnitReady())) == 0x2903


def test_a_unit_without_a_medium_is_not_reported(units: Units) -> None:
    units.on_failure(3, FlushMedium(), Failure.GONE)

    assert read_luns(data(units.execute(A, 0, ReportLuns()))) == (0,)
    assert code(units.admit(A, 3, TestUnitReady())) == 0x2500
