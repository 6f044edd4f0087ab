"""The rows of VMs that are saved: a file counts from when it is whole until a guest goes on."""

from dataclasses import replace

import pytest

from coordinator.events import RequestId
from coordinator.groups.ownership import FailOver, PlaceVm
from coordinator.groups.processors import with_host_processor
from coordinator.requests import SetVm
from coordinator.storage.vm.memory import saves_on_stop
from coordinator.store.rows import VmRow, node_key
from coordinator.vms.group_operations import ConfigureResource, Relocate
from coordinator.vms.lifecycle import Remove, TurnOff, TurnOn
from coordinator.vms.reconfigure import Reconfigure
from coordinator.vms.saving import (
    ConsumeSavedState,
    Discard,
    RecordSaveFailure,
    Save,
    TakeOffline,
)
from coordinator.vms.stops import RecordStopped
from protocol.names import Epoch, SavedState, VolumeName
from protocol.processors import PROCESSORS
from tests.coordinator.stage import SQL, A, B, C, Stage, ids_of, life

ASKER = RequestId(1)
E1, E2 = Epoch(1), Epoch(2)
NEW, OLD = PROCESSORS["Xeon 5500"], PROCESSORS["Xeon 5400"]


def saved(stage: Stage) -> VmRow:
    """Its owner has written it and said so."""
    stage.write(Save(ASKER, SQL))
    assert (stage.row().on, stage.row().saves) == (False, True)
    stage.write(RecordStopped(SQL, life("a"), E1, "", saved=True))
    return stage.row()


def test_a_saved_vm_is_off_and_its_row_names_the_file() -> None:
    stage = Stage()
    stage.vm()

    row = saved(stage)

    assert (row.live, row.on, row.failed, row.saves) == (False, False, "", None)
    assert row.spec.saved == SavedState(E1, A), "without a volume it is on its node"


def test_a_start_uses_the_file_only_once_its_memory_is_there() -> None:
    stage = Stage()
    stage.vm()
    saved(stage)
    stage.write(TurnOn(ASKER, SQL))

    row = stage.row()
    assert (row.owner, row.epoch, row.spec.saved) == (A, E2, SavedState(E1, A))
    assert "view" in stage.compared(ConsumeSavedState(SQL, life("a"), E2))
    stage.write(ConsumeSavedState(SQL, life("a"), E2))
    assert stage.row().spec.saved is None
    assert ConsumeSavedState(SQL, life("a"), E2).prepare(stage.state) is None, "once"


def on_a_volume(stage: Stage) -> Stage:
    """The file is where all nodes read it; volumes themselves are none of this test's."""
    row = stage.vm()
    stage.put("vm/sql01", replace(row, spec=replace(row.spec, saved=SavedState(E1))).data())
    return stage


def test_a_start_that_is_cut_leaves_the_file_for_the_next() -> None:
    stage = on_a_volume(Stage())
    stage.die("a")
    stage.view("bc", number=2)

    stage.write(FailOver(SQL, life("a")))

    row = stage.row()
    assert (row.owner, row.live, row.spec.saved) == (B, True, SavedState(E1))
    assert ConsumeSavedState(SQL, life("a"), E1).prepare(stage.state) is None, (
        "the first one is too late"
    )


def test_a_restored_guest_that_is_turned_off_before_it_went_on_keeps_the_file() -> None:
    stage = on_a_volume(Stage())
    stage.write(TurnOff(ASKER, SQL))

    assert ConsumeSavedState(SQL, life("a"), E1).prepare(stage.state) is None
    stage.write(RecordStopped(SQL, life("a"), E1, ""))
    assert stage.row().spec.saved == SavedState(E1)


def test_a_file_that_cannot_be_read_fails_the_group_and_stays() -> None:
    stage = on_a_volume(Stage())
    stage.write(ConfigureResource(ASKER, "Virtual Machine sql01", (("RestartAction", 0),)))
    stage.write(RecordStopped(SQL, life("a"), E1, "the saved state is damaged"))
    assert stage.row().failed == "the saved state is damaged"

    stage.write(Discard(ASKER, SQL))

    assert (stage.row().failed, stage.row().spec.saved) == ("", None)
    assert stage.declined(Discard(ASKER, SQL)).code == "not-saved"


def test_what_could_not_be_saved_is_on_again() -> None:
    stage = Stage()
    stage.vm()
    stage.write(Save(ASKER, SQL))

    write_set = stage.write(RecordSaveFailure(SQL, life("a"), E1, "no room"))

    assert (stage.row().on, stage.row().live, stage.row().saves) == (True, True, None)
    assert ids_of(write_set) == [9035]


def test_what_could_not_be_saved_and_has_to_leave_is_turned_off() -> None:
    stage = Stage()
    stage.vm()
    stage.node("a", stopped=True)
    assert node_key(A) in stage.state.cache.revisions

    stage.write(RecordSaveFailure(SQL, life("a"), E1, "no room"))

    assert (stage.row().on, stage.row().saves) == (True, False)
    stage.write(RecordStopped(SQL, life("a"), E1, "", saved=True))
    assert stage.row().spec.saved is None, "it was told to be turned off"


def test_a_node_that_ends_before_it_has_saved_says_that_the_memory_is_lost() -> None:
    stage = Stage()
    stage.vm()
    stage.write(Save(ASKER, SQL))

    write_set = stage.write(RecordStopped(SQL, life("a"), E1, "its worker died"))

    assert ids_of(write_set) == [1204, 9035]
    assert stage.row().spec.saved is None


@pytest.mark.parametrize(
    ("fields", "code"),
    [
        ({"on": False, "live": False}, "vm-off"),
        ({"failed": "twice"}, "vm-off"),
        ({"epoch": 2}, "vm-pending"),
    ],
)
def test_only_what_runs_is_saved(fields: dict[str, object], code: str) -> None:
    stage = Stage()
    stage.vm(**fields)
    if code == "vm-pending":
        stage.agent("a").vms.clear()

    assert stage.declined(Save(ASKER, SQL)).code == code


def test_the_offline_action_counts_where_other_nodes_can_read_the_file() -> None:
    stage = Stage()
    row = stage.vm()
    shared = replace(row, spec=replace(row.spec, home=VolumeName("Volume1")))
    group = stage.state.cache.group(SQL)

    assert not saves_on_stop(row, group)
    assert saves_on_stop(shared, group)
    assert not saves_on_stop(replace(shared, on=False), group), "somebody has turned it off"
    stage.write(ConfigureResource(ASKER, "Virtual Machine sql01", (("OfflineAction", 0),)))
    assert not saves_on_stop(shared, stage.state.cache.group(SQL))


def test_a_group_is_taken_offline_by_its_offline_action() -> None:
    stage = Stage()
    row = stage.vm()
    stage.write(TakeOffline(ASKER, SQL))
    assert stage.row().saves is False, "only its node could read the file"

    stage.put("vm/sql01", replace(row, spec=replace(row.spec, home=VolumeName("V"))).data())
    stage.write(TakeOffline(ASKER, SQL))
    assert stage.row().saves is True


def with_processors(stage: Stage, **processors: object) -> None:
    for node, processor in processors.items():
        agent = stage.agent(node)
        agent.hello = replace(agent.hello, processor=processor)  # type: ignore[arg-type]


def test_saved_memory_goes_on_only_with_the_processor_that_it_was_given() -> None:
    stage = Stage("ab")
    with_processors(stage, a=OLD, b=OLD)
    stage.vm(on=False, live=False)
    row = stage.row()
    given = replace(row.spec, processor=NEW, saved=SavedState(E1))
    stage.put("vm/sql01", replace(row, spec=given).data())

    refusal = stage.declined(TurnOn(ASKER, SQL))

    assert refusal.code == "other-processor"
    assert refusal.message == (
        "VM sql01 uses popcnt, rdtscp, sse4_2, which the processor of node a lacks (21502):"
        " discard its saved state and cold-start it."
    )
    with_processors(stage, b=NEW)
    stage.write(TurnOn(ASKER, SQL))
    assert (stage.row().owner, stage.row().spec.processor) == (B, NEW)


def test_that_of_a_compatible_vm_goes_on_with_an_older_one() -> None:
    stage = Stage("ab")
    with_processors(stage, a=OLD, b=OLD)
    row = stage.vm(on=False, live=False)
    given = with_host_processor(replace(row.spec, compatible=True, saved=SavedState(E1)), NEW)
    stage.put("vm/sql01", replace(row, spec=given).data())

    stage.write(TurnOn(ASKER, SQL))

    assert (stage.row().live, stage.row().spec.processor) == (True, given.processor)


def test_what_is_saved_on_a_node_stays_there_until_it_has_gone_on() -> None:
    stage = Stage()
    stage.vm()
    saved(stage)

    assert stage.declined(Relocate(ASKER, SQL, C)).code == "not-highly-available"
    assert stage.declined(Remove(ASKER, SQL)).code == "vm-saved"
    assert stage.declined(Reconfigure(ASKER, SetVm(SQL, {"compatible": True}))).code == "vm-saved"
    stage.die("a")
    stage.view("bc", number=2)
    assert "node a can run it" in stage.declined(TurnOn(ASKER, SQL)).message
    assert PlaceVm(SQL).prepare(stage.state) is None, "it is wanted by nobody"


def test_a_vm_that_is_being_saved_can_be_turned_off_instead() -> None:
    stage = Stage()
    stage.vm()
    stage.write(Save(ASKER, SQL))

    stage.write(TurnOff(ASKER, SQL))

    assert stage.row().saves is False
    assert stage.declined(TurnOff(ASKER, SQL)).code == "vm-off"
