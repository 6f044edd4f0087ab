"""Network adapters, MAC addresses and virtual switches, through the coordinator's core."""

from dataclasses import replace

import pytest

from coordinator.migration.migrate_request import MigrateVm
from coordinator.networks.switch_plans import RemoveSwitch, SetHostAdapter, SetMacRange, SetSwitch
from coordinator.requests import Accepted, Unknown
from coordinator.status.adapters import node_switches_data
from coordinator.store.rows import VmRow
from coordinator.validation.advice import configuration_warnings
from coordinator.vms.adapters import AddAdapter, RemoveAdapter, SetAdapter
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import StartVm, StopVm
from coordinator.vms.live_changes import CONFIRM_TIMEOUT_S
from coordinator.vms.reconfigure import SetVm
from coordinator.why.networks import explain_network
from protocol import messages
from protocol.codec import decode, encode
from protocol.messages import ReconfigureVm, Reserve
from protocol.names import LinuxGuest, Verify
from protocol.vm_settings.adapter_list import NO_MAC, adapters_of, client_obstacle
from protocol.vm_settings.table import StoredSettings
from protocol.workload import LINUX_WORKLOAD
from tests.coordinator.builders import spec
from tests.coordinator.driver import formed
from tests.support.coordinator.vm_memory import intercept

VM = "sql01"


def given(**settings):
    return tuple(settings.items())


def do(world, request):
    answer = world.ask(request)
    assert isinstance(answer, Accepted), answer
    world.after(2)


def state(world):
    return world.core.snapshot().state


def migrate(target):
    return MigrateVm(VM, target, "2008r2", Verify.OFF)


@pytest.fixture
def world():
    """All nodes have the switch `lan` and only `a` has `backup`. The VM is off, and uses both."""
    world = formed()
    for node, name in (("a", "lan"), ("b", "lan"), ("c", "lan"), ("a", "backup")):
        do(world, SetSwitch(node, None, given(name=name)))
    do(world, CreateVm(VM, replace(spec(), switch="lan"), "a", start=False))
    do(world, AddAdapter(VM, given(name="Backup", switch="backup")))
    return world


def macs(world, vm=VM):
    return [adapter["mac"] for adapter in world.vm(vm)["adapters"]]


@pytest.mark.parametrize(
    "repair",
    [
        SetAdapter(VM, "backup", given(switch="")),
        SetAdapter(VM, "2", given(switch="LAN")),
        SetSwitch("b", None, given(name="Backup", type="Private")),
    ],
    ids=["disconnect", "reconnect", "create"],
)
def test_missing_switch_of_second_adapter_blocks_migration_until_it_is_repaired(world, repair):
    do(world, StartVm(VM))
    refusal = world.ask(migrate("b"))
    assert refusal.code == "no-switch"
    assert "'backup'" in refusal.message
    assert "'backup'" in explain_network(state(world), state(world).cache.vms[VM]).causes[0].message
    assert any("missing on b, c" in warning for warning in configuration_warnings(state(world)))

    do(world, repair)
    do(world, migrate("b"))

    assert world.running()["b"] == [VM]
    assert world.sent(Reserve)[-1].message.spec == VmRow.read(world.row(f"vm/{VM}")).spec


def test_change_is_repeated_until_the_node_confirms_it(world):
    do(world, StartVm(VM))
    receive = world["a"].receive
    intercept(world["a"], ReconfigureVm)

    assert world.ask(SetAdapter(VM, "1", given(vlan_id=7))) is None
    world.after(CONFIRM_TIMEOUT_S + 2)
    assert isinstance(world.answers[max(world.answers)], Unknown)

    world["a"].receive = receive
    world.after(2)
    sent = world.sent(ReconfigureVm)
    world.after(5)
    assert adapters_of(sent[-1].message.spec)[0].vlan_id == 7
    assert world.sent(ReconfigureVm) == sent


def test_adapter_does_not_change_during_a_migration(world):
    do(world, RemoveAdapter(VM, "2"))
    do(world, StartVm(VM))
    world["a"].copies = False
    do(world, migrate("b"))

    assert world.ask(SetAdapter(VM, "1", given(vlan_id=7))).code == "vm-busy"
    assert world.ask(RemoveSwitch("b", "lan")).code == "vm-busy"


@pytest.mark.parametrize(
    "request_",
    [AddAdapter(VM, ()), RemoveAdapter(VM, "1"), SetAdapter(VM, "1", given(static_mac="02" * 6))],
)
def test_hardware_of_a_running_vm_does_not_change(world, request_):
    do(world, StartVm(VM))
    assert world.ask(request_).code == "vm-on"


@pytest.mark.parametrize(
    ("settings", "code"),
    [
        (given(static_mac="01005E000001"), "bad-adapter"),
        (given(static_mac="00155D"), "bad-adapter"),
        (given(vlan_mode="Trunk"), "bad-adapter"),
        (given(vlan_mode="Trunk", vlan_list="5-4095"), "bad-adapter"),
        (given(vlan_mode="Untagged", vlan_id=5), "bad-adapter"),
        (given(name="a\nb"), "bad-adapter"),
        (given(minimum_bandwidth=9, maximum_bandwidth=8), "bad-adapter"),
        (given(dhcp_guard=True), "personality"),
        (given(switch="nowhere"), "no-switch"),
    ],
)
def test_invalid_setting_is_refused(world, settings, code):
    assert world.ask(AddAdapter(VM, settings)).code == code
    assert world.ask(SetAdapter(VM, "1", settings)).code == code


def test_vm_has_at_most_eight_adapters_and_four_legacy_ones(world):
    for is_legacy, room in ((False, 6), (True, 4)):
        for _ in range(room):
            do(world, AddAdapter(VM, given(legacy=is_legacy)))
        assert world.ask(AddAdapter(VM, given(legacy=is_legacy))).code == "bad-adapter"


def test_generation_2_vm_has_no_legacy_adapter(world):
    do(world, CreateVm("uefi", spec(), "a", False, settings=StoredSettings(generation=2)))
    assert "legacy" in world.ask(AddAdapter("uefi", given(legacy=True))).message


def test_switch_of_the_vm_is_that_of_its_first_adapter(world):
    do(world, RemoveAdapter(VM, "1"))
    assert (world.vm(VM)["switch"], world.vm(VM)["adapters"][0]["number"]) == ("backup", 2)
    do(world, RemoveAdapter(VM, "2"))
    assert (world.vm(VM)["switch"], world.vm(VM)["adapters"]) == ("", [])
    assert world.ask(SetVm(VM, {"switch": "lan"})).code == "bad-adapter"


def test_dynamic_addresses_are_unique_and_kept_and_their_range_can_run_out(world):
    do(world, SetMacRange("a", "00-15-5D-AA-00-01", "00155daa0003"))
    assert macs(world) == [NO_MAC] * 2
    do(world, StartVm(VM))
    do(world, CreateVm("twin", spec(), "a", True))
    assigned = macs(world)
    assert sorted(assigned + macs(world, "twin")) == [f"00155DAA000{n}" for n in (1, 2, 3)]

    assert world.ask(CreateVm("late", spec(), "a", True)).code == "no-adapter"
    do(world, StopVm(VM))
    do(world, StartVm(VM))
    assert macs(world) == assigned


def test_copy_of_a_vm_gets_other_dynamic_addresses(world):
    do(world, StartVm(VM))
    do(world, CreateVm("copy", state(world).cache.vms[VM].spec, "a", True))
    assert len({*macs(world), *macs(world, "copy")} - {NO_MAC}) == 4


def test_start_order_of_a_plain_vm_has_only_released_fields(world):
    do(world, CreateVm("plain", replace(spec(), switch="lan"), "a", True))

    sent = decode(encode(world.sent(messages.StartVm)[-1].message)).spec
    assert sent.adapters is None
    assert sent.mac == ""
    assert macs(world, "plain") != [NO_MAC]


def test_vms_follow_a_renamed_switch_and_keep_it_from_being_removed(world):
    do(world, StartVm(VM))

    do(world, SetSwitch("a", "LAN", given(name="other")))

    assert world.vm(VM)["switch"] == world.sent(ReconfigureVm)[-1].message.spec.switch == "other"
    assert world.ask(RemoveSwitch("a", "other")).code == "switch-in-use"
    assert world.ask(SetSwitch("a", "other", given(name="Backup"))).code == "switch-exists"


@pytest.mark.parametrize(("kind", "is_shared"), [("Internal", True), ("Private", False)])
def test_sharing_that_the_type_of_switch_rules_out_is_refused(world, kind, is_shared):
    wrong = given(name="new", type=kind, allow_management_os=not is_shared)
    right = given(name="new", type=kind, allow_management_os=is_shared)

    assert world.ask(SetSwitch("a", None, wrong)).code == "bad-switch"
    do(world, SetSwitch("a", None, right))


def test_switch_of_the_topology_stays_removed_when_its_agent_reports_it_again(world):
    def report():
        agent = state(world).agents.by_node("c")
        agent.hello = replace(agent.hello, switches=("old",))

    report()
    do(world, RemoveSwitch("c", "OLD"))
    world.disconnect("c")
    world.connect("c")
    report()

    assert [switch["name"] for switch in world.core.snapshot().switches()] == ["backup", "lan"]


@pytest.mark.parametrize(
    ("change", "obstacle"),
    [
        (SetSwitch("a", "lan", given(type="Private")), "does not lead to the client network"),
        (SetAdapter(VM, "1", given(vlan_id=7)), "VLAN 7"),
        (SetVm(VM, {"switch": ""}), "not connected"),
    ],
)
def test_node_is_told_what_cuts_a_guest_off_from_clients(world, change, obstacle):
    do(world, StartVm(VM))
    row = state(world).cache.vms[VM]
    linux = replace(row.spec, guest=LinuxGuest(), address="10.0.1.254")
    linux = replace(linux, workload=LINUX_WORKLOAD, memory_bytes=256 << 20)
    stored = world.store.range(f"vm/{VM}", limit=1)[0]
    state(world).cache.apply(stored.key, stored.revision, replace(row, spec=linux).data())

    do(world, change)

    assert obstacle in client_obstacle(world.sent(ReconfigureVm)[-1].message.spec)


def host_side(world):
    """Return the type of node b's switch, and the name and VLAN of each adapter of the node."""
    (switch,) = node_switches_data(state(world), "b")
    return switch["type"], [(row["name"], row["vlan_id"]) for row in switch["host_adapters"]]


def test_adapters_of_a_node_and_the_type_of_their_switch_follow_each_other(world):
    do(world, SetHostAdapter("b", "lan", None, given(name="csv")))
    assert host_side(world) == ("External", [("lan", 0), ("csv", 0)])
    do(world, SetSwitch("b", "lan", given(type="Private")))
    assert host_side(world) == ("Private", [])
    do(world, SetHostAdapter("b", "lan", None, given(name="new")))
    assert host_side(world) == ("Internal", [("new", 0)])
    do(world, SetHostAdapter("b", "lan", "1", None))
    assert host_side(world) == ("Private", [])


def test_invalid_change_of_a_nodes_adapter_is_refused(world):
    for changes in (given(vlan_mode="Trunk"), given(switch="backup"), given(static_mac="x")):
        assert world.ask(SetHostAdapter("b", "lan", "1", changes)).code == "bad-adapter"
    assert world.ask(SetHostAdapter("b", "lan", "2", None)).code == "unknown-adapter"
    assert host_side(world) == ("External", [("lan", 0)])
