"""Which acknowledged rows does asynchronous replication lose in a failover?"""

from pathlib import Path

import pytest_asyncio

from hvlab import Lab

HERE = Path(__file__).parent
IMAGE = HERE / "postgres.tar"
# Both VMs start from the same database, so the replica needs no base backup.
STANDBY = ": >$PGDATA/standby.signal; exec postgres --primary-conninfo='host=primary user=postgres'"
PSQL = ["psql", "--host=127.0.0.1", "--username=postgres", "--tuples-only", "--command"]


async def sql(lab, vm, statement):
    return (await lab.exec(vm, [*PSQL, statement])).stdout.split()


async def set_up(lab):
    await lab.create_vm("primary", node="node1", container_image=IMAGE)
    await lab.create_vm(
        "replica", node="node2", container_image=IMAGE, command=["sh", "-c", STANDBY]
    )
    await lab.wait_for_port("primary", 5432, command=[*PSQL, "SELECT 1"])
    await sql(lab, "primary", "CREATE TABLE orders AS SELECT generate_series(1, 5)")
    await lab.wait_for_port("replica", 5432, command=[*PSQL, "TABLE orders"])


@pytest_asyncio.fixture
async def lab():
    async with Lab(topology=HERE / "cluster.yaml", set_up=set_up) as lab:
        yield lab


async def test_promoted_replica_lacks_the_rows_written_during_the_split(lab):
    await lab.fault("partition", "primary replica")
    await sql(lab, "primary", "INSERT INTO orders VALUES (6), (7), (8)")
    acknowledged = await sql(lab, "primary", "TABLE orders")

    assert await sql(lab, "replica", "SELECT pg_promote()") == ["t"]
    await sql(lab, "replica", "INSERT INTO orders VALUES (9)")  # it is the primary now
    kept = await sql(lab, "replica", "TABLE orders")

    lost = [order for order in acknowledged if order not in kept]
    print(f"acknowledged, but lost: {', '.join(lost)}")
    assert lost == ["6", "7", "8"]
