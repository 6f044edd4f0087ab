"""The claims of the live migration guide, each under a fault.

Run `pytest` in this folder, and add `--hvlab-fabric netns` or `compose` for another fabric.
"""

from pathlib import Path

import pytest

from hvlab import Lab

pytestmark = pytest.mark.hvlab(topology=Path(__file__).with_name("cluster.yaml"), check=True)


async def expect_progress(lab: Lab, name: str) -> None:
    steps = (await lab.vm(name)).steps
    assert steps is not None
    await lab.expect(lambda now: (later := now.vms[name].steps) is not None and later > steps + 20)


async def create_writer(lab: Lab) -> str:
    """Start the VM `books` on a node that does not own its volume, and return that node."""
    owner = (await lab.state()).volumes["Volume1"].owner
    node = next(node for node in lab.nodes if node != owner)
    await lab.create_vm("books", node=node, workload="ledger", disks=["16MiB"])
    return node


async def test_failed_migration_leaves_the_guest_on_its_source(lab: Lab) -> None:
    await lab.create_vm("sql01", node="node1")
    await lab.arm("kill", "target", at="copy")

    moved = await lab.migrate("sql01", to="node2")

    assert moved.outcome == "failed"
    await expect_progress(lab, "sql01")
    assert (await lab.vm("sql01")).node == "node1"


async def test_migration_takes_the_next_network_and_keeps_its_clients(lab: Lab) -> None:
    await lab.create_vm("web01", node="node1", workload="service", switch="external")
    await lab.fault("cut-network", "migration")

    async with lab.clients("web01", connections=4) as clients:
        moved = await lab.migrate("web01", to="node2", verify="full")

    assert moved.outcome == "completed"
    assert moved.network == "management"
    assert clients.dropped == 0


async def test_csv_traffic_moves_to_another_network(lab: Lab) -> None:
    await create_writer(lab)
    await lab.run("csv", "redirect", "Volume1", "on")

    await lab.fault("cut-network", "csv")

    await lab.expect(lambda now: now.networks["csv"].state != "Up")
    await expect_progress(lab, "books")


async def test_node_without_storage_paths_writes_through_the_owner(lab: Lab) -> None:
    node = await create_writer(lab)

    await lab.fault("cut-san", node)

    await lab.expect(lambda now: lab.events(id=5121))  # the volume is redirected
    await expect_progress(lab, "books")


async def test_guest_keeps_writing_when_the_volume_loses_its_owner(lab: Lab) -> None:
    await create_writer(lab)
    before = await lab.state()

    await lab.fault("kill", "owner:Volume1")

    owner = before.volumes["Volume1"].owner
    await lab.expect(lambda now: now.volumes["Volume1"].owner not in (None, owner), within_s=60)
    await expect_progress(lab, "books")
    assert (await lab.vm("books")).epoch == before.vms["books"].epoch


async def test_vm_of_a_dead_node_starts_elsewhere(lab: Lab) -> None:
    node = await create_writer(lab)

    await lab.fault("kill", node)

    await lab.expect(lambda now: now.vms["books"].node != node, within_s=60)
    await lab.expect(lambda now: now.vms["books"].state == "Online")


async def test_minority_of_a_split_loses_its_vm_and_rejoins(lab: Lab) -> None:
    await lab.create_vm("sql01", node="node4")

    async with await lab.fault("partition", "node1,node2,node3 node4"):
        await lab.expect(lambda now: now.vms["sql01"].node != "node4", within_s=60)
        await lab.expect(
            lambda now: now.nodes["node4"].state == "Joining" and now.votes.present == 4
        )

    await lab.expect(lambda now: now.nodes["node4"].state == "Up", within_s=60)


async def test_lost_witness_costs_one_vote(lab: Lab) -> None:
    await lab.expect(lambda now: now.votes.present == 5)

    await lab.fault("witness-down")

    await lab.expect(lambda now: now.votes.present == 4)
    await lab.expect_always(lambda now: now.has_quorum, for_s=3)


async def test_lost_heartbeats_alone_remove_a_node(lab: Lab) -> None:
    await lab.fault("cut", "node4", class_="heartbeat")

    # It is Down only for a moment, and then Joining, because it still reaches the coordinator.
    await lab.expect(lambda now: lab.events(id=1135, node="node4"))


@pytest.mark.hvlab(topology="one-wire", check=True)
async def test_heartbeats_pass_a_migration_that_fills_their_link(lab: Lab) -> None:
    await lab.create_vm("sql01", "32MiB", node="node1", fill="random")
    await lab.fault("limit-bandwidth", "node1", rate="40Mbit/s")

    moved = await lab.migrate("sql01", to="node2")

    assert moved.outcome == "completed"
    assert (moved.total_s or 0) > 6  # 32 MiB at 5 MB/s, which is longer than five heartbeats
    assert not await lab.events(id=1135)  # no node was removed
