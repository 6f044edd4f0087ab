"""Valid operator requests that interfere with a migration in progress."""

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
    """Cancel the same attempt twice at once.

    It must end once, and both requests must get a response.
    """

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
        """Do nothing: a cancellation is instantaneous."""

    def took_effect(self) -> bool:
        return self.answers == 2 and self.accepted > 0


def stop_vm(cluster: SimCluster, vm: VmName) -> Change:
    """Stop the VM while it migrates. Healing starts it again."""
    return Change(cluster, [StopVm(vm)], [StartVm(vm)])


def send_back(cluster: SimCluster, vm: VmName, source: NodeName) -> Change:
    """Migrate the VM back to its source as soon as that request is accepted."""
    return Change(cluster, [MigrateVm(vm, source, DEFAULT_POLICY, Verify.FULL)])


def drain(cluster: SimCluster, node: NodeName) -> Change:
    """Pause and drain a node. Healing resumes it."""
    return Change(cluster, [PauseNode(node, drain=True)], [ResumeNode(node)])


def turn_clocks(cluster: SimCluster) -> Change:
    """Raise the heartbeat threshold, which lengthens leases. Healing restores it."""
    threshold = cluster.setting.timing.threshold
    longer = SetProperties((("SameSubnetThreshold", threshold + 2),))
    return Change(cluster, [longer], [SetProperties((("SameSubnetThreshold", threshold),))])
