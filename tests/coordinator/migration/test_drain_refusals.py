"""A drain that admission refuses either ends, or goes on once the cause has cleared.

`test_drain_status.py` has the drain that meets `volume-moving`.
"""

from dataclasses import replace

import pytest

from coordinator.membership.pauses import PauseNode
from coordinator.migration.admission import migration_target
from coordinator.migration.migrate_request import MigrateVm
from coordinator.networks.switch_plans import SetSwitch
from coordinator.resources.control import SetResource
from coordinator.storage.vm.moves import CancelStorageMove
from coordinator.vms.create_request import CreateVm
from coordinator.vms.drives import SetDrive
from coordinator.vms.host_settings import SetHostSettings
from protocol import messages
from protocol.error_codes import ErrorCode
from protocol.messages.isos import IsoReport, IsosProbed, ProbeIsos
from protocol.names import Fill, LinuxGuest, Verify, VmSpec
from protocol.processors import PROCESSORS
from protocol.vm_settings.table import StoredSettings
from protocol.windows.personalities import Personality
from protocol.workload import LINUX_WORKLOAD
from tests.coordinator.builders import MIB, spec
from tests.coordinator.driver import formed, with_vm
from tests.coordinator.groups.rules.clusters import cluster, lose, rule
from tests.coordinator.operating import accepted, add_vm, formed_as
from tests.coordinator.storage.clusters import shared
from tests.support.coordinator.membership_upgrades import mixed
from tests.support.coordinator.vm_memory import intercept
from tests.support.coordinator.vm_moves import moving, says

VM = "sql01"
"""It runs on node a, which is drained. Nodes b and c refuse it."""


def report(world, nodes, **fields):
    """Change what these agents have reported about themselves."""
    for node in nodes:
        agent = world.core.state.agents.by_node(node)
        agent.hello = replace(agent.hello, **fields)


def add_switch(world, nodes):
    for node in nodes:
        accepted(world, SetSwitch(node, None, (("name", "lan"),)), 0)


def create(world, vm_spec, **more):
    accepted(world, CreateVm(VM, vm_spec, "a", True, **more))
    return world


# ---- Lasting causes. Each function is named after its code, and returns the cluster.


def no_memory():
    return with_vm(formed(b={"memory_bytes": 32 * MIB}, c={"memory_bytes": 32 * MIB}))


def no_switch():
    world = formed()
    add_switch(world, "a")
    return create(world, replace(spec(), switch="lan"))


def switch_disconnected():
    world = formed_as(Personality.R2012)
    add_switch(world, "abc")
    create(world, replace(spec(), switch="lan"))
    accepted(world, PauseNode("c", drain=False), 0)
    for other in "ac":
        world["b"].broken.add((other, "management"))
        world[other].broken.add(("b", "management"))
    world.after(2)
    return world


def no_iso():
    def probe(head, order):
        is_on_a = head[2] == world["a"].incarnation
        problem = "" if is_on_a else "gone"
        isos = tuple(IsoReport(path, 2048, problem) for path in order.paths)
        return IsosProbed(*head, order.request, isos)

    world = with_vm(formed())
    for node in "abc":
        intercept(world[node], ProbeIsos, probe)
    accepted(world, SetDrive(VM, None, path=r"C:\ISO\setup.iso"))
    return world


def other_processor():
    world = formed()
    report(world, "a", processor=PROCESSORS["Xeon 5500"])
    report(world, "bc", processor=PROCESSORS["Opteron 6200"])
    return with_vm(world)


def migration_disabled():
    world = with_vm(formed_as(Personality.V2012))
    for node in "bc":
        accepted(world, SetHostSettings(node, {"migration_enabled": False}), 0)
    return world


def affinity_conflict():
    world = cluster()
    for name, node in ((VM, "a"), ("second", "b"), ("third", "c")):
        add_vm(world, name, node)
    rule(world, "DifferentNode", VM, "second", "third")
    return world


def vm_version():
    world = mixed(Personality.V2019, None, Personality.V2022, Personality.V2022)
    return create(world, spec(), settings=StoredSettings(version="5.0"))


def no_linux():
    world = formed()
    report(world, "a", linux_problem="")
    report(world, "bc", linux_problem="QEMU is not installed")
    return create(world, VmSpec(128 * MIB, LINUX_WORKLOAD, Fill.ZERO, 1, guest=LinuxGuest()))


def not_possible_owner():
    world = with_vm(formed())
    accepted(world, SetResource(f"Virtual Machine {VM}", (("PossibleOwners", ["a"]),)), 0)
    return world


def node_paused():
    world = with_vm(formed())
    for node in "bc":
        accepted(world, PauseNode(node, drain=False), 0)
    return world


def node_down():
    world = with_vm(formed())
    accepted(world, PauseNode("c", drain=False), 0)
    lose(world, "b")
    return world


def volume_not_reached():
    world, san, disk = shared()
    add_vm(world, VM, shared=True)
    accepted(world, PauseNode("c", drain=False))
    del san.volumes[world["b"].incarnation, disk]
    san.report(world["b"])
    san.silent.add("b")
    world.drain()
    return world


def not_highly_available():
    world, _, _ = shared()
    add_vm(world, VM, local=True)
    return world


# ---- Temporary causes. These also return a function that ends the cause.


def hold_migration(world, vm, source, target):
    world[source].requests_commit = False
    accepted(world, MigrateVm(vm, target, "", Verify.OFF), 1)

    def finish():
        world[source].requests_commit = True
        world[source].request_commit(world[source].sources[1])

    return finish


def node_busy():
    world = with_vm(with_vm(formed()), "other", "c")
    return world, hold_migration(world, "other", "c", "b")


def vm_busy():
    world = with_vm(formed())
    return world, hold_migration(world, VM, "a", "b")


def vm_pending():
    world = formed()
    receive = world["a"].receive
    intercept(world["a"], messages.StartVm)
    with_vm(world)

    def start():
        world["a"].receive = receive
        receive(world.sent(messages.StartVm)[-1].message)

    return world, start


def vm_storage_moving():
    world, _, _ = moving()

    def cancel():
        accepted(world, CancelStorageMove(VM), 0)
        says(world, "a", messages.StorageMoveEnded, 1)

    return world, cancel


def source_unreachable():
    world = with_vm(formed())
    world.disconnect("a")
    return world, lambda: world.connect("a")


LASTING = (
    no_memory,
    no_switch,
    switch_disconnected,
    no_iso,
    other_processor,
    migration_disabled,
    affinity_conflict,
    vm_version,
    no_linux,
    not_possible_owner,
    volume_not_reached,
    not_highly_available,
)
TEMPORARY = (node_busy, vm_busy, vm_pending, vm_storage_moving, source_unreachable)


def assert_refused(world, cause):
    refusal = migration_target(world.core.state, VM, "b")
    assert refusal.code is ErrorCode[cause.__name__.upper()]


@pytest.mark.parametrize("target", ["b", None])
@pytest.mark.parametrize("cause", LASTING)
def test_drain_fails_if_waiting_does_not_help(cause, target):
    world = cause()
    assert_refused(world, cause)

    accepted(world, PauseNode("a", True, target), 10)

    assert world.node("a")["drain_status"] == "Failed"
    assert VM in world.node("a")["drain_reason"]
    assert VM in world.running()["a"]


@pytest.mark.parametrize("cause", TEMPORARY)
def test_drain_goes_on_when_a_temporary_cause_has_cleared(cause):
    world, clear = cause()
    assert_refused(world, cause)

    accepted(world, PauseNode("a", True, "b"), 5)
    assert world.node("a")["drain_status"] == "InProgress"

    clear()
    world.after(10)
    assert world.node("a")["drain_status"] == "Completed"
    assert VM in world.running()["b"]


@pytest.mark.parametrize("cause", [node_paused, node_down])
def test_drain_fails_if_no_other_node_is_up(cause):
    world = cause()
    assert_refused(world, cause)

    accepted(world, PauseNode("a", True), 10)

    assert world.node("a")["drain_status"] == "Failed"


def waiting_for_b():
    """Return a cluster whose drain to b waits for another migration, and what ends that one."""
    world = with_vm(with_vm(formed()), "other")
    finish = hold_migration(world, "other", "a", "c")
    accepted(world, PauseNode("a", True, "b"), 0)
    return world, finish


@pytest.mark.parametrize(
    "take_away",
    [lambda world: lose(world, "b"), lambda world: accepted(world, PauseNode("b", drain=False))],
    ids=["node-down", "node-paused"],
)
def test_drain_fails_if_its_target_goes_out_of_service(take_away):
    world, finish = waiting_for_b()

    take_away(world)
    finish()
    world.after(10)

    assert world.node("a")["drain_status"] == "Failed"


def disconnect_b(world):
    world.disconnect("b")
    return lambda: world.connect("b")


def restart_b(world):
    lose(world, "b")
    world["b"].restart()
    world.connect("b")
    return world.make_all_reachable


@pytest.mark.parametrize(
    ("take_away", "code"), [(disconnect_b, "node-unreachable"), (restart_b, "node-joining")]
)
def test_drain_waits_for_a_target_that_is_coming_back(take_away, code):
    world, finish = waiting_for_b()
    bring_back = take_away(world)
    finish()
    world.after(5)
    assert migration_target(world.core.state, VM, "b").code == code
    assert world.node("a")["drain_status"] == "InProgress"

    bring_back()
    world.after(10)

    assert world.node("a")["drain_status"] == "Completed"
