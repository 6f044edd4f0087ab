"""Checks that there is room for the saved states of running VMs, before any of them is stopped."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from cli.errors import NoRoomToSave
from cli.session import Api, Data
from protocol.units import format_size

if TYPE_CHECKING:
    from protocol.api.vms import Vm

MARGIN_BYTES = 64 << 10
"""For a saved state's table of pages, footer and metadata."""


def has_memory(vm: "Vm") -> bool:
    return vm["power_state"] not in ("Off", "Saved")


def state_bytes_max(vm: "Vm") -> int:
    """Return the size of the VM's saved state if no page that its guest can write is zero."""
    memory_bytes = vm["memory_assigned_bytes"] or vm["memory_bytes"]
    if vm["guest"] != "linux" and vm["memory_in_use"]:
        memory_bytes = min(memory_bytes, vm["memory_in_use"])
    return memory_bytes + MARGIN_BYTES


def has_mostly_zeros(vm: "Vm") -> bool:
    """Such a VM may have far more memory than its volume has room, and still fit."""
    return vm["guest"] != "linux" and vm["fill"] == "zero"


def find_shortages(
    vms: Sequence["Vm"], volumes: Iterable[Data], machine_free_bytes: int | None
) -> list[str]:
    """Return a sentence for each place that may not hold the saved states of its VMs."""
    by_volume: dict[str, list[Vm]] = defaultdict(list)
    for vm in vms:
        by_volume[vm["home"]].append(vm)
    places = [(row["name"], row["free_bytes"], by_volume[row["name"]]) for row in volumes]
    places.append(("the disk of the lab's folder", machine_free_bytes, list(vms)))
    shortages = []
    for place, free_bytes, saved_there in places:
        needed_bytes = sum(map(state_bytes_max, saved_there))
        if free_bytes is not None and needed_bytes > free_bytes:
            names = ", ".join(vm["name"] for vm in saved_there)
            shortages.append(
                f"{place} has {format_size(free_bytes)} free, but saving {names} can take "
                f"{format_size(needed_bytes)}"
            )
    return shortages


async def require_room(
    api: Api, vms: Sequence["Vm"], machine_free_bytes: int | None, alternative: str = ""
) -> None:
    """Raise NoRoomToSave unless the VMs of one cluster fit. `alternative` is a last remedy."""
    if not vms:
        return
    # In a strict lab, each running VM has reserved this room on its volume.
    is_strict = (await api.get("/cluster"))["strict"]
    volumes = [] if is_strict else await api.get("/volumes")
    if shortages := find_shortages(vms, volumes, machine_free_bytes):
        remedy = f"Free up space, or first stop VMs with hvlab vm shut-down{alternative}"
        raise NoRoomToSave("; and ".join(shortages), remedy)
