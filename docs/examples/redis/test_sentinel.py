"""Redis with Sentinel loses acknowledged writes in a split, unless the client uses WAIT."""

import asyncio
import contextlib
from pathlib import Path

import pytest
import pytest_asyncio
from redis import Redis
from redis.sentinel import MasterNotFoundError, Sentinel

from hvlab import Lab

HERE = Path(__file__).parent
VMS = ("db1", "db2", "db3")
START = """
redis-server --protected-mode no --repl-diskless-sync-delay 0 &
: >>sentinel.conf
exec redis-server sentinel.conf --sentinel
"""


async def set_up(lab):
    for vm in VMS:
        await lab.create_vm(vm, container_image=HERE / "redis.tar", command=["sh", "-c", START])
    # The guests can use the test's addresses too, so Sentinel announces ones that work here.
    primary, *replicas = [await lab.wait_for_port(vm, 6379) for vm in VMS]
    for replica in replicas:
        Redis(*replica).replicaof(*primary)
    await lab.expect(lambda _: Redis(*primary).info()["connected_slaves"] == 2)
    sentinels = [Redis(*await lab.wait_for_port(vm, 26379)) for vm in VMS]
    for each in sentinels:
        each.sentinel_monitor("orders", *primary, quorum=2)
        # Emulated guests that share a few processors can stall for seconds.
        each.sentinel_set("orders", "down-after-milliseconds", 10000)
        each.sentinel_set("orders", "failover-timeout", 10000)
    await lab.expect(lambda _: all(map(knows_its_peers, sentinels)), within_s=60)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lab():
    async with Lab(topology=HERE / "cluster.yaml", set_up=set_up) as lab:
        await lab.reset_between_tests()
        yield lab


def knows_its_peers(sentinel):
    return sentinel.info()["master0"]["sentinels"] == 3


@pytest.mark.parametrize("waits", [False, True], ids=["default", "wait"])
async def test_acknowledged_writes_in_a_split(lab, waits):
    sentinels = [await lab.wait_for_port(vm, 26379) for vm in VMS]
    client = Sentinel(sentinels).master_for("orders")  # it asks db1's first
    majority = Sentinel(sentinels[1:])
    old_primary = majority.discover_master("orders")
    acknowledged = set()

    async def write(orders):
        for order in orders:
            client.sadd("orders", order)
            if not waits or client.wait(2, 1000) == 2:
                acknowledged.add(order)
            await asyncio.sleep(0.1)

    await write(range(10))
    async with await lab.fault("partition", "db1 db2,db3"):
        await write(range(10, 20))
        await lab.expect(lambda _: primary_of(majority) not in (None, old_primary), within_s=180)
    await lab.expect(lambda _: Redis(*old_primary).role()[0] == b"slave", within_s=180)

    kept = set(map(int, majority.master_for("orders").smembers("orders")))
    print(f"{len(acknowledged - kept)} of {len(acknowledged)} acknowledged writes are lost")
    assert len(acknowledged) >= 5
    assert acknowledged - kept == (set() if waits else set(range(10, 20)))
    for vm in VMS:
        if "+tilt" in await lab.output(vm):
            print(f"the Sentinel of {vm} has seen a stall or a jump of its clock")


def primary_of(sentinels):
    with contextlib.suppress(MasterNotFoundError):  # the failover is under way
        return sentinels.discover_master("orders")
