"""Reads that arrive before the coordinator has read its store."""

import asyncio

from coordinator.io.api.loading import LOAD_TIMEOUT_S
from tests.coordinator.io.scripted import ScriptedAgent, coordinator
from tests.coordinator.store.instant_store import InstantStore


class StalledStore(InstantStore):
    """Answers no range read until `is_working` is set."""

    def __init__(self, backend):
        super().__init__(backend)
        self.is_working = asyncio.Event()

    async def range(self, prefix, after_key="", limit=1000):
        await self.is_working.wait()
        return await super().range(prefix, after_key, limit)


async def test_unread_store_is_an_error_and_not_an_empty_cluster():
    first = InstantStore()
    async with coordinator(first) as bench:
        await bench.form(ScriptedAgent("node1"))
        assert (await bench.post("/vms", name="sql01", memory="1MiB"))[0] == 201
    store = StalledStore(first.backend)

    async with coordinator(store) as bench:
        try:
            async with (
                asyncio.timeout(10 * LOAD_TIMEOUT_S),
                bench.http.get(f"{bench.url}/vms") as r,
            ):
                refused = r.status, (await r.json())["error"]["code"]
        finally:
            store.is_working.set()
        vms = await bench.get("/vms")

    assert refused == (503, "store-unavailable")
    assert [vm["name"] for vm in vms] == ["sql01"]
