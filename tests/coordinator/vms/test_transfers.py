"""The rows of VMs that are exported and imported."""

from dataclasses import replace

import pytest

from coordinator.events import RequestId
from coordinator.requests import CreateVm, SetVm
from coordinator.txn.writer import Plan
from coordinator.vms.lifecycle import Remove, TurnOn
from coordinator.vms.reconfigure import Reconfigure
from coordinator.vms.saving import Discard
from coordinator.vms.transfers import EndTransfer, Export, Import
from protocol.names import Epoch, Outcome, SavedState
from protocol.processors import PROCESSORS
from tests.coordinator.ground import spec
from tests.coordinator.stage import SQL, A, Stage, ids_of, life

ASKER = RequestId(1)
EXPORT = Export(ASKER, SQL, "/srv/backup")
BODY = CreateVm(SQL, spec(), A, start=True)
IMPORT = Import(ASKER, BODY, "/srv/backup/sql01", "Xeon 5500", Epoch(9))


def exporting(stage: Stage) -> Stage:
    stage.vm(on=False, live=False)
    stage.write(EXPORT)
    return stage


def number(stage: Stage) -> int:
    transfer = stage.row().transfer
    assert transfer is not None
    return transfer.number


def test_an_export_keeps_its_vm_as_it_is_until_it_is_over() -> None:
    stage = exporting(Stage())
    row = stage.row()
    stage.put("vm/sql01", replace(row, spec=replace(row.spec, saved=SavedState(Epoch(1)))).data())

    plans: list[Plan] = [
        *(
            TurnOn(ASKER, SQL),
            Remove(ASKER, SQL),
            Reconfigure(ASKER, SetVm(SQL, {"compatible": True})),
        ),
        *(Discard(ASKER, SQL), EXPORT),
    ]
    refused = [stage.declined(plan).code for plan in plans]
    assert refused == ["vm-busy", "vm-busy", "vm-saved", "vm-busy", "vm-busy"]

    stage.write(EndTransfer(SQL, number(stage)))
    transfer = stage.row().transfer
    assert transfer is not None
    assert (transfer.outcome, transfer.incarnation) == (Outcome.COMPLETED, life("a"))
    assert EndTransfer(SQL, number(stage)).prepare(stage.state) is None, "once"
    stage.write(TurnOn(ASKER, SQL))


def test_an_export_that_failed_says_so_and_can_be_asked_for_again() -> None:
    stage = exporting(Stage())

    assert ids_of(stage.write(EndTransfer(SQL, number(stage), "no room"))) == [9039]
    stage.write(EXPORT)

    assert stage.row().transfer is not None
    assert stage.write(EndTransfer(SQL, None, "an operator", cancelled=True, request=ASKER))
    assert stage.declined(EndTransfer(SQL, None, "late", request=ASKER)).code == "no-transfer"


@pytest.mark.parametrize("fields", [{}, {"on": False}])
def test_what_is_not_off_is_not_exported(fields: dict[str, bool]) -> None:
    stage = Stage()
    stage.vm(**fields)

    assert stage.declined(EXPORT).code == "vm-on"


def test_an_import_makes_a_vm_that_is_off_and_goes_on_with_what_it_was_given() -> None:
    stage = Stage()
    stage.write(IMPORT)

    row = stage.row()
    assert (row.on, row.live, row.owner) == (False, False, A)
    assert row.spec.saved == SavedState(Epoch(9), A)
    assert row.spec.processor == PROCESSORS["Xeon 5500"]
    assert stage.declined(IMPORT).code == "vm-exists"


def test_of_an_import_that_failed_nothing_is_left() -> None:
    stage = Stage()
    stage.write(IMPORT)

    before = number(stage)
    write_set = stage.write(EndTransfer(SQL, before, "a file is damaged"))

    assert SQL not in stage.state.cache.vms
    assert ids_of(write_set) == [9039]
    stage.write(IMPORT)
    assert number(stage) != before, "its node may remember how the first one ended"
