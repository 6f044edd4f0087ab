"""Waits for the cluster after a fault has ended."""

from lab.deploy.settling import Note, api_of, until_settled
from lab.faults.active import ActiveFaults
from lab.faults.effects import Killed
from lab.faults.listing import ListedFault, Listing
from lab.process.home import LabRecord, find_record

STORAGE_WAIT_S = 30.0
"""How long the nodes get to find that the witness and the volumes are reachable again."""


def has_fault_in_force(lab: LabRecord) -> bool:
    """Return whether the list has a fault that has taken effect, other than a kill.

    Callers look at the programs themselves, because a kill stays listed until somebody checks.
    """
    return any(
        fault.state != "armed"
        and (fault.holder or not all(isinstance(effect, Killed) for effect in fault.effects))
        for fault in ActiveFaults(lab).stored().faults
    )


def killed_by_faults(listing: Listing) -> dict[str, ListedFault]:
    """Return the injected faults by the programs that they hold down. A crash is none of them."""
    return {
        effect.program: fault
        for fault in listing.faults
        if fault.state == "active"
        for effect in fault.effects
        if isinstance(effect, Killed)
    }


async def until_recovered(lab: LabRecord, done: str, note: Note) -> None:
    """Wait until the cluster has settled. Raises Inconclusive, whose message begins with `done`.

    While another fault is in force, the cluster may be unable to settle, so the wait
    ends at once. A node that is off counts as such a fault.
    """

    def has_no_fault() -> bool:
        record = find_record(lab.state_dir)
        return record is not None and not record.exited() and not has_fault_in_force(record)

    nodes = [node.name for node in lab.nodes]
    await until_settled(
        api_of(lab),
        done,
        note,
        nodes=nodes,
        is_expected=has_no_fault,
        storage_wait_s=STORAGE_WAIT_S,
    )
