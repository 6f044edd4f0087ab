"""The state from which each test of a shared lab starts. See `Lab.reset_between_tests`."""

import asyncio
import contextlib
import secrets
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from hvlab._shared import Site, advise
from hvlab.errors import Failed, Refused, is_expected
from hvlab.io.api import Api
from hvlab.io.guest_resets import guest_resets

__tracebackhide__ = is_expected

Run = Callable[..., Awaitable[Any]]
"""`Lab.run`."""

Row = Mapping[str, Any]

BUSY_TIMEOUT_S = 120.0
POLL_INTERVAL_S = 0.02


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


@dataclass(frozen=True, slots=True)
class Commands:
    """Runs the commands of a reset."""

    run: Run
    api: Api

    async def when_idle(self, noun: str, verb: str, vm: str, *words: str) -> Any:
        """Run a command on a VM once the jobs and migrations that were left on it have ended."""
        deadline = time.monotonic() + BUSY_TIMEOUT_S
        while work := await self._work_on(vm):
            if time.monotonic() > deadline:
                raise Failed(f"{vm} cannot be reset, because {work}: see hvlab job list")
            await asyncio.sleep(POLL_INTERVAL_S)
        return await self.run(noun, verb, vm, *words)

    async def _work_on(self, vm: str) -> str:
        """A job on a disk names no VM, so it may concern any."""
        for job in await self.api.get("/jobs"):
            if job["vm"] in (vm, None):
                return str(job["subject"])
        migrations = (await self.api.get("/status"))["migrations"]
        return "it is migrating" if any(row["vm"] == vm for row in migrations) else ""


async def find_beginning(api: Api, baseline: Baseline) -> Beginning:
    """First wait until the coordinator has heard from the restored guests, and has logged that."""
    were_ready = {guid for guid, vm in baseline.vms.items() if vm["ready"]}
    deadline = time.monotonic() + BUSY_TIMEOUT_S
    while late := [
        vm["name"] for vm in await api.get("/vms") if vm["guid"] in were_ready and not vm["ready"]
    ]:
        if time.monotonic() > deadline:
            raise Failed(f"{late[0]} was restored, but is not ready: see {advise('why', late[0])}")
        await asyncio.sleep(POLL_INTERVAL_S)
    return await read_present(api)


async def read_present(api: Api) -> Beginning:
    newest = await api.get("/log", limit=1)
    return Beginning(time.time(), newest[-1]["index"] if newest else 0)


async def take_baseline(lab: Commands, site: Site, *, has_real_time: bool) -> Baseline:
    """Take a checkpoint of each VM. They all stop first, so no replica is ahead of its primary."""
    nodes = await lab.run("node", "list")
    vms = await lab.run("vm", "list")
    problems = [
        f"fault {row['id']} is active" for row in (await lab.run("fault", "list"))["faults"]
    ]
    problems += [f"{node['name']} is {node['state']}" for node in nodes if node["state"] != "Up"]
    for vm in vms:
        if vm["paused"] or (vm["wish"] == "on" and not _is_online(vm)):
            problems.append(f"{vm['name']} is neither running nor off")
    if problems:
        raise Refused(f"each test must start from a healthy lab, but {'; '.join(problems)}")

    for node in nodes:
        if node["dropouts"]:  # or the first test would be closer to a quarantine than the others
            await lab.run("node", "start", node["name"], clear_quarantine=True)
    checkpoint = f"before-each-test-{secrets.token_hex(2)}"
    running = [vm["name"] for vm in vms if _is_online(vm)]
    with guest_resets(site, vms) as guests:
        try:
            clocks = await guests.prepare()
            await _all(lab.when_idle("vm", "pause", name) for name in running)
            await _all(lab.when_idle("vm", "save", name) for name in running)
            await _all(lab.when_idle("checkpoint", "create", vm["name"], checkpoint) for vm in vms)
        finally:
            await guests.before_restore()
            await _start_together(lab, vms)
        await guests.after_restore(clocks, has_real_time=has_real_time)
    return Baseline(
        checkpoint=checkpoint,
        nodes=frozenset(node["name"] for node in nodes),
        vms={vm["guid"]: vm for vm in vms},
        clocks=clocks,
        has_real_time=has_real_time,
    )


async def return_to_baseline(lab: Commands, site: Site, baseline: Baseline) -> None:
    """No VM starts before all are reverted, so none hears from the previous test."""
    with guest_resets(site, baseline.vms.values()) as guests:
        await _revert_all(lab, baseline)
        await guests.before_restore()
        await _start_together(lab, baseline.vms.values())
        await guests.after_restore(baseline.clocks, has_real_time=baseline.has_real_time)


async def _revert_all(lab: Commands, baseline: Baseline) -> None:
    await lab.run("fault", "heal", "--all")
    await _put_nodes_in_service(lab, baseline.nodes)
    vms = {vm["guid"]: vm for vm in await lab.run("vm", "list")}
    if gone := [vm["name"] for guid, vm in baseline.vms.items() if guid not in vms]:
        raise Failed(f"an earlier test has deleted {', '.join(gone)}: give it a lab of its own")
    for migration in (await lab.run("status"))["migrations"]:
        with contextlib.suppress(Refused):  # it has committed meanwhile
            await lab.run("migrate", migration["vm"], cancel=True)
    await _all(_turn_off(lab, vm) for vm in vms.values())
    for guid in vms.keys() - baseline.vms.keys():
        await lab.when_idle("vm", "delete", vms[guid]["name"])
    await _all(
        _revert(lab, vms[guid], vm, baseline.checkpoint) for guid, vm in baseline.vms.items()
    )


async def _put_nodes_in_service(lab: Commands, names: frozenset[str]) -> None:
    if (await lab.run("status"))["state"] != "Running":
        await lab.run("cluster", "start")
    nodes = await lab.run("node", "list")
    for name in sorted(names - {node["name"] for node in nodes}):
        await lab.run("node", "join", name)
    for node in nodes:
        has_failed = bool(node["dropouts"]) or "Quarantined" in node["status_information"]
        if node["stopped"] or has_failed:
            await lab.run("node", "start", node["name"], clear_quarantine=has_failed)
        if node["paused"]:
            await lab.run("node", "resume", node["name"])


async def _turn_off(lab: Commands, vm: Row) -> None:
    if vm["wish"] == "on":
        await lab.when_idle("vm", "stop", vm["name"])


async def _revert(lab: Commands, now: Row, wanted: Row, checkpoint: str) -> None:
    name = wanted["name"]
    if now["name"] != name:
        await lab.when_idle("vm", "rename", now["name"], name)
    await lab.when_idle("checkpoint", "apply", name, checkpoint)
    if now["clustered"] and (await lab.run("vm", "show", name))["node"] != wanted["node"]:
        await lab.when_idle("group", "move", name, "--to", wanted["node"])


async def _start_together(lab: Commands, vms: Iterable[Row]) -> None:
    """No guest runs before all are loaded, so none sees another time out."""
    online = [vm for vm in vms if _is_online(vm)]
    await _all(_load(lab, vm) for vm in online)
    await _all(lab.run("vm", "resume", vm["name"]) for vm in online)


async def _load(lab: Commands, wanted: Row) -> None:
    name = wanted["name"]
    await lab.when_idle("vm", "start", name, "--paused")
    if (await lab.run("vm", "show", name))["node"] != wanted["node"]:
        moved = await lab.run("migrate", name, "--to", wanted["node"], "--queue")
        if moved["outcome"] != "completed":
            raise Failed(f"{name} did not return to {wanted['node']}: {moved['reason']}")


async def _all(calls: Iterable[Awaitable[object]]) -> None:
    """Run the calls side by side, and raise the first error only when all have ended."""
    for result in await asyncio.gather(*calls, return_exceptions=True):
        if isinstance(result, BaseException):
            raise result


def _is_online(vm: Row) -> bool:
    return bool(vm["state"] == "Online")
