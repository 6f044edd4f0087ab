"""The coordinator stores, changes and exports each VM setting as the table says."""

import json
from dataclasses import replace

import pytest

from coordinator.requests import Accepted
from coordinator.store.rows import VmRow
from coordinator.vms.create_request import CreateVm
from coordinator.vms.reconfigure import SetVm
from coordinator.vms.transfers import ExportVm
from protocol.messages import TransferFiles
from protocol.vm_settings.setting import When
from protocol.vm_settings.table import DEFAULT_SETTINGS, STORED_SETTINGS, StoredSettings
from tests.coordinator.builders import spec
from tests.coordinator.storage.clusters import SQL, A, shared
from tests.support.vm_settings import ACCEPTED, REFUSED, SAMPLES

SAMPLE = StoredSettings.read(SAMPLES | {"version": "3.1"})  # that of 2008 R2
CREATABLE = StoredSettings.read(ACCEPTED | {"version": "3.1"})


def world_with_vm(start, settings=DEFAULT_SETTINGS):
    world, world.san, _ = shared()
    request = CreateVm(SQL, spec(), A, start, local=True, settings=settings)
    assert isinstance(world.ask(request), Accepted)
    world.after(2)
    return world


def test_no_setting_has_the_key_of_another_field_of_the_row():
    row = VmRow(SQL, spec(), A, clustered=False, created_at=1.0, started_at=1.0)

    assert row.data().keys() & SAMPLE.values().keys() == set()
    assert replace(row, settings=SAMPLE).data() == row.data() | SAMPLE.values()


@pytest.mark.parametrize("setting", STORED_SETTINGS, ids=lambda setting: setting.name)
def test_setting_of_a_running_vm_changes_only_if_the_table_allows_it(setting):
    own = {"generation": 2} if setting.name == "boot_order" else {}  # a BIOS needs the VM off
    world = world_with_vm(start=True, settings=StoredSettings(**own))
    change = {setting.name: SAMPLES[setting.name]}
    needs_2016 = setting.name == "critical_error_action"
    kept = world.ask(SetVm(SQL, {setting.name: setting.default}))
    assert kept.code == "personality" if needs_2016 else isinstance(kept, Accepted)

    answer = world.ask(SetVm(SQL, change))

    stored = VmRow.read(world.row(f"vm/{SQL}")).settings.changed()
    if setting.name in REFUSED:
        assert answer.code == "not-emulated"
        assert stored == own
    elif setting.changes is When.ALWAYS:
        assert stored == own | change
    elif setting.changes is When.AT_CREATION:
        assert (answer.code, stored) == ("fixed-setting", {})
    else:
        assert (answer.code, stored) == ("vm-on", {})


def test_export_order_has_the_settings():
    world = world_with_vm(start=False, settings=CREATABLE)

    world.ask(ExportVm(SQL, "/srv/backup"))
    world.after(2)

    sent = world.sent(TransferFiles)[-1].message.settings
    assert {name: json.loads(value) for name, value in sent} == CREATABLE.exported()


def test_processor_reserve_above_the_limit_is_refused_for_a_new_and_an_existing_vm():
    world = world_with_vm(False, StoredSettings(processor_limit=20))
    settings = StoredSettings(processor_reserve=30, processor_limit=20)

    changed = world.ask(SetVm(SQL, {"processor_reserve": 30}))
    created = world.ask(CreateVm("other", spec(), A, False, local=True, settings=settings))

    assert (changed.code, created.code) == ("bad-setting", "bad-setting")
    assert world.ask(SetVm(SQL, {"processor_reserve": 20})).code == "not-emulated"
