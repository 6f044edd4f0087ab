"""In a partition, redis-cli gets other answers on each side, as Sentinel's documentation says."""

from pathlib import Path

import pytest
import pytest_asyncio

from hvlab import Lab

HERE = Path(__file__).parent
VMS = ("db1", "db2", "db3")
START = """
[ "$HOSTNAME" = db1 ] || primary="--replicaof db1 6379"
redis-server --protected-mode no --repl-diskless-sync-delay 0 $primary &
echo "sentinel resolve-hostnames yes
sentinel monitor orders db1 6379 2
sentinel down-after-milliseconds orders 3000
sentinel failover-timeout orders 10000" >sentinel.conf
exec redis-server sentinel.conf --sentinel
"""


async def set_up(lab):
    for vm in VMS:
        await lab.create_vm(vm, container_image=HERE / "redis.tar", command=["sh", "-c", START])
    async with await lab.add_client("setup") as setup:
        for vm in VMS:
            await until(setup, f"-h {vm} -p 26379 info sentinel", "slaves=2,sentinels=3")
            await until(setup, f"-h {vm} info replication", "role:master|link_status:up")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lab():
    async with Lab(topology=HERE / "cluster.yaml", set_up=set_up) as lab:
        await lab.reset_between_tests()
        yield lab


async def until(client, request, reply):
    repeat = f"until timeout 2 redis-cli {request} | grep -qE '{reply}'; do sleep 0.3; done"
    await client.run(["sh", "-c", repeat], within_s=120)


async def primary(client, sentinel):
    request = f"redis-cli -h {sentinel} -p 26379 sentinel get-master-addr-by-name orders"
    return (await client.run(request)).stdout.split()[0]


async def write(client, sentinel):
    request = f"redis-cli -h {await primary(client, sentinel)} set writer {client.name}"
    return (await client.run(request)).stdout.split()[0]


@pytest.mark.parametrize(("replicas", "left_reply"), [(0, "OK"), (1, "NOREPLICAS")])
async def test_each_side_has_its_own_primary(lab, replicas, left_reply):
    left = await lab.add_client("left")
    right = await lab.add_client("right")
    await left.run(f"redis-cli -h db1 config set min-replicas-to-write {replicas}")
    await left.run("redis-cli -h db1 config set min-replicas-max-lag 1")

    async def sides_disagree(_):
        return await primary(left, "db1") != await primary(right, "db2")

    async with await lab.fault("partition", "db1,left db2,db3,right"):
        await lab.expect(sides_disagree, within_s=120)
        assert await write(right, "db2") == "OK"
        assert await write(left, "db1") == left_reply

    await until(left, "-h db1 get writer", "right")  # the later write on the left is lost
