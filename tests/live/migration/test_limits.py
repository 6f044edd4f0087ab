"""Migration rate limits on real traffic, and concurrent migrations of one node."""

from pathlib import Path

from lab.common.polling import until
from lab.deploy.cluster import Data
from tests.live.cluster import live_cluster

MB = 10**6
MEMORY_BYTES = 48 << 20
TWO_AT_ONCE = "personality: 2012r2\nproperties: {MigrationsPerNode: 2}\n"
SIXTEEN_AT_ONCE = "personality: 2012r2\nproperties: {MigrationsPerNode: 16}\n"


def assert_limited_to(record: Data, bytes_per_s: int) -> None:
    """A busy machine can stay below a limit, but none may exceed it."""
    first = record["rounds"][0]
    assert record["transfer_options"]["rate_bytes_per_s"] == bytes_per_s
    assert first["wire_bytes"] / first["seconds"] <= 1.1 * bytes_per_s


async def test_migration_rate_is_the_lowest_of_its_limits(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(3, tmp_path, failure_logs) as cluster:
        await cluster.create("sql01", "48MiB", "node1")

        async def moved(to: str, **fields: object) -> Data:
            begun = await cluster.api.post("/vms/sql01/migrate", {"to": to, **fields})
            record = await cluster.wait_ended(begun["attempt"])
            assert record["outcome"] == "completed", record
            await cluster.wait_online("sql01")
            return record

        own = await moved("node2", rate="60MB/s", streams=2)
        assert_limited_to(own, 60 * MB)

        await cluster.api.put("/nodes/node3/migration-rate", {"rate": "40MB/s"})
        node = await moved("node3", rate="60MB/s")
        assert_limited_to(node, 40 * MB)

        await cluster.api.patch("/networks/migration", {"migration_rate": "30MB/s"})
        network = await moved("node1")
        assert network["network"] == "migration"
        assert_limited_to(network, 30 * MB)


async def test_two_migrations_run_concurrently_and_a_third_is_queued(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(3, tmp_path, failure_logs, more=TWO_AT_ONCE) as cluster:
        for name in ("vm1", "vm2", "vm3"):
            await cluster.create(name, "48MiB", "node1")
        await cluster.api.put("/nodes/node1/migration-rate", {"rate": "50MB/s"})

        async def asked(name: str, **fields: object) -> int:
            begun = await cluster.api.post(f"/vms/{name}/migrate", {"to": "node2", **fields})
            return int(begun["attempt"])

        first, second = await asked("vm1"), await asked("vm2")
        third = await asked("vm3")
        assert "its limit is 2 at a time" in (await cluster.attempt(third))["reason"]

        async def both_copy() -> bool | None:
            rows = [await cluster.attempt(number) for number in (first, second)]
            steps = [(row["live"] or {}).get("step") for row in rows]
            return True if steps == ["S5", "S5"] else None

        assert await until("they did not go side by side", both_copy)
        assert (await cluster.attempt(third))["state"] == "Queued"
        records = [await cluster.wait_ended(number) for number in (first, second, third)]

        assert [record["outcome"] for record in records] == ["completed"] * 3, records
        assert records[2]["queued_s"] > 0.5
        for record in records:  # each has its half of the node's limit
            assert_limited_to(record, 25 * MB)
        assert {(await cluster.vm(name))["node"] for name in ("vm1", "vm2", "vm3")} == {"node2"}


async def test_migrations_up_to_the_per_node_limit_all_run_concurrently(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(2, tmp_path, failure_logs, more=SIXTEEN_AT_ONCE) as cluster:
        names = [f"vm{number}" for number in range(1, 17)]
        for name in names:
            await cluster.create(name, "8MiB", "node1")
        await cluster.api.put("/nodes/node1/migration-rate", {"rate": "16MB/s"})

        begun = [await cluster.api.post(f"/vms/{name}/migrate", {"to": "node2"}) for name in names]

        async def all_copy() -> bool | None:
            rows = [await cluster.attempt(int(attempt["attempt"])) for attempt in begun]
            return all((row["live"] or {}).get("pages_sent") for row in rows) or None

        assert await until("some of them wait", all_copy)
