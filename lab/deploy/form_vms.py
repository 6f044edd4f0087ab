"""Create a topology's virtual disks, and its VMs with their roles and checkpoints.

Every function does only what is missing, so that it can finish what an interruption has left.
"""

import asyncio
from collections import Counter
from collections.abc import Callable
from functools import partial
from typing import Any, Protocol

from cli.errors import BadContainerImage, Inconclusive
from cli.io.client import Client
from cli.paths import path
from coordinator.store.group_rows import CONFIGURATION, MACHINE, default_name
from lab.common.errors import LabError
from lab.common.polling import Poll, until
from lab.deploy.form_disks import with_retry
from lab.deploy.program_sources import read_files
from lab.topology.memory import (
    offline_vms_hold_memory,
    overcommitted_nodes,
    start_order,
    vms_with_memory,
)
from lab.topology.roles import ROLE_KEYS
from lab.topology.topology import Topology, Vm
from protocol.api.vms import Vm as VmData
from protocol.errors import Refused
from protocol.names import VmName
from protocol.naming import file_key
from protocol.units import exact_size

ONLINE_TIMEOUT_S = 120.0
POLL_INTERVAL_S = 0.02
APPLIED_LATER = {"checkpoints", "disk", "disks", "files", *ROLE_KEYS}
"""The keys of a VM that the request that creates it does not take as they are."""


class Journal(Protocol):
    """The names of the things that are done. A set is one."""

    def __contains__(self, entry: str, /) -> bool: ...

    def add(self, entry: str, /) -> None: ...


async def create_vhds(api: Client, topology: Topology) -> None:
    if not topology.vhds:
        return
    existing = {
        path_key(location)
        for row in await api.get("/vhds")
        for location in (row["full_path"], f"{row['volume']}/{row['path']}")
    }
    for location, vhd in topology.vhds.items():
        if path_key(location) not in existing:
            await api.post("/vhds", {"path": location, **vhd.model_dump()})


def path_key(location: str) -> str:
    return file_key(location.replace("\\", "/"))


async def create_vms(
    api: Client, topology: Topology, note: Callable[[str], None], journal: Journal
) -> None:
    """Create the topology's VMs, and wait until those that start are online.

    A VM that is in `journal` and not in the cluster has been deleted, and is left out.
    """
    rows = {row["name"]: row for row in await api.vms()}
    crowded_nodes = overcommitted_nodes(topology)
    demands: dict[str, int] = {}
    if crowded_nodes or not offline_vms_hold_memory(topology):
        topology, demands = _without_demands(topology)
    vms = {
        name: vm for name, vm in topology.vms.items() if name in rows or f"vm {name}" not in journal
    }
    for name, vm in vms.items():
        if vm.container_image and name not in rows:
            folder = await asyncio.to_thread(_convert_image, name, vm.container_image, note)
            vms[name] = vm.model_copy(update={"container_image": folder})
    crowded = {
        name: vms[name]
        for node in crowded_nodes
        for name in vms_with_memory(topology, node)
        if name in vms
    }
    others = {name: vm for name, vm in vms.items() if name not in crowded}

    # Each of these starts once the earlier ones have given enough of their memory back.
    for name in start_order(crowded):
        if name not in rows:
            await _until_room(api, name, vms[name])
        rows[name] = await _create(api, name, vms[name], rows.get(name))
        journal.add(f"vm {name}")
        await _start(api, name, vms[name], rows[name])
    for name, vm in others.items():
        if name not in rows:
            note(f"{topology.name}: creating {name} with {exact_size(vm.memory)}")
        rows[name] = await _create(api, name, vm, rows.get(name))
        journal.add(f"vm {name}")
    for name, vm in others.items():
        await _start(api, name, vm, rows[name])
    for name, vm in (crowded | others).items():
        if vm.start:
            await until_online(api, name)
            await _take_checkpoints(api, name, vm)
    for name, demand in demands.items():
        if name in vms:
            await with_retry(partial(api.patch, path("vms", name), {"memory_demand": demand}))


def _convert_image(vm: str, image: str, note: Callable[[str], None]) -> str:
    from lab.oci.convert import convert  # deferred: few labs need it

    try:
        return str(convert(image, note))
    except Refused as error:
        raise BadContainerImage(f"VM {vm}: {error.message}") from None


def _without_demands(topology: Topology) -> tuple[Topology, dict[str, int]]:
    """Split off the guests' demands, which could take the memory that other VMs need to start."""
    demands = {
        name: size for name, vm in topology.vms.items() if (size := dict(vm)["memory_demand"])
    }
    idle = {name: topology.vms[name].model_copy(update={"memory_demand": 0}) for name in demands}
    return topology.model_copy(update={"vms": {**topology.vms, **idle}}), demands


async def _until_room(api: Client, name: str, vm: Vm) -> None:
    async def has_room() -> bool | None:
        node = next(row for row in await api.nodes() if row["name"] == vm.node)
        return bool(node["memory_free_bytes"] >= vm.memory) or None

    await until(f"{vm.node} had no room for {name}", has_room, ONLINE_TIMEOUT_S)


def _starts_later(vm: Vm) -> bool:
    """Return whether a VM is created off, and started once all VMs exist.

    A guest with dynamic memory could otherwise grow into the room of a later one.
    """
    return bool(vm.disks or dict(vm)["dynamic_memory"] or any(getattr(vm, k) for k in ROLE_KEYS))


async def _create(api: Client, name: str, vm: Vm, row: VmData | None) -> VmData:
    """Create a VM, or finish the existing one of `row`. Return its row."""
    if row is None:
        body = vm.model_dump(exclude_defaults=True, exclude=APPLIED_LATER)
        body |= {"name": name, "disks": [vm.disk] if vm.disk else []}
        if vm.has_fixed_image_disk:
            body["disk_kind"] = vm.disk_kind
        if vm.files:
            body["files"] = read_files(name, vm.files)
        row = await api.post("/vms", {**body, "start": vm.start and not _starts_later(vm)})
    if row["wish"] == "on":  # a VM is started only once it is complete
        return row
    added = len(row["disks"]) - len(vm.parents) - bool(vm.first_disk_key)
    for disk in vm.disks[added:]:
        body = disk.model_dump(exclude_none=True, exclude={"local"})
        await api.post(path("vms", name, "disks"), body)
    machine = vm.resource
    if vm.ha and not vm.local and any(disk.local for disk in vm.disks):
        # The cluster gives no role a local disk. Its owners tie it to the node, as the disk would.
        machine = {**machine, "PossibleOwners": [row["node"]]}
    for part, settings in ((MACHINE, machine), (CONFIGURATION, vm.configuration)):
        if settings:
            resource = default_name(VmName(name), part)
            await api.patch(path("resources", resource), {"settings": settings})
    if group := {key: value for key, value in vm.group.items() if key != "PersistentState"}:
        await api.patch(path("groups", name), {"settings": group})
    return row


async def _start(api: Client, name: str, vm: Vm, row: VmData) -> None:
    if not vm.start:
        return
    if row["wish"] != "on":
        await api.post(path("vms", name, "start"))
    if vm.group.get("PersistentState") == 0:  # the start has set it to 1
        await api.patch(path("groups", name), {"settings": {"PersistentState": 0}})


async def _take_checkpoints(api: Client, name: str, vm: Vm) -> None:
    if not vm.checkpoints:
        return
    route = path("vms", name, "checkpoints")
    tree = await _idle_tree(api, name)
    taken = Counter(checkpoint["name"] for checkpoint in tree["checkpoints"])
    for checkpoint in vm.checkpoints:
        if taken[checkpoint]:
            taken[checkpoint] -= 1
            continue
        number = (await api.post(route, {"name": checkpoint}))["job"]
        if reason := (await _idle_tree(api, name, after_job=number))["last_job"]["reason"]:
            raise LabError(f"checkpoint {checkpoint!r} of VM {name} failed: {reason}")


async def _idle_tree(api: Client, vm: str, after_job: int | None = None) -> Any:
    """Return a VM's checkpoints once `after_job` has ended, or else once no job is open."""
    async for _ in Poll(ONLINE_TIMEOUT_S, POLL_INTERVAL_S):
        tree = await api.get(path("vms", vm, "checkpoints"))
        if after_job is None and tree["job"] is None:
            return tree
        if tree["last_job"] is not None and tree["last_job"]["job"] == after_job:
            return tree
    raise Inconclusive(f"a checkpoint of VM {vm} is still being taken")


async def until_online(api: Client, vm: str, within_s: float = ONLINE_TIMEOUT_S) -> None:
    async for _ in Poll(within_s, POLL_INTERVAL_S):
        state = (await api.vm(vm))["state"]
        if state == "Online":
            return
        if state == "Failed":
            raise LabError(f"VM {vm} did not start: see hvlab events for the cause")
    raise Inconclusive(f"VM {vm} is still {state} after {within_s:g} s")
