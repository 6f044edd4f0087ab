"""Lists what an operation can be applied to."""

from tests.live.model.driver import Lab
from tests.live.model.lists import FILLER, NODES, Row
from tests.live.model.shell import NODE

VMS_MAX = 4
DISKS_MAX = 10


def vms(lab: Lab) -> list[Row]:
    return [vm for vm in lab.lists.vms.values() if lab.lists.is_served(vm)]


def running(lab: Lab) -> list[Row]:
    return [vm for vm in vms(lab) if vm.running]


def not_running(lab: Lab) -> list[Row]:
    return [vm for vm in vms(lab) if not (vm.running or vm.paused)]


def off(lab: Lab) -> list[Row]:
    return [vm for vm in not_running(lab) if not vm.saved]


def unused_names(lab: Lab) -> list[str]:
    return [name for name in lab.names if name not in lab.lists.vms]


def has_room(lab: Lab) -> bool:
    return len(lab.lists.vms) < VMS_MAX and len(disks(lab)) < DISKS_MAX


def disks(lab: Lab) -> list[str]:
    return [at for at, vhd in lab.lists.vhds.items() if vhd.path != FILLER]


def detached(lab: Lab) -> list[str]:
    return [at for at in disks(lab) if lab.lists.vhds[at].vm is None]


def volumes(lab: Lab) -> list[Row]:
    return [volume for volume in lab.lists.volumes.values() if not volume.maintenance]


def any_volume(lab: Lab) -> str:
    return lab.random.choice(volumes(lab)).name


def other_node(lab: Lab, than: str = "") -> str:
    return lab.random.choice([node for node in lab.lists.nodes_in("Up") if node != than] or NODES)


def spare_nodes(lab: Lab) -> list[str]:
    """Return all nodes if all are in service. One at a time is taken out, which keeps quorum."""
    return list(NODES) if len(lab.lists.nodes_in("Up")) == len(NODES) else []


def shell_is_usable(lab: Lab) -> bool:
    return NODE in lab.lists.nodes_in("Up", "Paused") and bool(volumes(lab))


def whole_lab(lab: Lab) -> list[None]:
    return [None]
