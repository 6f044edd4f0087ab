"""The options and output that follow from the table of VM settings."""

import json
import re

import pytest
import typer

from cli.commands.vm.setting_options import setting_options
from cli.errors import EXIT_OK, EXIT_USAGE
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.vm_settings.setting import DESCRIPTIVE, Kind
from protocol.vm_settings.switches import SWITCH_SETTINGS
from protocol.vm_settings.table import DEFAULT_SETTINGS, SETTINGS, STORED_SETTINGS, StoredSettings
from tests.cli.invocation import call
from tests.support.vm_settings import SAMPLES, options

VM = {"name": "sql01", "state": "Offline", "node": "node1", "home": "", "folder": "sql01"}
MANIFEST = {
    **{"name": "sql01", "memory_bytes": 1 << 20, "workload": "idle", "fill": "zero", "seed": 7},
    **{"disks": [], "switch": "", "compatible": False, "processor": None, "saved": None},
}


def test_set_requests_every_setting_with_its_type(api):
    api.respond("PATCH /vms/sql01", (200, VM))

    assert call(api.url, "vm", "set", "sql01", *options(SAMPLES)).code == EXIT_OK
    assert api.bodies("PATCH /vms/sql01") == [SAMPLES]


@pytest.mark.parametrize("count", ["0", "2049", "many"])
def test_number_outside_its_range_is_a_usage_error(api, count):
    assert call(api.url, "vm", "set", "sql01", "--processor-count", count).code == EXIT_USAGE


def test_show_lists_a_stored_setting_unless_it_has_its_default(api):
    answers = (DEFAULT_SETTINGS, StoredSettings.read(SAMPLES))
    api.respond("GET /vms/sql01", *((200, VM | settings.values()) for settings in answers))

    plain, changed = (call(api.url, "vm", "show", "sql01").out for _ in answers)

    for setting in STORED_SETTINGS:
        assert setting.label.lower() not in plain
        assert setting.label.lower() in changed
        if setting.kind not in (Kind.FLAG, Kind.MEMORY):
            assert str(SAMPLES[setting.name]) in changed
    assert re.search(r"nested virtualization +on\b", changed)
    assert re.search(r"low mmio space +256(.0)? MiB", changed)


@pytest.mark.parametrize(
    ("settings", "named"),
    [({"colour": "red"}, "'colour'"), ({"memory": 1}, "'memory'"), ({"notes": None}, "'notes'")],
)
def test_import_refuses_an_unknown_or_empty_setting(api, tmp_path, settings, named):
    (tmp_path / "sql01").mkdir()
    (tmp_path / "sql01/sql01.json").write_text(json.dumps(MANIFEST | {"settings": settings}))

    result = call(api.url, "vm", "import", str(tmp_path / "sql01"))

    assert result.code == EXIT_USAGE
    assert named in result.err


@pytest.mark.parametrize(
    ("table", "real", "stored"),
    [
        (SETTINGS, "start_action", "processor_weight"),
        (HOST_SETTINGS, "migration_enabled", "numa_spanning"),
        (ADAPTER_SETTINGS, "vlan_id", "dhcp_guard"),
        (SWITCH_SETTINGS, "type", "bandwidth_mode"),
    ],
)
def test_help_marks_exactly_the_settings_without_an_effect(table, real, stored):
    app = typer.Typer(add_completion=False)
    app.command("set")(setting_options(table.values())(lambda **settings: None))

    options = typer.main.get_command(app).params
    marked = {
        option.name
        for option in options
        if DESCRIPTIVE in option.help or "Not emulated" in option.help
    }

    assert marked == {name for name, setting in table.items() if not setting.has_effect}
    assert marked & {real, stored} == {stored}
