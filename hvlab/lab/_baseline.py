"""The state from which each test of a shared lab starts. See `Lab.reset_between_tests`."""

import asyncio
import contextlib
import secrets
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from hvlab._shared import Site
from hvlab.errors import Failed, Refused, is_expected
from hvlab.io.api import Api
from hvlab.io.guest_resets import guest_resets

__tracebackhide__ = is_expected

Run = Callable[..., Awaitable[Any]]
"""`Lab.run`."""

Row = Mapping[str, Any]

BUSY_CODES = ("vm-busy", "node-busy", "volume-moving")
BUSY_TIMEOUT_S = 120.0
RETRY_INTERVAL_S = 0.1
READY_INTERVAL_S = 0.02


@dataclass(frozen=True, slots=True)
class Baseline:
    checkpoint: str
    nodes: frozenset[str]
    vms: Mapping[str, Row]
    """The API's rows, by the VMs' GUIDs, because a test may rename or replace a VM."""

    clocks: Row
    """Those of the Linux guests, just before the checkpoint."""

    has_real_time: bool


@dataclass(frozen=True, slots=True)
class Beginning:
    """Where the present test began. A lab that is not reset has only one beginning."""

    at: float = 0.0
    event_index: int = 0


async def find_beginning(api: Api, baseline: Baseline) -> Beginning:
    """First wait until the coordinator has heard from the restored guests, and has logged that."""
    were_ready = {guid for guid, vm in baseline.vms.items() if vm["ready"]}
    deadline = time.monotonic() + BUSY_TIMEOUT_S
    while late := [
        vm["name"] for vm in await api.get("/vms") if vm["guid"] in were_ready and not vm["ready"]
    ]:
        if time.monotonic() > deadline:
            raise Failed(f"{late[0]} was restored, but is not ready: see hvlab why {late[0]}")
        await asyncio.sleep(READY_INTERVAL_S)
    newest = await api.get("/log", limit=1)
    return Beginning(time.time(), newest[-1]["index"] if newest else 0)


async def take_baseline(run: Run, site: Site, *, has_real_time: bool) -> Baseline:
    """Take a checkpoint of each VM. They all stop first, so no replica is ahead of its primary."""
    nodes = await run("node", "list")
    vms = await run("vm", "list")
    problems = [f"fault {row['id']} is active" for row in (await run("fault", "list"))["faults"]]
    problems += [f"{node['name']} is {node['state']}" for node in nodes if node["state"] != "Up"]
    for vm in vms:
        if vm["paused"] or (vm["wish"] == "on" and not _is_online(vm)):
            problems.append(f"{vm['name']} is neither running nor off")
    if problems:
        raise Refused(f"each test must start from a healthy lab, but {'; '.join(problems)}")

    for node in nodes:
        if node["dropouts"]:  # or the first test would be closer to a quarantine than the others
            await run("node", "start", node["name"], clear_quarantine=True)
    checkpoint = f"before-each-test-{secrets.token_hex(2)}"
    running = [vm["name"] for vm in vms if _is_online(vm)]
    with guest_resets(site, vms) as guests:
        try:
            clocks = await guests.prepare()
            await _all(_when_free(run, "vm", "save", name) for name in running)
            await _all(
                _when_free(run, "checkpoint", "create", vm["name"], checkpoint) for vm in vms
            )
        finally:
            await guests.before_restore()
            await _all(_start(run, vm) for vm in vms if _is_online(vm))
        await guests.after_restore(clocks, has_real_time=has_real_time)
    return Baseline(
        checkpoint=checkpoint,
        nodes=frozenset(node["name"] for node in nodes),
        vms={vm["guid"]: vm for vm in vms},
        clocks=clocks,
        has_real_time=has_real_time,
    )


async def return_to_baseline(run: Run, site: Site, baseline: Baseline) -> None:
    """No VM starts before all are reverted, so none hears from the previous test."""
    with guest_resets(site, baseline.vms.values()) as guests:
        await _revert_all(run, baseline)
        await guests.before_restore()
        await _all(_start(run, vm) for vm in baseline.vms.values() if _is_online(vm))
        await guests.after_restore(baseline.clocks, has_real_time=baseline.has_real_time)


async def _revert_all(run: Run, baseline: Baseline) -> None:
    await run("fault", "heal", "--all")
    await _put_nodes_in_service(run, baseline.nodes)
    vms = {vm["guid"]: vm for vm in await run("vm", "list")}
    if gone := [vm["name"] for guid, vm in baseline.vms.items() if guid not in vms]:
        raise Failed(f"an earlier test has deleted {', '.join(gone)}: give it a lab of its own")
    for migration in (await run("status"))["migrations"]:
        with contextlib.suppress(Refused):  # it has committed meanwhile
            await run("migrate", migration["vm"], cancel=True)
    await _all(_turn_off(run, vm) for vm in vms.values())
    for guid in vms.keys() - baseline.vms.keys():
        await _when_free(run, "vm", "delete", vms[guid]["name"])
    await _all(
        _revert(run, vms[guid], vm, baseline.checkpoint) for guid, vm in baseline.vms.items()
    )


async def _put_nodes_in_service(run: Run, names: frozenset[str]) -> None:
    if (await run("status"))["state"] != "Running":
        await run("cluster", "start")
    nodes = await run("node", "list")
    for name in sorted(names - {node["name"] for node in nodes}):
        await run("node", "join", name)
    for node in nodes:
        has_failed = bool(node["dropouts"]) or "Quarantined" in node["status_information"]
        if node["stopped"] or has_failed:
            await run("node", "start", node["name"], clear_quarantine=has_failed)
        if node["paused"]:
            await run("node", "resume", node["name"])


async def _turn_off(run: Run, vm: Row) -> None:
    if vm["wish"] == "on":
        await _when_free(run, "vm", "stop", vm["name"])


async def _revert(run: Run, now: Row, wanted: Row, checkpoint: str) -> None:
    name = wanted["name"]
    if now["name"] != name:
        await _when_free(run, "vm", "rename", now["name"], name)
    await _when_free(run, "checkpoint", "apply", name, checkpoint)
    if now["clustered"] and (await run("vm", "show", name))["node"] != wanted["node"]:
        await _when_free(run, "group", "move", name, "--to", wanted["node"])


async def _start(run: Run, wanted: Row) -> None:
    name = wanted["name"]
    await _when_free(run, "vm", "start", name)
    if (await run("vm", "show", name))["node"] != wanted["node"]:
        moved = await _when_free(run, "migrate", name, "--to", wanted["node"])
        if moved["outcome"] != "completed":
            raise Failed(f"{name} did not return to {wanted['node']}: {moved['reason']}")


async def _when_free(run: Run, *words: str) -> Any:
    """Run a command once the jobs and migrations that a test has left behind allow it."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + BUSY_TIMEOUT_S
    while True:
        try:
            return await run(*words)
        except Refused as refusal:
            if refusal.code not in BUSY_CODES or loop.time() >= deadline:
                raise
        await asyncio.sleep(RETRY_INTERVAL_S)


async def _all(calls: Iterable[Awaitable[object]]) -> None:
    """Run the calls side by side, and raise the first error only when all have ended."""
    for result in await asyncio.gather(*calls, return_exceptions=True):
        if isinstance(result, BaseException):
            raise result


def _is_online(vm: Row) -> bool:
    return bool(vm["state"] == "Online")
