"""Compaction of etcd, including a follower whose watch falls behind it."""

import asyncio
import contextlib

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from coordinator.config import CoordinatorConfig
from coordinator.eventlog.io.event_stream import EventStream
from coordinator.follower_core import FollowerCore
from coordinator.history.io.compaction import compact_periodically
from coordinator.leadership.io.follower import Follower
from coordinator.store.interface import Compacted, Delete, Put, Row, Txn
from coordinator.store.io.etcd import EtcdStore
from coordinator.store.io.etcd_gateway import COMPACTION, AccessDenied, Credentials, Gateway
from coordinator.store.recent_attempts import RECENT_MAX
from coordinator.store.rows import COUNTER, CounterRow, attempt_key
from lab.common.polling import until
from protocol.errors import StoreError
from protocol.io.clock import boottime
from tests.coordinator.history.records import completed, put, write
from tests.etcd_server import running_etcd
from tests.support.needs import needs_program

pytestmark = needs_program("etcd", "etcd-server")


@pytest.fixture(scope="module")
def etcd(tmp_path_factory):
    with running_etcd(tmp_path_factory.mktemp("etcd")) as running:
        yield running


@pytest.fixture
async def store(etcd, request):
    opened = await EtcdStore.open(etcd.urls, request.node.name)
    yield opened
    await opened.close()


async def first_change(store, revision):
    """Return the first change from `revision` on, or None if that was compacted."""
    async with contextlib.aclosing(store.watch("vm/", revision)) as watch:
        with contextlib.suppress(Compacted):
            return await anext(watch)
    return None


async def test_only_the_leader_compacts_and_current_rows_stay(store):
    term = await store.take_term(1, "c1")
    writes = [await store.transact(Txn(term, puts=(Put("vm/a", {"n": n}),))) for n in range(3)]
    asked, is_leader = [], False

    def leads():
        asked.append(is_leader)
        return is_leader

    async def was_asked_twice():
        return len(asked) >= 2 or None

    async def is_compacted():
        return await first_change(store, writes[0].revision) is None or None

    async with asyncio.TaskGroup() as group:
        compacting = group.create_task(compact_periodically(store, 0.01, leads))
        await until("the follower did not consider compacting", was_asked_twice, 60)
        assert (await first_change(store, writes[0].revision)).value == {"n": 0}
        is_leader = True
        await until("the leader did not compact", is_compacted, 60)
        compacting.cancel()

    assert (await store.get("vm/a")).value == {"n": 2}


async def test_watch_never_skips_a_deletion_at_the_compacted_revision(store):
    term = await store.take_term(1, "c1")
    await store.transact(Txn(term, puts=(Put("vm/a", {}),)))
    deleted = (await store.transact(Txn(term, deletes=(Delete("vm/a"),)))).revision
    await store.transact(Txn(term, puts=(Put("vm/b", {}),)))
    await store.gateway.write("kv/compaction", {"revision": str(deleted), "physical": True})

    assert await first_change(store, deleted) in (None, Row("vm/a", None, deleted))
    assert (await first_change(store, deleted + 1)).key == "vm/b"


async def test_refused_compaction_names_the_root_role_and_is_no_authentication_failure():
    async def respond_like_etcd_3_5_30(request):
        if request.path.endswith("authenticate"):
            return web.json_response({"token": "token"})
        return web.json_response({"error": "etcdserver: permission denied"}, status=403)

    app, denials = web.Application(), []
    app.router.add_post("/{path:.*}", respond_like_etcd_3_5_30)
    user = Credentials(user="lab", on_denied=lambda endpoint, cause: denials.append(cause))
    async with TestServer(app) as server, contextlib.AsyncExitStack() as stack:
        gateway = Gateway([str(server.make_url(""))], user)
        stack.push_async_callback(gateway.close)
        with pytest.raises(StoreError, match="root role"):
            await gateway.write(COMPACTION, {"revision": "1"})
        assert denials == []
        with pytest.raises(AccessDenied, match="readwrite"):
            await gateway.write("kv/txn", {})


class OvertakenStore(EtcdStore):
    """Before its first watch starts, another client deletes a record and compacts past that."""

    deletes = ()

    async def watch(self, prefix, from_revision):
        if deletes := self.deletes:
            self.deletes = ()
            await self.transact(Txn(await self.take_term(1, "c1"), deletes=deletes))
            await self.take_term(1, "c1")
            await self.gateway.write("kv/compaction", {"revision": str(await self.revision())})
        async with contextlib.aclosing(super().watch(prefix, from_revision)) as changes:
            async for row in changes:
                yield row


async def test_follower_mirrors_recent_records_and_rereads_them_after_a_compaction(etcd):
    store, newest = await OvertakenStore.open(etcd.urls, "overtaken"), RECENT_MAX + 10
    try:
        records = [put(completed(number)) for number in range(1, newest + 1)]
        await write(store, *records, Put(COUNTER, CounterRow(0, newest).data()))
        store.deletes = (Delete(attempt_key(11)),)
        core = FollowerCore(CoordinatorConfig(lab="lab", leader="c2"))
        follower = Follower(core, store, EventStream(store, lambda: None), boottime)

        async def mirrored():
            numbers = list(follower.snapshot().state.cache.attempts)
            return numbers if numbers and 11 not in numbers else None

        async with asyncio.TaskGroup() as group:
            mirroring = group.create_task(follower.run())
            numbers = await until("the follower kept the deleted record", mirrored, 60)
            mirroring.cancel()
    finally:
        await store.close()

    assert numbers == list(range(12, newest + 1))
