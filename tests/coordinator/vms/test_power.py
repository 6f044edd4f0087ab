"""Shutting a Linux guest down, and its heartbeat, with agents whose guests the test controls."""

from dataclasses import replace

import pytest

from coordinator.membership.stopping import StopNode
from coordinator.resources.control import SetResource
from coordinator.status.io import from_status
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup, MoveType
from coordinator.vms.lifecycle import StartVm, StopVm
from coordinator.vms.power import PauseVm, ShutDownVm
from coordinator.vms.reconfigure import SetVm
from coordinator.vms.roles import SetVmRole
from coordinator.vms.saving import StopGroup
from protocol import messages
from protocol.event_ids import EventId
from protocol.failure_causes import PROGRAM_EXIT_REASON, PROGRAM_EXITED
from protocol.messages.power import NO_CONTACT, GuestHeartbeat, GuestReport
from protocol.names import POWERED_OFF, Hold, LinuxGuest
from protocol.workload import LINUX_WORKLOAD
from tests.coordinator.builders import MIB, MOVE, spec
from tests.coordinator.driver import formed
from tests.coordinator.operating import accepted, placement, refusal

VM, RESOURCE = "web", "Virtual Machine web"
OK = GuestReport(GuestHeartbeat.OK, "web.lab", ("10.0.1.7",))
LOST = replace(OK, heartbeat=GuestHeartbeat.LOST)


def with_linux(guest=None, clustered=True, **agent):
    world = formed("abc")
    for connected in world.core.state.agents:
        connected.hello = replace(connected.hello, linux_problem="", **agent)
    wanted = replace(spec(128 * MIB), guest=guest or LinuxGuest(), workload=LINUX_WORKLOAD)
    accepted(world, CreateVm(VM, wanted, "a", True, clustered=clustered), 2)
    return world


def report(world, guest, holds=Hold.NONE):
    """Let node a report this of its guest, which makes steps."""
    agent = world["a"]
    agent.reports = lambda: tuple(
        messages.VmReport(vm, epoch, not holds, holds, int(world.now * 1000), guest=guest)
        for vm, epoch in agent.vms.items()
    )
    world.after(2)


def power_off(world, reason=POWERED_OFF, powered_off=True, **fields):
    agent = world["a"]
    head = agent.known, agent.term, agent.incarnation
    epoch = agent.vms.pop(VM)
    agent.send(messages.VmStopped(*head, VM, epoch, reason, powered_off=powered_off, **fields))
    world.after(3)


def is_only_asked(world):
    return world.sent(messages.ShutDownVm) and not world.sent(messages.StopVm)


def test_readiness_is_recorded_before_the_next_tick():
    world = with_linux()
    report(world, replace(OK, is_ready=False))
    agent = world["a"]
    reports = tuple(replace(vm, guest=replace(OK, is_ready=True)) for vm in agent.reports())
    header = agent.known, agent.term, agent.incarnation

    agent.send(messages.Pong(*header, seq=0, view=1, lease_s=3.0, routes=(), vms=reports))
    world.drain()

    assert world.vm(VM)["ready"]


def test_shutdown_waits_for_guest_and_ends_off():
    world = with_linux()

    accepted(world, ShutDownVm(VM), 30)
    assert is_only_asked(world)
    assert world.vm(VM)["power_state"] == "Stopping"
    power_off(world)

    assert (world.vm(VM)["state"], world.vm(VM)["shutdown_failure"]) == ("Offline", "")


@pytest.mark.parametrize(
    ("reason", "powered_off", "wish"),
    [("In other words.", True, "off"), (POWERED_OFF, False, "on")],
)
def test_power_off_is_not_read_from_the_reason(reason, powered_off, wish):
    world = with_linux()
    power_off(world, reason, powered_off)

    assert world.vm(VM)["wish"] == wish


@pytest.mark.parametrize(
    ("reason", "sent", "logged"),
    [
        ("In other words.", PROGRAM_EXITED, PROGRAM_EXITED),
        (f"QEMU died. Its console: {PROGRAM_EXIT_REASON} 1.", "", None),
    ],
)
def test_failed_program_is_not_read_from_the_reason(reason, sent, logged):
    world = with_linux()
    power_off(world, reason, powered_off=False, cause=sent)

    events = [row.value for row in world.store.range("event/", limit=1000)]
    (event,) = [event for event in events if event["id"] == EventId.RESOURCE_FAILED]
    assert event.get("cause") == logged


def test_guest_that_ignores_shutdown_is_turned_off_after_timeout():
    world = with_linux()

    accepted(world, ShutDownVm(VM, 5), 8)

    assert world.vm(VM)["state"] == "Offline"
    assert "5 s" in world.vm(VM)["shutdown_failure"]
    assert world.events().count(9217) == 1
    accepted(world, StartVm(VM))
    assert world.vm(VM)["shutdown_failure"] == ""


def test_stop_ends_shutdown_in_progress():
    world = with_linux()
    accepted(world, ShutDownVm(VM))

    assert refusal(world, ShutDownVm(VM)).code == "vm-off"
    accepted(world, StopVm(VM))

    assert world.vm(VM)["state"] == "Offline"


def test_vm_started_during_shutdown_boots_again():
    world = with_linux()
    accepted(world, ShutDownVm(VM))
    accepted(world, StartVm(VM))

    power_off(world)

    assert (world.vm(VM)["state"], world.vm(VM)["epoch"]) == ("Online", 2)
    assert 1069 not in world.events()


@pytest.mark.parametrize(
    ("action", "order", "ends"),
    [
        (1, MoveGroup(VM, "b", MoveType.SHUTDOWN), "Online@b"),
        (1, MoveGroup(VM, "b", MoveType.SHUTDOWN_FORCE), "Online@b"),
        (2, MoveGroup(VM, "b"), "Online@b"),
        (2, StopGroup(VM), "Offline@a"),
        (3, StopGroup(VM), "Offline@a"),
        (2, StopNode("a"), "Online@b"),
    ],
)
def test_cluster_shuts_guest_down_by_move_type_or_offline_action(action, order, ends):
    world = with_linux()
    accepted(world, SetResource(RESOURCE, (("OfflineAction", action),)))

    world.ask(order)
    world.after(5)
    assert is_only_asked(world)
    power_off(world)

    assert placement(world, VM) == [ends]
    assert not {1069, 9217} & set(world.events())


@pytest.mark.parametrize("order", [StopVm(VM), MoveGroup(VM, "b", MoveType.TURN_OFF)])
def test_turning_off_ignores_offline_action(order):
    world = with_linux()
    accepted(world, SetResource(RESOURCE, (("OfflineAction", 2),)))

    accepted(world, order)

    assert world.running()["a"] == world.sent(messages.ShutDownVm) == []


def test_guest_that_powers_itself_off_stays_off_with_shutdown_offline_action():
    world = with_linux()
    accepted(world, SetResource(RESOURCE, (("OfflineAction", 2),)))

    power_off(world)

    assert placement(world, VM) == ["Offline@a"]


@pytest.mark.parametrize(
    ("guest", "is_enabled", "code"),
    [
        (LinuxGuest(kernel="/boot/own"), True, "no-shutdown-service"),
        (LinuxGuest(initrd="/boot/own"), True, "no-shutdown-service"),
        (LinuxGuest(), False, "shutdown-disabled"),
    ],
)
def test_guest_without_shutdown_service_refuses_request_but_goes_offline(guest, is_enabled, code):
    world = with_linux(guest)
    accepted(world, SetVm(VM, {"shutdown_service": is_enabled}))
    accepted(world, SetResource(RESOURCE, (("OfflineAction", 2),)))

    assert refusal(world, ShutDownVm(VM)).code == code
    accepted(world, StopGroup(VM))

    assert placement(world, VM) == ["Offline@a"]
    assert "integration service" in world.vm(VM)["shutdown_failure"]


def test_lost_heartbeat_fails_resource_after_is_alive_interval():
    world = with_linux()
    report(world, LOST)

    world.after(50)
    assert (world.vm(VM)["heartbeat"], world.vm(VM)["epoch"]) == ("LostCommunication", 1)
    world.after(15)

    assert world.vm(VM)["epoch"] == 2
    assert 1069 in world.events()


def test_heartbeat_that_returns_restarts_the_interval():
    world = with_linux()

    for guest in (LOST, OK, LOST):
        report(world, guest)
        world.after(40)

    assert world.vm(VM)["epoch"] == 1


@pytest.mark.parametrize(
    ("guest", "holds", "change", "shown"),
    [
        (NO_CONTACT, Hold.NONE, None, "NoContact"),
        (None, Hold.NONE, None, "NoContact"),
        (LOST, Hold.SUSPEND, PauseVm(VM), "Paused"),
        (LOST, Hold.NONE, SetVm(VM, {"heartbeat_service": False}), "Disabled"),
        (LOST, Hold.NONE, SetResource(RESOURCE, (("CheckHeartbeat", 0),)), "LostCommunication"),
        (LOST, Hold.NONE, SetVmRole(VM, False), "LostCommunication"),
    ],
)
def test_unmonitored_heartbeat_fails_nothing(guest, holds, change, shown):
    world = with_linux()
    if change is not None:
        accepted(world, change)

    report(world, guest, holds)
    world.after(130)

    assert (world.vm(VM)["heartbeat"], world.vm(VM)["epoch"]) == (shown, 1)


def test_name_and_addresses_are_shown_while_data_exchange_is_enabled():
    world = with_linux()
    report(world, OK)
    assert (world.vm(VM)["guest_name"], world.vm(VM)["guest_addresses"]) == (OK.name, ["10.0.1.7"])

    accepted(world, SetVm(VM, {"data_exchange_service": False}))

    assert (world.vm(VM)["guest_name"], world.vm(VM)["guest_addresses"]) == (None, [])


def test_guest_that_powers_itself_off_is_named_as_the_cause():
    world = with_linux()
    world["a"].copies = False
    accepted(world, replace(MOVE, vm=VM), 1)

    power_off(world)

    assert world.attempt(1)["reason"] == "its guest powered itself off on the source"
    assert status_of(world)["powered_off"] == [VM]
    accepted(world, StartVm(VM))
    assert status_of(world)["powered_off"] == []


def status_of(world):
    return from_status.status(world.core.snapshot())
