"""VMs whose memory is larger than a volume, and mostly unused."""

from tests.live.model.luns import DISK_BYTES
from tests.live.model.operations import subjects
from tests.live.model.operations.registry import operation
from tests.live.model.operations.vms import create_with, new_names


@operation(3, on=new_names)
async def create_sparse(lab, name):
    """Its ledger keeps writing to new pages. It can be saved only if unused pages take no space."""
    in_use = lab.random.choice(("", " --memory-in-use 4MiB"))
    guest = f"--memory 256MiB --fill zero{in_use} --disk {DISK_BYTES}B --workload ledger:rate=20/s"
    place = f"--volume {subjects.any_volume(lab)} --node {subjects.other_node(lab)}"
    await create_with(lab, name, f"{guest} --seed {next(lab.numbers)} {place}")
