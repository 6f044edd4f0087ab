"""The VMs that wait for an isolated node, and the time that is left until they fail over."""

import math
from collections.abc import Sequence
from typing import Any

from coordinator.groups import isolation
from coordinator.txn.state import CoreState
from protocol.names import NodeName, VmName

NAMED_VMS_MAX = 3


def isolation_waits(state: CoreState) -> list[dict[str, Any]]:
    """Return an entry for each isolated node and each resiliency period that its VMs have."""
    isolated = sorted(name for name, node in state.cache.nodes.items() if node.isolated)
    return [wait for node in isolated for wait in _waits_for(state, node)]


def _waits_for(state: CoreState, node: NodeName) -> list[dict[str, Any]]:
    starts_by_period: dict[int, dict[VmName, float]] = {}
    for vm in state.cache.ownership.owned_by(node).groups:
        if (since := state.cache.vms[vm].unmonitored_at) is not None:
            starts_by_period.setdefault(isolation.period_s(state, vm), {})[vm] = since
    waits = []
    for period_s, starts in sorted(starts_by_period.items()):
        waited_s = max(0.0, state.steady - max(starts.values()))
        left_s = max(0, math.ceil(period_s - waited_s))
        vms = sorted(starts)
        sentence = (
            f"{_who_waits(vms)} for the isolated node {node} before failing over: {left_s} s left "
            f"of the resiliency period of {period_s} s."
        )
        waits.append({"node": node, "vm_count": len(vms), "left_s": left_s, "message": sentence})
    return waits


def _who_waits(vms: Sequence[VmName]) -> str:
    if len(vms) == 1:
        return f"VM {vms[0]} waits"
    more = f" and {len(vms) - NAMED_VMS_MAX} more" if len(vms) > NAMED_VMS_MAX else ""
    return f"VMs {', '.join(vms[:NAMED_VMS_MAX])}{more} wait"
