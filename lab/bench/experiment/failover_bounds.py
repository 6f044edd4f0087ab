"""Upper bounds on failover time for each measured case, as derived in docs/internals/protocol.md.

The protocol bound depends only on timers and ends when a VM is ordered to start. Two allowances
cover the rest: one for starting a guest process, and one per VM, because VMs are written to the
store sequentially.
"""

import enum
from dataclasses import dataclass

from protocol.names import QuorumMode, Timing

GUEST_START_S = 0.5
"""The allowance from the start order until the guest runs."""

PER_VM_S = 0.03
"""The allowance per VM for its transaction and its share of two cores."""


class Victim(enum.Enum):
    """Which node is killed. It hosts all the VMs."""

    ANY = "a node"
    HOLDER = "the witness's holder"
    OTHER = "another node"


@dataclass(frozen=True, slots=True)
class Case:
    """A cluster configuration and the node to kill."""

    mode: QuorumMode
    nodes: int
    dies: Victim

    @property
    def has_witness(self) -> bool:
        return self.mode is not QuorumMode.NODE_MAJORITY

    @property
    def arbitrates(self) -> bool:
        """Whether the survivors need the witness vote that the dead node held."""
        each = 0 if self.mode is QuorumMode.DISK_ONLY else 1
        needed = (each * self.nodes + self.has_witness) // 2 + 1
        return self.dies is Victim.HOLDER and each * (self.nodes - 1) < needed


def bound_terms(case: Case, timing: Timing) -> dict[str, float]:
    """Return the terms of the bound, from the node's death until its VMs are ordered to start."""
    drift = (1 + timing.drift_rate) / (1 - timing.drift_rate)
    if case.arbitrates:
        first = {
            "arbitration": timing.delay_s + timing.witness_hold_s * drift,
            "leading again": 2 * timing.delay_s,
        }
    else:
        first = {
            "detection": timing.grant_s + timing.delay_s,
            "promises": timing.grant_expiry_s - timing.grant_s,
        }
    # A fully silent node is not a link failure, so there is no regroup. Nothing is fenced.
    return {**first, "view": timing.delay_s, "start": timing.delay_s}


def view_bound_s(case: Case, timing: Timing) -> float:
    """Return the bound on committing a view without the dead node."""
    return sum(seconds for part, seconds in bound_terms(case, timing).items() if part != "start")


def running_bound_s(case: Case, timing: Timing, vms: int) -> float:
    """Return the bound on running `vms` VMs of the dead node elsewhere."""
    return sum(bound_terms(case, timing).values()) + GUEST_START_S + vms * PER_VM_S
