"""Give a cluster the properties and the volume that a case needs, and restore it afterwards."""

import contextlib
from collections.abc import AsyncIterator, Mapping
from functools import partial

from cli.io.client import Client
from cli.paths import path
from lab.bench.experiment import actions
from lab.bench.experiment.case import Case
from lab.bench.experiment.placement import Inventory, changed_properties, choose_place, timing_of
from lab.bench.experiment.testbed import Testbed
from lab.bench.experiment.undoing import afterwards
from lab.common.polling import Poll, until
from lab.deploy.cluster import POLL_INTERVAL_S, Data
from protocol.advice import advise
from protocol.io.clock import boottime

SETTLE_TIMEOUT_S = 10.0
_HOST_SETTINGS = ("migrations_max", "migration_performance")
"""A cluster property replaces these."""


async def read_inventory(api: Client) -> Inventory:
    async for _ in Poll(SETTLE_TIMEOUT_S):  # the lab, or a node of it, may have just started
        quorum = await api.get("/quorum")
        volumes = await api.get("/volumes")
        has_holder = not quorum["witness"] or quorum["witness"]["holder"]
        if has_holder and not quorum["pending"] and all(map(_is_settled, volumes)):
            break
    return Inventory(
        nodes=await api.nodes(),
        quorum=quorum,
        properties=await _read_properties(api),
        vms=await api.vms(),
        groups=await api.get("/groups"),
        volumes=volumes,
        switches={row["name"]: row["nodes"] for row in await api.get("/switches")},
    )


def _is_settled(volume: Data) -> bool:
    is_online = volume["resource_state"] == "Online" and volume["free_bytes"] is not None
    return is_online and not volume["moving_to"] and not volume["being_removed"]


async def _read_properties(api: Client) -> dict[str, int | str]:
    return {row["name"]: row["value"] for row in await api.get("/cluster/properties")}


@contextlib.asynccontextmanager
async def arranged(testbed: Testbed, case: Case) -> AsyncIterator[None]:
    """Set `testbed.place`, and prepare the cluster. Raises Unsupported before any change."""
    if case.cluster is None:
        yield
        return
    api = (await testbed.start()).api
    inventory = await read_inventory(api)
    place = choose_place(case, inventory, testbed.nodes if testbed.is_own else ())
    properties = changed_properties(case, inventory)
    testbed.place = place
    async with contextlib.AsyncExitStack() as undo:
        if properties:
            before = {name: inventory.properties[name] for name in properties}
            words = " ".join(f"{name}={value}" for name, value in before.items())
            restore = partial(_restore_properties, testbed, before, inventory)
            await undo.enter_async_context(afterwards(restore, f"run hvlab cluster set {words}"))
            await _set_properties(testbed, properties)
        for volume in inventory.volumes:
            if _is_settled(volume) and not inventory.users_of(volume):
                remedy = f"check the owner and the redirection of {volume['name']}"
                restore = partial(_restore_volume, api, volume)
                await undo.enter_async_context(afterwards(restore, remedy))
                if volume["name"] in place.volumes[:1]:
                    if volume["owner"] == place.source:  # an owner's I/O is never redirected
                        await move_volume(api, volume["name"], await next_owner(testbed))
                    await _redirect(api, volume["name"], case.settings.redirected)
        remedy = f"delete the VMs whose names start with {testbed.vm}"
        await undo.enter_async_context(afterwards(testbed.abandon, remedy))
        if case.settings.action.operation == actions.DRAIN:
            resume = partial(_resume, api, place.source)
            await undo.enter_async_context(
                afterwards(resume, f"run {advise('resume', place.source)}")
            )
        yield


async def _set_properties(testbed: Testbed, values: Mapping[str, int | str]) -> None:
    api = (await testbed.start()).api
    before = await _read_properties(api)
    await api.patch("/cluster/properties", dict(values))
    if (old := timing_of(before)) != timing_of({**before, **values}):
        expiry_s = boottime() + old.grant_expiry_s + old.delay_s
        testbed.old_leases_end_s = max(testbed.old_leases_end_s, expiry_s)


async def _restore_properties(
    testbed: Testbed, before: Mapping[str, int | str], inventory: Inventory
) -> None:
    await _set_properties(testbed, before)
    api = (await testbed.start()).api
    now = {node["name"]: node for node in await api.nodes()}
    for node in inventory.nodes:
        for key in _HOST_SETTINGS:
            if now.get(node["name"], node).get(key) != node.get(key):
                await api.patch(path("nodes", node["name"], "settings"), {key: node.get(key)})


async def _resume(api: Client, node: str) -> None:
    if (await api.get(path("nodes", node)))["paused"]:
        await api.post(path("nodes", node, "resume"), {})


async def next_owner(testbed: Testbed) -> str:
    """Return another owner for the VMs' volume: if possible, a node on which they do not run."""
    api = (await testbed.start()).api
    place = testbed.place
    owner = (await api.get(path("volumes", place.volumes[0])))["owner"]
    nodes = [node["name"] for node in await api.nodes() if node["state"] == "Up"]
    return min(nodes, key=lambda node: (node == owner, node == place.source, node == place.target))


async def move_volume(api: Client, name: str, owner: str) -> None:
    await api.post(path("volumes", name, "move"), {"to": owner})
    await _wait_for_volume(api, name, owner)


async def _wait_for_volume(api: Client, name: str, owner: str = "") -> Data:
    async def probe() -> Data | None:
        volume: Data = await api.get(path("volumes", name))
        return volume if _is_settled(volume) and owner in ("", volume["owner"]) else None

    return await until(f"{name} did not come online", probe, every_s=POLL_INTERVAL_S)


async def _redirect(api: Client, name: str, on: bool) -> None:
    if (await api.get(path("volumes", name)))["redirected"] != on:
        await api.post(path("volumes", name, "redirect"), {"on": on})


async def _restore_volume(api: Client, before: Data) -> None:
    name = before["name"]
    await _redirect(api, name, before["redirected"])
    if (await _wait_for_volume(api, name))["owner"] != before["owner"]:
        await move_volume(api, name, before["owner"])
