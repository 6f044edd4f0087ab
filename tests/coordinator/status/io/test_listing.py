"""Lists are filtered, paged and built in steps, and other reads do not grow with the cluster."""

import asyncio
from dataclasses import replace

import pytest
from prometheus_client.openmetrics.parser import text_string_to_metric_families as parse_open
from prometheus_client.parser import text_string_to_metric_families as parse_text

from coordinator.status.io.metrics import DISK_METRICS
from coordinator.status.io.metrics_page import MetricsPage
from coordinator.status.io.schemas import Status, StatusSummary
from coordinator.store.cache import StoreCache
from coordinator.store.disk_rows import DiskRow, disk_key
from coordinator.store.rows import vm_key
from protocol.disks import DiskRole
from protocol.errors import StoreError
from protocol.names import VmDisk
from protocol.vm_settings.table import StoredSettings
from tests.coordinator.io.scripted import Stream
from tests.coordinator.status.large import LargeClusterApi
from tests.support.lines import Lines

SMALL, LARGE = 300, 1200


def vms(*numbers):
    return [f"vm{number:04}" for number in numbers]


@pytest.fixture(scope="module")
def sizes():
    return LargeClusterApi(SMALL), LargeClusterApi(LARGE)


@pytest.mark.parametrize(
    ("operation", "path", "query", "status"),
    [
        ("vm", {"vm": "VM0002"}, {}, 200),
        ("vm", {"vm": "vm0100x"}, {}, 404),
        ("group", {"group": "VM0002"}, {}, 200),
        ("group", {"group": "vm0100x"}, {}, 404),
        ("resource", {"resource": "virtual machine VM0002"}, {}, 200),
        ("resource", {"resource": "Cluster Name"}, {}, 200),
        ("resource", {"resource": "Virtual Machine vm0100x"}, {}, 404),
        ("node", {"node": "A"}, {}, 200),
        ("cluster", {}, {}, 200),
        ("quorum", {}, {}, 200),
        ("statusSummary", {}, {}, 200),
        ("vms", {}, {"node": "a"}, 200),
        ("vms", {}, {"state": "Failed"}, 200),
        ("vms", {}, {"after": "vm0200", "limit": 10}, 200),
        ("groups", {}, {"node": "a"}, 200),
        ("resources", {}, {"group": "vm0002"}, 200),
        ("resources", {}, {"node": "a"}, 200),
        ("vhds", {}, {"vm": "vm0002"}, 200),
    ],
)
async def test_work_after_a_change_does_not_grow_with_the_cluster(
    sizes, operation, path, query, status
):
    work = []
    for api in sizes:
        await api.read("statusSummary")
        await api.read(operation, path, **query)
        api.harness.vm("vm0002", settings=StoredSettings(notes="changed"))
        with Lines("coordinator.", "difflib").counted() as lines:
            assert (await api.read(operation, path, **query))[0] == status
        work.append(lines.count)

    assert 0 < work[1] <= 1.1 * work[0]


async def scrape(api):
    await MetricsPage(api.stream).encode(lambda metric: b"")


@pytest.mark.parametrize("operation", ["vms", "groups", "status", "metrics"])
async def test_the_longest_step_of_a_full_list_does_not_grow_with_the_cluster(operation):
    longest = []
    for size in (SMALL, 3 * SMALL):
        api, steps = LargeClusterApi(size), []
        with Lines("coordinator.", "difflib").counted() as lines:
            reading = asyncio.create_task(
                scrape(api) if operation == "metrics" else api.read(operation)
            )
            while not reading.done():
                before = lines.count
                await asyncio.sleep(0)
                steps.append(lines.count - before)
        await reading
        longest.append(max(steps))

    assert longest[1] <= 1.3 * longest[0]


async def test_filters():
    api = LargeClusterApi(12)
    api.harness.vm("Web [1]", "b", live=False, failed="it crashed")
    api.harness.vm("vm0003", "a", live=False, on=False, clustered=False)
    api.harness.die("c")

    assert await api.names("vms", node="A") == vms(0, 1, 2, 3)
    assert await api.names("vms", state="failed") == ["Web [1]"]
    assert await api.names("vms", node="a", state="Offline") == vms(3)
    assert await api.names("vms", name="VM001?") == vms(10, 11)
    assert await api.names("vms", name="web [1*") == ["Web [1]"]
    assert await api.names("vms", name="vm") == []
    assert await api.names("groups", node="a") == vms(0, 1, 2)
    assert await api.names("groups", state="Failed") == ["Web [1]"]
    assert await api.names("groups", all=True, name="*storage") == ["Available Storage"]
    assert await api.names("resources", state="Failed") == ["Virtual Machine Web [1]"]
    assert len(await api.names("resources", group="VM0001")) == 2
    assert await api.names("nodes", state="down") == ["c"]
    assert await api.names("nodes", name="B") == ["b"]


@pytest.mark.parametrize(
    ("operation", "query", "key"),
    [
        ("vms", {}, "name"),
        ("vms", {"node": "b"}, "name"),
        ("vms", {"name": "*7"}, "name"),
        ("groups", {"all": True}, "name"),
        ("resources", {"all": True}, "group"),
        ("nodes", {}, "name"),
    ],
)
@pytest.mark.parametrize("limit", [1, 64])
async def test_pages_add_up_to_the_whole_list(operation, query, key, limit):
    api, rows, cursor = LargeClusterApi(130 if limit > 1 else 9, "abcdefghij"), [], {}
    while True:
        _, page = await api.read(operation, limit=limit, **query, **cursor)
        rows += page
        size = len({row[key] for row in page})
        assert size <= limit
        if size < limit:
            break
        cursor = {"after": page[-1][key]}

    assert rows
    assert rows == (await api.read(operation, **query))[1]


async def test_virtual_disks_are_filtered_and_paged_by_volume_and_path():
    api = LargeClusterApi(70)
    for number, volume in ((1, "Volume9"), (2, "Volume10")):
        row = DiskRow(f"lun{number}", number, 2**30, role=DiskRole.CSV, volume=volume)
        api.harness.put(disk_key(row.id), row.data())
    for name, places in (("vm0001", ("Volume10/a", "Volume9/z")), ("vm0069", ("Volume9/b",))):
        vm = api.harness.row(name)
        disks = tuple(VmDisk(*place.split("/"), 4096) for place in places)
        api.harness.put(vm_key(name), replace(vm, spec=replace(vm.spec, disks=disks)).data())

    async def paths(**query):
        return [row["path"] for row in (await api.read("vhds", **query))[1]]

    assert await paths() == ["b", "z", "a"]
    assert await paths(vm="VM0001") == ["z", "a"]
    assert await paths(volume="volume9") == ["b", "z"]
    assert await paths(after="Volume9/b", limit=1) == ["z"]
    assert await paths(after="Volume9/z") == ["a"]
    for unknown in ({"vm": "x"}, {"volume": "x"}, {"after": "x/y"}):
        assert (await api.read("vhds", **unknown))[0] == 404


async def test_list_has_each_surviving_vm_once_during_concurrent_changes():
    api = LargeClusterApi(SMALL)
    reading, number = asyncio.create_task(api.names("vms")), 0
    while not reading.done():
        api.harness.put(vm_key(f"vm{number:04}"), None)
        api.harness.vm(f"a{number}")
        number += 1
        await asyncio.sleep(0)

    names = await reading
    assert names == sorted(set(names))
    assert 2 < number < 100
    assert set(vms(*range(number, SMALL))) <= set(names)


async def test_cache_reset_during_list_raises_instead_of_truncating():
    api = LargeClusterApi(SMALL)
    await api.read("statusSummary")
    reading = asyncio.create_task(api.read("vms"))
    await asyncio.sleep(0)
    api.harness.state.cache = StoreCache()

    with pytest.raises(StoreError, match="retry"):
        await reading


async def test_bad_filters_name_the_cause():
    async with LargeClusterApi(3).served() as http:
        for query, status, named in (
            ("vms?node=nowhere", 404, "'nowhere'"),
            ("resources?group=vm0001x", 404, "did you mean 'vm0001'"),
            ("vms?state=running", 422, "OnlinePending"),
            ("nodes?state=Online", 422, "Paused"),
            ("groups?limit=0", 422, "at least 1"),
            ("vms?owner=a", 422, "node"),
            ("events?state=some", 422, "summary"),
        ):
            async with http.get(f"/api/v1/{query}") as answer:
                message = (await answer.json())["error"]["message"]
                assert answer.status == status, message
                assert named in message


async def test_long_answers_arrive_whole_over_http():
    api = LargeClusterApi(700)
    async with api.served() as http:
        async with http.get("/api/v1/vms") as answer:
            assert answer.headers["X-Content-Type-Options"] == "nosniff"
            assert [vm["name"] for vm in await answer.json()] == vms(*range(700))
        async with http.get("/api/v1/status") as answer:
            assert len(Status.model_validate(await answer.json()).groups) == 700
        async with http.get("/api/v1/status/summary") as answer:
            summary = await answer.json()
            assert StatusSummary.model_validate(summary).vms == {"Online": 700}
            assert summary.keys() == StatusSummary.model_fields.keys()
        for accept, parse in (("*/*", parse_text), ("application/openmetrics-text", parse_open)):
            async with http.get("/metrics", headers={"Accept": accept}) as answer:
                families = [
                    family for family in parse(await answer.text()) if "_vm_" in family.name
                ]
            assert [len(family.samples) for family in families] == [700] * 3 + [0] * len(
                DISK_METRICS
            )


async def test_each_subscriber_gets_the_status_in_the_form_it_asked_for():
    api = LargeClusterApi(600)
    async with api.served() as http, asyncio.TaskGroup() as group:
        publisher = group.create_task(api.stream.run())
        async with (
            http.get("/api/v1/events?state=none") as silent,
            http.get("/api/v1/events?state=summary") as short,
            http.get("/api/v1/events") as whole,
        ):
            assert len((await Stream(whole).next("state"))["groups"]) == 600
            api.harness.vm("vm0007", live=False, failed="it crashed")
            api.stream.on_change()
            while not (summary := await Stream(short).next("state"))["problems"]:
                pass
            assert summary["problems"][0]["name"] == "vm0007"
            api.stream.close()
            assert b"event: state" not in await silent.read()
        publisher.cancel()
