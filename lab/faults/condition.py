"""Injects the faults of a topology's `condition` into its running lab."""

from lab.faults.active import ActiveFaults
from lab.faults.network import CutNetwork
from lab.faults.storage import WitnessDown
from lab.process.home import LabRecord
from lab.topology.topology import Topology


async def apply_faults(lab: LabRecord, topology: Topology) -> None:
    """Take the witness away and cut the links. Provisioning has stopped and paused the nodes."""
    active = ActiveFaults(lab)
    if topology.condition.witness_failed:
        await active.inject("witness-down", "", [WitnessDown(lab, "")])
    for node, network in topology.condition.links:
        await active.inject(
            "cut-network", network, [CutNetwork(lab, network, node)], {"node": node}
        )
