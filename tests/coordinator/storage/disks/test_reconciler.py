"""Disk ownership and fencing through node failures, lost paths and planned moves."""

import pytest

from coordinator.membership.pauses import PauseNode
from coordinator.membership.stopping import StopNode
from coordinator.requests import Accepted, Declined
from coordinator.resources.control import SwitchResource
from coordinator.storage.disks.plans import AddClusterDisk, MoveClusterDisk, RemoveClusterDisk
from coordinator.storage.volumes.plans import RemoveSharedVolume
from coordinator.store.disk_rows import DiskRow
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import StartVm
from protocol.messages import DiskLost, FenceDisk, GrantDisk, OwnDisk, RequestRefused, UseDisks
from protocol.names import Epoch, NodeName
from tests.coordinator.driver import another, formed
from tests.coordinator.storage.clusters import (
    DETECTED_S,
    SQL,
    clustered,
    disk_row,
    on_volume,
    owner_of,
    owners_on,
    shared,
)
from tests.coordinator.storage.san import San, with_san


def test_a_disk_that_all_nodes_see_becomes_available_storage_and_has_one_owner() -> None:
    world, san = clustered()

    for number, disk in enumerate(san.luns, start=1):
        row = disk_row(world, disk)
        assert (row["number"], row["state"], row["role"]) == (number, "Online", "Available Storage")
        assert len(owners_on(san, disk)) == 1


def test_the_owners_are_spread_over_the_nodes() -> None:
    world, san = clustered(count=6)

    owners = sorted(owner_of(world, disk) for disk in san.luns)
    assert owners == ["a", "a", "b", "b", "c", "c"]


def test_a_disk_that_one_node_does_not_see_is_not_clustered() -> None:
    world = formed()
    san = with_san(world)
    disk = next(iter(san.luns))
    world["c"].storage = San({})
    world["c"].storage.report(world["c"])
    world.drain()

    refusal = world.ask(AddClusterDisk(disk))
    assert isinstance(refusal, Declined)
    assert (refusal.status, refusal.code) == (409, "disk-not-shared")
    assert "not visible to c" in refusal.message


def test_disks_are_registered_then_granted_then_owned() -> None:
    world, san = clustered()

    grants = [s.message for s in world.sent(GrantDisk) if isinstance(s.message, GrantDisk)]
    assert {grant.registrations for grant in grants} == {1}
    for disk in san.luns:
        assert len(disk_row(world, disk)["registrants"]) == 3  # type: ignore[arg-type]
    order = [type(send.message) for send in world.actions if hasattr(send, "message")]
    assert order.index(UseDisks) < order.index(GrantDisk) < order.index(OwnDisk)


def test_a_planned_move_has_no_moment_with_two_owners() -> None:
    world, san, disk = shared()
    before = disk_row(world, disk)
    other = next(n for n in "abc" if n != before["owner"])

    assert world.ask(MoveClusterDisk("Volume1", NodeName(other), True)) == Accepted(
        {"disk": "Volume1", "node": other}
    )
    world.after(3)
    assert owner_of(world, disk) == other
    assert disk_row(world, disk)["epoch"] == int(str(before["epoch"])) + 1
    assert owners_on(san, disk) == [world[other].incarnation]
    assert world.sent(FenceDisk) == []


@pytest.mark.parametrize("victim", ["owner", "other"])
def test_dead_node_is_fenced_before_disk_is_reassigned(victim: str) -> None:
    world, san, disk = shared()
    owner = owner_of(world, disk)
    dead = owner if victim == "owner" else next(n for n in "abc" if n != owner)
    world.die(dead)
    world.after(DETECTED_S)

    assert owner_of(world, disk) != dead
    assert len(san.luns[disk].keys) == 2
    assert san.fences
    fenced_at = max(i for i, a in enumerate(world.actions) if a in world.sent(FenceDisk))
    owned_at = [
        i
        for i, a in enumerate(world.actions)
        if a in world.sent(OwnDisk) and a.message.disk == disk  # type: ignore[union-attr]
    ]
    assert victim == "other" or fenced_at < max(owned_at)


def test_failover_waits_until_a_survivor_has_a_path_to_fence() -> None:
    world, san, disk = shared()
    owner = owner_of(world, disk)
    world.ask(CreateVm(SQL, on_volume(), NodeName(owner), True))
    world.after(2)
    assert SQL in world[owner].vms
    for name in "abc":
        if name != owner:
            san.pathless.add((name, disk))
            san.report(world[name])
    world.drain()
    world.die(owner)
    world.after(2 * DETECTED_S)

    row = disk_row(world, disk)
    assert (row["state"], row["owner"]) == ("Offline", owner)
    assert "may still write to Volume1" in str(world.vm(SQL)["reason"])
    for name in "abc":
        san.pathless.discard((name, disk))
        if name != owner:
            san.report(world[name])
    world.after(5)
    assert owner_of(world, disk) != owner
    assert any(SQL in world[name].vms for name in "abc" if name != owner)


def test_a_vm_starts_elsewhere_only_after_the_fence() -> None:
    world, san, disk = shared()
    owner = owner_of(world, disk)
    home = next(n for n in "abc" if n != owner)
    world.ask(CreateVm(SQL, on_volume(), NodeName(home), True))
    world.after(2)
    san.silent |= set("abc") - {home}
    world.die(home)
    world.after(DETECTED_S)
    others = [n for n in "abc" if n != home]

    # All who are left are asked to fence and do not, and so nobody starts the VM.
    assert not any(SQL in world[name].vms for name in others)
    san.silent.clear()
    world.after(5)
    assert san.fences
    assert any(SQL in world[name].vms for name in others)


def test_another_member_fences_if_the_owner_does_not_answer() -> None:
    world, san, disk = shared()
    owner = owner_of(world, disk)
    dead, third = (n for n in "abc" if n != owner)
    san.silent.add(owner)
    world.die(dead)
    world.after(DETECTED_S)

    assert [incarnation for incarnation, of, _ in san.fences if of == disk] == [
        world[third].incarnation
    ]


def test_live_owner_is_fenced_after_unclean_release() -> None:
    world, san, disk = shared()
    owner = world[owner_of(world, disk)]
    san.gives_up(owner, disk)
    world.drain()
    world.after(5)

    assert owner_of(world, disk) != owner.name
    assert san.fences[-1][2][0] == owner.incarnation
    san.finds_path(owner, disk)
    world.after(5)
    assert san.may_write(owner, disk)
    assert san.volumes[owner.incarnation, disk].epoch == disk_row(world, disk)["epoch"]


def test_only_node_with_path_fences_its_own_old_key_after_unclean_release() -> None:
    """Otherwise the disk would have no owner until a node restarted."""
    world, san, disk = shared()
    owner = world[owner_of(world, disk)]
    for name in sorted({*"abc"} - {owner.name}):
        san.pathless.add((name, disk))
        san.report(world[name])
    before = DiskRow.read(disk_row(world, disk))
    san.gives_up(owner, disk)
    world.drain()
    world.after(5)
    assert disk_row(world, disk)["state"] == "Offline"

    san.finds_path(owner, disk)
    world.after(10)

    assert disk_row(world, disk)["state"] == "Online"
    assert DiskRow.read(disk_row(world, disk)).epoch > before.epoch
    assert owner_of(world, disk) == owner.name
    assert san.may_write(owner, disk)


def test_node_stays_a_registrant_after_its_old_key_is_fenced() -> None:
    """It may have registered its next key already."""
    world, san, disk = shared()
    owner = world[owner_of(world, disk)]
    san.gives_up(owner, disk)
    world.drain()
    world.after(5)

    kept = DiskRow.read(disk_row(world, disk)).registrant(owner.incarnation)
    assert kept is not None
    assert kept.fenced_to == 0


def test_node_that_lost_its_key_loses_the_disk_and_its_vms() -> None:
    world, san, disk = shared()
    owner = world[owner_of(world, disk)]
    world.ask(CreateVm(SQL, on_volume(), owner.name, True))
    world.after(2)
    key = san.key(owner, disk)
    san.luns[disk].keys.discard(key)
    use = san.use(owner, disk)
    use.lost, use.owns = True, None
    san.report(owner)
    owner.send(DiskLost(owner.known, owner.term, owner.incarnation, disk, key, "it was preempted"))
    world.drain()
    world.after(6)

    assert 1038 in world.events()
    assert owner_of(world, disk) != owner.name
    assert SQL not in owner.vms
    assert any(SQL in agent.vms for agent in world.agents.values())


def test_node_that_fails_to_mount_disk_is_skipped() -> None:
    world, san, disk = shared()
    owner = owner_of(world, disk)
    others = [n for n in "abc" if n != owner]
    san.fails_to_own = {others[0]: "it cannot be mounted", others[1]: ""}
    world.ask(MoveClusterDisk("Volume1", NodeName(others[0]), True))
    world.after(5)

    assert owner_of(world, disk) in (owner, others[1])
    assert 5150 in world.events()


def test_drain_moves_disks_off_the_node() -> None:
    world, _, disk = shared()
    owner = owner_of(world, disk)
    world.ask(PauseNode(NodeName(owner), True))
    world.after(6)

    assert owner_of(world, disk) != owner
    assert not world.node(owner)["draining"]


def test_drain_goes_on_without_a_tick_once_every_node_has_found_the_new_owner() -> None:
    world, san, disk = shared()
    owner = NodeName(owner_of(world, disk))
    world.ask(CreateVm(SQL, on_volume(), owner, True))
    world.after(3)
    san.is_mounting = True
    world.ask(PauseNode(owner, True))
    san.is_mounting = False

    for agent in world.agents.values():
        assert not world.core.state.cache.attempts.latest(SQL)
        san.report(agent)
        world.drain()

    assert world.core.state.cache.attempts.latest(SQL)


def test_a_node_that_is_stopped_owns_no_disk_when_it_leaves() -> None:
    world, _, disk = shared()
    owner = owner_of(world, disk)
    world.ask(StopNode(NodeName(owner)))
    world.after(10)

    assert world.node(owner)["state"] == "Down"
    assert owner_of(world, disk) != owner
    sent = [type(s.message).__name__ for s in world.sent(FenceDisk)]
    assert sent, "its keys are removed once it is out"


def test_re_added_disk_starts_above_its_old_epoch() -> None:
    world, san, disk = shared()
    for name in "ba":
        world.ask(MoveClusterDisk("Volume1", NodeName(name), True))
        world.after(3)
    epoch = int(str(disk_row(world, disk)["epoch"]))
    world.ask(RemoveSharedVolume("Volume1"))
    world.after(3)
    world.ask(RemoveClusterDisk(disk))
    world.after(3)
    for key in san.uses:
        san.uses[key].registered = False
    world.ask(AddClusterDisk(disk))
    world.after(5)
    assert int(str(disk_row(world, disk)["epoch"])) > epoch


def test_new_leader_completes_disk_failover() -> None:
    world, san, disk = shared()
    owner = owner_of(world, disk)
    world.die(owner)
    second = another(world)
    for agent in second.agents.values():
        agent.storage = san
    second.begin()
    second.connect(*[n for n in "abc" if n != owner])
    second.after(2 * DETECTED_S)

    row = second.row(f"disk/{disk}")
    assert row["state"] == "Online"
    assert row["owner"] != owner
    assert san.fences


def test_repeated_request_refused_report_is_logged_once() -> None:
    world, _, _ = shared()
    agent = world["a"]
    head = agent.known, agent.term, agent.incarnation

    for _ in range(3):
        agent.send(RequestRefused(*head, SQL, Epoch(4), "write"))
    world.drain()

    assert world.events().count(9076) == 1


def test_start_waits_for_the_nodes_to_reconnect_to_a_volume_that_has_just_moved():
    world, san, _ = shared()
    world.ask(CreateVm(SQL, on_volume(), NodeName("a"), False))
    san.is_mounting = True
    world.ask(MoveClusterDisk("Volume1", None, is_volume=True))
    world.after(1)

    assert isinstance(world.ask(StartVm(SQL)), Accepted)
    assert SQL not in world["a"].vms

    san.is_mounting = False
    for name in "abc":
        san.report(world[name])
    world.after(2)
    assert SQL in world["a"].vms


def other_than(world, owner):
    return NodeName(next(name for name in world.agents if name != owner))


def test_disk_does_not_return_to_an_owner_that_was_paused_while_it_was_offline():
    world, _, disk = shared()
    owner = NodeName(owner_of(world, disk))
    world.ask(SwitchResource("Cluster Disk 1", False))
    world.after(3)
    world.ask(PauseNode(owner, False))
    epoch = disk_row(world, disk)["epoch"]

    world.ask(SwitchResource("Cluster Disk 1", True))
    world.after(6)

    assert owner_of(world, disk) != owner
    assert disk_row(world, disk)["epoch"] == epoch + 1


def test_disk_stays_on_the_paused_node_to_which_an_operator_has_moved_it():
    world, _, disk = shared()
    target = other_than(world, owner_of(world, disk))
    world.ask(PauseNode(target, False))

    world.ask(MoveClusterDisk("Volume1", target, is_volume=True))
    world.after(6)

    assert owner_of(world, disk) == target


def test_move_to_a_drained_node_is_refused_because_the_disk_would_leave_again():
    world, _, disk = shared()
    target = other_than(world, owner_of(world, disk))
    world.ask(PauseNode(target, True))
    world.after(3)

    refusal = world.ask(MoveClusterDisk("Volume1", target, is_volume=True))

    assert refusal.code == "cannot-own"
    assert "drained" in refusal.message
