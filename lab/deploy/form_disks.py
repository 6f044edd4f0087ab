"""Add a lab's LUNs to the cluster as disks and shared volumes, as the topology specifies."""

import contextlib
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Any

from cli.errors import RequestRefused
from cli.io.client import Client
from cli.paths import path
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.topology.topology import Topology

TIMEOUT_S = 30.0
POLL_INTERVAL_S = 0.1


async def add_disks(
    api: Client, topology: Topology, luns: Mapping[str, str], note: Callable[[str], None]
) -> None:
    """Add the topology's disks and volumes that the cluster does not have yet.

    `luns` maps LUN names to the ids that the SAN reported.
    """
    for lun in topology.san.luns if topology.san is not None else ():
        if lun.use == "available":
            continue
        disk = luns[lun.name]
        note(f"{topology.name}: adding {lun.name} to the cluster")
        if not any(row["id"] == disk and row["clustered"] for row in await api.get("/disks")):
            await with_retry(partial(api.post, "/disks", {"disk": disk}))
        await _until(api, "/disks", partial(_is_online, disk))
        if lun.use == "volume":
            await api.patch("/cluster/properties", {"EnableSharedVolumes": 1})
            if not any(row["disk_id"] == disk for row in await api.get("/volumes")):
                await with_retry(partial(api.post, "/volumes", {"disk": disk}))
            if lun.folder is not None:
                await _rename_volume(api, disk, lun.folder)
            await _until(api, "/volumes", partial(is_usable, disk))


async def _rename_volume(api: Client, disk: str, folder: str) -> None:
    name = next(row["name"] for row in await api.get("/volumes") if row["disk_id"] == disk)
    if name != folder:
        await with_retry(partial(api.post, path("volumes", name, "rename"), {"name": folder}))


def _is_online(disk: str, row: Mapping[str, Any]) -> bool:
    return bool(row["id"] == disk and row["clustered"] and row["state"] == "Online")


def is_usable(disk: str, row: Mapping[str, Any]) -> bool:
    """Return whether `row` is the disk's volume, and every node can start a VM on it.

    The nodes can report their access before the coordinator has stored that the volume is online.
    """
    modes = {entry["access"] for entry in row["nodes"]}
    if row["disk_id"] != disk or not modes:
        return False
    return {row["state"], *modes} <= {"direct", "redirected"}


async def with_retry(request: Callable[[], Awaitable[object]]) -> None:
    """Retry a refused request until the timeout: disks and votes take a moment to settle."""
    async for _ in Poll(TIMEOUT_S, POLL_INTERVAL_S):
        try:
            await request()
            return
        except RequestRefused as declined:
            refusal = declined
    raise refusal


async def _until(api: Client, route: str, predicate: Callable[[Mapping[str, Any]], bool]) -> None:
    rows: list[Mapping[str, Any]] = []
    async for _ in Poll(TIMEOUT_S, POLL_INTERVAL_S):
        with contextlib.suppress(RequestRefused):
            rows = await api.get(route)
            if any(predicate(row) for row in rows):
                return
    raise LabError(f"a disk did not reach the state in the topology within {TIMEOUT_S:g} s: {rows}")
