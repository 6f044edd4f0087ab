"""A coordinator on a store with more records than it caches, seen through its API."""

import contextlib
import time

import pytest

from coordinator.history.io.pages import number_of, read_counter
from coordinator.history.summary import SUMMARY
from coordinator.store.interface import Put
from coordinator.store.io.etcd import EtcdStore
from coordinator.store.io.sqlite import SqliteStore
from coordinator.store.recent_attempts import RECENT_MAX
from coordinator.store.rows import ATTEMPTS, COUNTER, EVENTS, CounterRow
from lab.common.polling import until
from protocol.io.clock import boottime
from tests.coordinator.history.records import completed, failed, put, write
from tests.coordinator.io.scripted import ScriptedAgent, coordinator
from tests.etcd_server import running_etcd
from tests.support.needs import needs_program

NEWEST = RECENT_MAX + 250
WAIT_TIMEOUT_S = 60.0
DAY_S = 86_400


@pytest.fixture(
    scope="module",
    params=["sqlite", pytest.param("etcd", marks=needs_program("etcd", "etcd-server"))],
)
def etcd_urls(request, tmp_path_factory):
    if request.param == "sqlite":
        yield ()
        return
    with running_etcd(tmp_path_factory.mktemp("etcd")) as running:
        yield running.urls


@pytest.fixture
async def store(etcd_urls, tmp_path):
    if not etcd_urls:
        opened = await SqliteStore.open(tmp_path / "store")
    else:
        opened = await EtcdStore.open(etcd_urls, tmp_path.name)
    yield opened
    await opened.close()


async def eventually(what, probe):
    async def look():
        return await probe() or None

    return await until(what, look, WAIT_TIMEOUT_S)


@contextlib.asynccontextmanager
async def leading(store, agents):
    async with coordinator(store, WAIT_TIMEOUT_S) as bench:
        await eventually("the store was not read", lambda: is_loaded(bench))
        await bench.join(*agents)

        async def leads():
            return bench.driver.core.leads

        await eventually("the coordinator did not lead", leads)
        yield bench


async def is_loaded(bench):
    return bench.driver.is_loaded


async def age(store):
    """Form a cluster with the VM `quiet`, and add records as version 0.1.0 would have left them.

    Attempt 2 is the only one of `quiet`. The first 100 ended three days ago.
    """
    agents = [ScriptedAgent("a", requests_commit=False), ScriptedAgent("b")]
    async with leading(store, agents) as bench:
        formed = await bench.post("/cluster", name="lab", nodes=["a", "b"], threshold=120)
        assert formed[0] == 201, formed
        await bench.post("/vms", name="quiet", memory="1MiB", node="a")
        epoch = (await bench.until("/vms/quiet", state="Online"))["epoch"]
    now = boottime()  # the wall clock of the scripted coordinator
    rows = [completed(n, ended_at=now - 3 * DAY_S * (n <= 100)) for n in range(1, NEWEST + 1)]
    rows[1] = failed(2, vm="quiet", epoch=epoch - 1, reason="It broke.", ended_at=now - 3 * DAY_S)
    events = (await read_counter(store)).events
    await write(store, *map(put, rows), Put(COUNTER, CounterRow(events, NEWEST).data()))
    return agents


async def numbers(bench, query):
    return [attempt["attempt"] for attempt in await bench.get(f"/attempts?{query}")]


async def stored(store, prefix):
    return [number_of(row.key) for row in await store.range(prefix, limit=5000)]


async def counted(bench, outcome):
    async with bench.http.get(bench.url.replace("/api/v1", "/metrics")) as answer:
        lines = (await answer.text()).splitlines()
    name = f'hvlab_migrations_total{{outcome="{outcome}"}}'
    return next(float(line.split()[1]) for line in lines if line.startswith(name))


async def failure_reason(bench):
    resource = await bench.get("/resources/Virtual Machine quiet")
    return resource["parameters"]["MigrationFailureReason"]


async def test_old_records_are_not_in_memory_but_answer_every_query(store):
    agents = await age(store)
    async with leading(store, agents) as bench:
        await eventually("no summary was stored", lambda: store.range(SUMMARY))
        assert len(bench.driver.core.state.cache.attempts) <= RECENT_MAX + 1

        first = await numbers(bench, "limit=1000")
        rest = await numbers(bench, f"limit=1000&before={first[-1]}")
        assert first + rest == list(range(NEWEST, 0, -1))
        assert await numbers(bench, "limit=4&before=253") == [252, 251, 250, 249]
        assert await numbers(bench, "vm=quiet") == await numbers(bench, "outcome=failed") == [2]
        old, recent = await bench.get("/attempts/1"), await bench.get(f"/attempts/{NEWEST}")
        assert (old["state"], old["outcome"], old.keys()) == ("Closed", "completed", recent.keys())
        assert "Migration 1 of busy" in (await bench.get("/attempts/1/why"))["message"]
        assert (await bench.get("/vms/quiet/why"))["attempt"] == 2
        assert (await bench.post("/attempts/1/cancel"))[1]["error"]["code"] == "attempt-decided"
        assert (await bench.get("/attempts/1/memory"))["error"]["code"] == "attempt-ended"
        assert (await bench.call("GET", f"/attempts/{NEWEST + 1}"))[0] == 404
        assert await counted(bench, "completed") == NEWEST - 1
        assert await failure_reason(bench) != 0

    async with leading(store, agents) as bench:
        assert await failure_reason(bench) != 0
    assert await stored(store, ATTEMPTS) == list(range(1, NEWEST + 1))
    assert (await stored(store, EVENTS))[0] == 1


async def test_retention_deletes_old_records_without_lowering_metrics(store):
    agents = await age(store)

    async def limit(bench, prefix, oldest, **properties):
        status, body = await bench.call("PATCH", "/cluster/properties", json=properties)
        assert status == 200, body

        async def is_deleted():
            return number_of((await store.range(prefix, limit=1))[0].key) >= oldest

        await eventually(f"{properties} was not applied", is_deleted)

    async with leading(store, agents) as bench:
        await limit(bench, ATTEMPTS, 101, MigrationRetentionDays=2)
        assert await stored(store, ATTEMPTS) == list(range(101, NEWEST + 1))
        assert "MigrationRetention" in (await bench.get("/attempts/2"))["error"]["message"]

        await limit(bench, ATTEMPTS, NEWEST - 2, MigrationRetentionCount=3)
        assert await numbers(bench, "") == [NEWEST, NEWEST - 1, NEWEST - 2]
        assert (await stored(store, EVENTS))[0] == 1

        await bench.until("/vms/quiet", state="Online")
        running = (await bench.post("/vms/quiet/migrate", to="b"))[1]["attempt"]
        for _ in range(2):
            assert (await bench.post("/vms/quiet/migrate", to="b"))[0] == 409
        await limit(bench, ATTEMPTS, running, MigrationRetentionCount=1)

        async def is_refusal_deleted():
            return running + 1 not in await stored(store, ATTEMPTS)

        await eventually("the first refusal was not deleted", is_refusal_deleted)
        assert await stored(store, ATTEMPTS) == [running, running + 2]
        assert await numbers(bench, "") == [running + 2, running]

        newest = (await read_counter(store)).events
        await limit(bench, EVENTS, newest - 1, EventRetentionCount=2)
        assert len(await bench.get("/log")) >= 2

    async with leading(store, agents) as bench:
        assert await counted(bench, "completed") == NEWEST - 1
        assert await counted(bench, "refused") == 2


@pytest.mark.parametrize("step_s", [10 * DAY_S, -10 * DAY_S])
async def test_step_of_the_wall_clock_changes_no_age_for_retention(store, step_s, monkeypatch):
    agents = await age(store)
    real_time = time.time

    async def is_applied():
        return 100 not in await stored(store, ATTEMPTS)

    async with leading(store, agents) as bench:
        monkeypatch.setattr(time, "time", lambda: real_time() + step_s)
        limits = {"MigrationRetentionDays": 2, "EventRetentionDays": 2}
        await bench.call("PATCH", "/cluster/properties", json=limits)
        await eventually("the old records were not deleted", is_applied)

    assert (await read_counter(store)).clock_step_s == pytest.approx(step_s)
    assert await stored(store, ATTEMPTS) == list(range(101, NEWEST + 1))
    assert (await stored(store, EVENTS))[0] == 1
