"""Each test finds the lab as the fixture left it, whatever the test before it has done."""

import asyncio

import pytest

from hvlab import Inconclusive, Lab, Refused

TOPOLOGY = """
name: reset
timing: {delay: 250ms, threshold: 10}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 256MiB}, node2: {memory: 256MiB}, node3: {memory: 256MiB}}
san: {luns: [{name: data1, size: 128MiB, use: volume}]}
"""
RESUMED = 9036


async def set_up(lab):
    await lab.create_vm("db", "4MiB", node="node1", disk="1MiB", workload="ledger:rate=10/s")
    await lab.create_vm("web", "4MiB", node="node2")
    await lab.create_vm("spare", "4MiB", node="node3", start=False)
    await lab.reset_between_tests()


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HVLAB_HOME", str(tmp_path_factory.mktemp("home")))
        with Lab(topology=TOPOLOGY, check=True) as lab:
            asyncio.run(set_up(lab))
            yield lab


async def kill_a_node(lab):
    await lab.fault("kill", "node1")
    await lab.expect(lambda now: now.vms["db"].node != "node1")
    with pytest.raises(Refused, match="node1 is Down"):
        await lab.reset_between_tests()


async def change_vms(lab):
    await lab.run("vm", "stop", "db")
    await lab.run("vm", "set", "db", memory="8MiB")
    await lab.run("vm", "rename", "db", "old")
    await lab.create_vm("extra", "4MiB")
    await lab.run("vm", "start", "spare")
    with pytest.raises(Inconclusive):
        await lab.migrate("web", rate="1MB/s", within_s=0)


async def take_nodes_out_of_service(lab):
    await lab.run("drain", "node1")
    await lab.run("node", "stop", "node2")


async def stop_the_cluster(lab):
    await lab.run("cluster", "stop")


async def do_nothing(lab):
    pass


@pytest.mark.parametrize(
    "then", [kill_a_node, change_vms, take_nodes_out_of_service, stop_the_cluster, do_nothing]
)
async def test_lab_is_as_the_fixture_left_it(lab, then):
    now = await lab.state()
    resumed = await lab.run("events", id=RESUMED, after=0)

    assert {name: f"{vm.state}@{vm.node}" for name, vm in now.vms.items()} == {
        "db": "Online@node1",
        "web": "Online@node2",
        "spare": "Offline@node3",
    }
    assert {node.state for node in now.nodes.values()} == {"Up"}
    assert await lab.faults() == []
    assert (await lab.run("vm", "show", "db"))["memory_bytes"] == 4 << 20
    assert now.vms["db"].epoch in [event["epoch"] for event in resumed if event["vm"] == "db"]
    await then(lab)
