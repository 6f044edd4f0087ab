"""Does PostgreSQL keep its connections in a live migration, and its rows in a failover?"""

import asyncio
from pathlib import Path

import psycopg
import pytest_asyncio

from hvlab import Lab

HERE = Path(__file__).parent
IMAGE = HERE / "postgres.tar"


async def set_up(lab):
    """Runs once. Later test runs start from its result, until it or the image changes."""
    await lab.create_vm("db", container_image=IMAGE)
    async with await connect(lab) as db:
        await db.execute("CREATE TABLE orders (number integer)")
    await lab.ssh("db", "sync")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lab():
    """Each test starts with PostgreSQL running, and an empty table."""
    async with Lab(topology=HERE / "cluster.yaml", set_up=set_up) as lab:
        await lab.reset_between_tests()
        yield lab


async def connect(lab):
    """Wait for the port, and then for PostgreSQL, which refuses clients while it recovers."""
    host, port = await lab.wait_for_port("db", 5432)
    async with asyncio.timeout(180):
        while True:
            try:
                return await psycopg.AsyncConnection.connect(
                    host=host, port=port, user="postgres", autocommit=True
                )
            except psycopg.OperationalError:
                await asyncio.sleep(0.5)


async def insert(db, acknowledged):
    number = len(acknowledged)
    await db.execute("INSERT INTO orders VALUES (%s)", [number])
    acknowledged.add(number)


async def rows_after_failover(lab):
    node = (await lab.vm("db")).node
    await lab.fault("kill", node)
    await lab.expect(lambda now: now.vms["db"].node != node, within_s=60)
    async with await connect(lab) as db:
        return {number async for (number,) in await db.execute("SELECT number FROM orders")}


async def test_every_acknowledged_row_survives(lab):
    acknowledged = set()
    async with await connect(lab) as db:
        migration = asyncio.create_task(lab.migrate("db"))
        while not migration.done():
            await insert(db, acknowledged)
        assert (await migration).outcome == "completed"
        for _ in range(100):  # still on the same connection
            await insert(db, acknowledged)

    assert await rows_after_failover(lab) == acknowledged


async def test_rows_are_lost_without_fsync(lab):
    acknowledged = set()
    async with await connect(lab) as db:
        await db.execute("ALTER SYSTEM SET fsync = off")
        await db.execute("SELECT pg_reload_conf()")
        for _ in range(100):
            await insert(db, acknowledged)

    lost = acknowledged - await rows_after_failover(lab)
    print(f"{len(lost)} of {len(acknowledged)} acknowledged rows are lost")
    assert lost
