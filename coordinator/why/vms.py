"""Explanation of a VM: its state, placement and last outage."""

from collections.abc import Sequence

from coordinator.why.causes import Answer, Record
from coordinator.why.leases import explain_lease_pause
from coordinator.why.outages import explain_downtime
from coordinator.why.placement import explain_placement, explain_state
from protocol.api.attempts import Attempt
from protocol.api.nodes import Node
from protocol.api.vms import Vm


def explain_vm(
    vm: Vm, node: Node | None, attempts: Sequence[Attempt], log: Sequence[Record], now: float
) -> tuple[str, tuple[Answer, ...]]:
    """Return a summary of the VM and the answers that apply to it.

    `node` is its owner, or None if the owner's status is unknown. `attempts` include the last one
    that moved it. `log` has the group's events and the membership events, oldest first. `now` is
    steady time.
    """
    own = [event for event in log if event["group"] == vm["name"]]
    answers = (
        explain_state(vm, node, own),
        explain_placement(vm, attempts, own),
        explain_downtime(vm, log, now),
        explain_lease_pause(vm, node, log),
    )
    summary = f"{vm['name']} is {vm['state']} on {vm['node']}."
    return summary, tuple(answer for answer in answers if answer is not None)
