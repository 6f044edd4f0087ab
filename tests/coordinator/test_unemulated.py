"""A value that hvlab cannot apply is refused on every way in, unless it is stored already."""

from dataclasses import replace

import pytest

from coordinator import unemulated
from coordinator.networks.switch_plans import SetHostAdapter, SetSwitch
from coordinator.resources.control import SetResource
from coordinator.vms.adapters import AddAdapter, SetAdapter, check_emulated
from coordinator.vms.create_request import CreateVm
from coordinator.vms.host_settings import SetHostSettings
from coordinator.vms.reconfigure import SetVm
from coordinator.vms.transfers import ImportVm
from protocol.names import Workload
from protocol.vm_settings.adapters import Adapter
from protocol.vm_settings.table import SETTINGS, StoredSettings
from protocol.windows.personalities import Personality
from tests.coordinator.builders import spec
from tests.coordinator.operating import accepted, add_vm, formed_as, refusal

DENY = "Inbound Allow remote=ANY; Inbound Deny remote=10.0.0.0/8"


@pytest.fixture
def world():
    world = formed_as(Personality.V2019)
    add_vm(world, "vm", start=False)
    accepted(world, SetSwitch("a", None, (("name", "inner"), ("type", "Internal"))))
    return world


def new_vm(adapter=None, **settings):
    wanted = spec() if adapter is None else replace(spec(), adapters=(adapter,))
    return CreateVm("new", wanted, "a", False, settings=StoredSettings(**settings))


@pytest.mark.parametrize(
    ("request_", "named"),
    [
        (new_vm(processor_weight=200), "processor_weight 200"),
        (replace(new_vm(), spec=replace(spec(), workload=Workload("idle", 4096))), "write rate"),
        (new_vm(Adapter(dhcp_guard=True)), "dhcp_guard true"),
        (SetVm("vm", {"notes": "n", "automatic_checkpoints": True}), "automatic_checkpoints"),
        (SetVm("vm", {"processor_limit": 0}), "processor_limit 0"),
        (AddAdapter("vm", (("maximum_bandwidth", 10**8),)), "maximum_bandwidth"),
        (SetAdapter("vm", "1", (("isolation_mode", "Vlan"),)), "isolation_mode 'Vlan'"),
        (SetAdapter("vm", "1", (("acls", DENY),)), "acls"),
        (SetAdapter("vm", "1", (("acls", "Outbound Meter remote=ANY"),)), "acls"),
        (SetSwitch("a", "inner", (("default_flow_weight", 5),)), "default_flow_weight"),
        (SetHostAdapter("a", "inner", "1", (("bandwidth_weight", 5),)), "bandwidth_weight"),
        (SetHostAdapter("a", "inner", "1", (("vlan_id", 999),)), "carries no traffic"),
        (SetHostSettings("a", {"migration_performance": "SMB"}), "migration_performance 'SMB'"),
        (SetHostSettings("a", {"migration_authentication": "Kerberos"}), "'Kerberos'"),
        (SetResource("Virtual Machine Configuration vm", (("OfflineAction", 0),)), "OfflineAction"),
    ],
)
def test_value_is_refused_as_a_limit_of_the_lab_before_any_change(world, request_, named):
    before = [world.row(key) for key in ("vm/vm", "node/a")]

    declined = refusal(world, request_)

    assert declined.code == "not-emulated"
    assert declined.is_lab_limit
    assert named in declined.message
    assert [world.row(key) for key in ("vm/vm", "node/a")] == before
    assert list(world.core.state.cache.vms) == ["vm"]


def test_values_that_ask_for_what_the_lab_does_are_accepted(world):
    accepted(world, SetVm("vm", {"processor_weight": 100, "automatic_checkpoints": False}))
    accepted(world, SetAdapter("vm", "1", (("acls", "Inbound Allow remote=ANY"),)))

    assert world.vm("vm")["adapters"][0]["acls"] == "Inbound Allow remote=ANY"


def test_imported_vm_keeps_refused_values_and_can_be_edited(world):
    old = new_vm(Adapter(dhcp_guard=True), processor_weight=200)
    accepted(world, ImportVm(old, "/srv/export"))

    accepted(world, SetVm("new", {"notes": "edited", "processor_weight": 200}))

    assert world.vm("new")["processor_weight"] == 200
    assert world.vm("new")["adapters"][0]["dhcp_guard"]
    assert refusal(world, SetVm("new", {"processor_weight": 300})).code == "not-emulated"
    accepted(world, SetVm("new", {"processor_weight": 100}))


def test_node_keeps_a_refused_value_that_an_earlier_release_stored(world):
    state = world.core.state
    stored = replace(state.cache.nodes["a"], settings=(("migration_performance", "SMB"),))
    state.cache.nodes["a"] = stored

    accepted(world, SetHostSettings("a", {"migration_performance": "SMB", "migrations_max": 3}))

    assert world.node("a")["migration_performance"] == "SMB"


def test_adapter_with_a_refused_value_can_be_edited_in_other_fields():
    old = replace(spec(), adapters=(Adapter(dhcp_guard=True),))
    edited = replace(spec(), adapters=(Adapter(dhcp_guard=True, vlan_id=7),))

    assert check_emulated(edited, old) is None
    assert check_emulated(edited).code == "not-emulated"


@pytest.mark.parametrize(
    "values",
    [{"secure_boot": True}, {"boot_order": "Network:1"}, {"nested_virtualization": True}],
)
def test_firmware_and_processor_features_are_refused_only_for_a_linux_guest(values):
    assert unemulated.check_values(SETTINGS, values, None) is None
    assert unemulated.check_values(SETTINGS, values, None, is_linux=True).code == "not-emulated"
