"""What people do to a migration that is under way: nothing is broken, but the moment is bad."""

from dataclasses import dataclass

from agent.policies import DEFAULT_POLICY
from coordinator.requests import (
    Accepted,
    CancelAttempt,
    MigrateVm,
    PauseNode,
    Response,
    ResumeNode,
    SetProperties,
    StartVm,
    StopVm,
)
from lab.simulation.cluster import SimCluster
from lab.simulation.faults.quorum import Change
from protocol.names import AttemptId, NodeName, Verify, VmName


@dataclass(slots=True)
class CancelTwice:
    """Two people cancel the same attempt at once: it ends once, and both hear the same."""

    cluster: SimCluster
    attempt: AttemptId
    answers: int = 0
    accepted: int = 0

    def begin(self) -> bool:
        cancel = CancelAttempt(self.attempt)
        return all([self.cluster.ask(cancel, self._answered) for _ in range(2)])

    def _answered(self, response: Response) -> None:
        self.answers += 1
        self.accepted += isinstance(response, Accepted)

    def end(self) -> None:
        """It is done at once, or not at all."""

    def took_effect(self) -> bool:
        return self.answers == 2 and self.accepted > 0


def stop_vm(cluster: SimCluster, vm: VmName) -> Change:
    """Somebody turns it off while it moves, and on again."""
    return Change(cluster, [StopVm(vm)], [StartVm(vm)])


def send_back(cluster: SimCluster, vm: VmName, source: NodeName) -> Change:
    """It shall return to where it came from, as soon as that may be asked."""
    return Change(cluster, [MigrateVm(vm, source, DEFAULT_POLICY, Verify.FULL)])


def drain(cluster: SimCluster, node: NodeName) -> Change:
    """A node is paused, and all that it has must go."""
    return Change(cluster, [PauseNode(node, drain=True)], [ResumeNode(node)])


def turn_clocks(cluster: SimCluster) -> Change:
    """Leases last longer from now on, and then as long as before."""
    threshold = cluster.setting.timing.threshold
    longer = SetProperties((("SameSubnetThreshold", threshold + 2),))
    return Change(cluster, [longer], [SetProperties((("SameSubnetThreshold", threshold),))])
