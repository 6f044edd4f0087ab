"""Nothing that a test has begun or caused reaches the next test of a shared lab."""

import asyncio

import pytest

from hvlab import Inconclusive, Lab
from hvlab.lab import lifetime_of

TOPOLOGY = """\
name: lifetime
personality: 2019
timing: {delay: 300ms, threshold: 8}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: , node2: , node3: }
san: {networks: [lan], luns: [{name: data1, size: 256MiB, use: volume}]}
vms: {db: {memory: 16MiB, fill: random, disk: 4MiB, node: node1, workload: uniform}}
"""


@pytest.fixture
async def lab():
    async with Lab(topology=TOPOLOGY, check=True) as lab:
        yield lab


async def pass_to_next_test(lab):
    lifetime = lifetime_of(lab)
    await asyncio.to_thread(lifetime.end_test)
    await asyncio.to_thread(lifetime.begin_test)
    assert lifetime.reset_error == ""


async def freeze_until_down(lab, node):
    async with await lab.fault("pause", node):
        await lab.expect(lambda now: now.nodes[node].state == "Down")
    await lab.expect(lambda now: now.nodes[node].state == "Up")


async def dropouts_of(lab, node):
    return (await lab.run("node", "show", node))["dropouts"]


async def test_cancelled_command_has_ended_before_the_next_test(lab):
    moving = asyncio.create_task(lab.run("migrate", "db", to="node2", rate="8MB/s"))
    await lab.expect(lambda now: now.migrations)
    moving.cancel()
    await asyncio.wait([moving])

    await pass_to_next_test(lab)

    state = await lab.state()
    assert not state.migrations
    assert state.vms["db"].node == "node2"


async def test_migration_that_timed_out_is_withdrawn(lab):
    with pytest.raises(Inconclusive, match="still running"):
        await lab.migrate("db", "node2", rate="1MB/s", within_s=0)

    await pass_to_next_test(lab)

    state = await lab.state()
    assert not state.migrations
    assert state.vms["db"].node == "node1"


async def test_first_and_later_tests_meet_no_earlier_dropout_or_pause(lab):
    await freeze_until_down(lab, "node3")
    assert await dropouts_of(lab, "node3") == 1

    await lab.reset_between_tests()

    assert await dropouts_of(lab, "node3") == 0
    assert "save" not in [disruption.cause for disruption in await lab.disruptions()]

    await freeze_until_down(lab, "node3")
    await pass_to_next_test(lab)

    assert await dropouts_of(lab, "node3") == 0
