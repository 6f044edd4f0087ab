"""What `POST /vms` says, as the core's own request."""

import secrets
from dataclasses import replace

from coordinator.io.api.schemas.requests import CreateBody
from coordinator.requests import CreateVm
from protocol.names import NO_VOLUME, NodeName, VmDisk, VmName, VmSpec, VolumeName


def wanted(body: CreateBody) -> CreateVm:
    """Without a seed one is drawn."""
    spec = VmSpec(
        body.memory,
        body.workload,
        body.fill,
        secrets.randbits(32) if body.seed is None else body.seed,
        switch=body.switch or "",
        compatible=body.compatible,
    )
    node = None if body.node is None else NodeName(body.node)
    vm, disk = VmName(body.name), body.disk_resource or ""
    return CreateVm(vm, _on_volume(body, spec), node, body.start, body.local, disk)


def _on_volume(body: CreateBody, spec: VmSpec) -> VmSpec:
    """With its configuration on the volume, and its disks as files beside it. Without a volume
    one is to be chosen.
    """
    volume = NO_VOLUME if body.volume is None else VolumeName(body.volume)
    disks = tuple(
        VmDisk(volume, f"{body.name}/disk{number}.vhd", size)
        for number, size in enumerate(body.disks, start=1)
    )
    return replace(spec, disks=disks, home=volume)
