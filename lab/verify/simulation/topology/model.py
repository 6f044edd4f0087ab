"""What the simulation leaves out of a topology."""

from collections.abc import Iterable, Iterator
from pathlib import Path

from lab.topology.checks import VM_PROGRAM_KEYS
from lab.topology.networks import Nic, Wire, nic_overrides
from lab.topology.roles import ROLE_KEYS
from lab.topology.topology import Topology, Vm
from protocol.workload import uses_disk

DISK_WORKLOAD = "ledger:rate=20KiB/s,entry=4096"
"""Stands in for both. The simulated guest also writes its memory at this rate."""

DISK_WORKLOADS_MAX = 32
"""A simulated volume has room for this many files."""

LINUX_KEYS = (
    "guest",
    "kernel",
    "initrd",
    "append",
    "disk_image",
    "boot",
    "container_image",
    *VM_PROGRAM_KEYS,
    "ports",
)
NOT_LOCAL: dict[str, object] = {
    "local": False,
    "ha": False,
    "disk": None,
    "disks": (),
    "parents": (),
    **{key: {} for key in ROLE_KEYS},
}
"""A simulated node has no local storage. A VM that has no role stays on its node as well."""

NAMES_SHOWN = 5


def simulated_part(topology: Topology) -> Topology:
    """Return the topology with each VM as the simulation runs it: synthetic, without checkpoints,
    and idle unless it has a disk workload.
    """
    busy = _with_disk_io(topology)
    vms = {}
    for name, vm in topology.vms.items():
        dropped = (*LINUX_KEYS, "checkpoints")
        changes = {key: Vm.model_fields[key].default for key in dropped}
        changes["workload"] = DISK_WORKLOAD if name in busy else "idle"
        vms[name] = vm.model_copy(update=changes | (NOT_LOCAL if vm.local else {}))
    return topology.model_copy(update={"vms": vms})


def _with_disk_io(topology: Topology) -> list[str]:
    shared = ((name, vm) for name, vm in topology.vms.items() if not vm.local)
    names = [name for name, vm in shared if uses_disk(vm.parsed_workload)]
    return names[:DISK_WORKLOADS_MAX]


def left_out(topology: Topology) -> list[str]:
    """Return a sentence for each part of the topology that the simulation does not model."""
    return [f"{text}: {name_list(names)}." for text, names in _differences(topology) if names]


def _differences(topology: Topology) -> Iterator[tuple[str, list[str]]]:
    vms, nodes, busy = topology.vms.items(), topology.nodes.items(), _with_disk_io(topology)
    yield (
        "Guests run idle, without their workload",
        [name for name, vm in vms if vm.workload != "idle" and name not in busy],
    )
    yield "Disk workloads write a few blocks a second, whatever their rate", busy
    yield (
        "Linux guests run as synthetic ones, without a disk image",
        [name for name, vm in vms if vm.guest == "linux"],
    )
    yield "VMs on local storage have no disks", [name for name, vm in vms if vm.local]
    luns = topology.san.luns if topology.san else ()
    yield "Volumes never fill up", [lun.folder or lun.name for lun in luns if lun.use == "volume"]
    yield "Checkpoints are not taken", [name for name, vm in vms if vm.checkpoints]
    shaping = {*Wire.model_fields, "mtu", "duplex", "classes"}
    yield (
        "Links have no rate, delay, loss, MTU or traffic classes",
        [
            name
            for name, network in topology.networks.items()
            if network.model_dump(include=shaping, exclude_defaults=True)
            or any(nic_overrides(topology, node, name) != Nic() for node in topology.nodes)
        ],
    )
    yield "Sites have no WAN", list(topology.sites)
    yield "Nodes cache no images of departed VMs", [name for name, node in nodes if node.kept]
    yield (
        "Custom migration policies are not loaded",
        [Path(file).name for file in topology.policies],
    )
    yield "One coordinator runs, and these do not", list(topology.coordinators)[1:]
    yield (
        "Nodes without Failover Clustering are no members",
        [name for name in topology.nodes if name not in topology.members],
    )


def name_list(names: Iterable[str]) -> str:
    """Join the first few names, and count the others."""
    listed = list(names)
    more = len(listed) - NAMES_SHOWN
    return ", ".join(listed[:NAMES_SHOWN]) + (f" and {more} more" if more > 0 else "")
