"""Valid operator requests that interfere with a migration in progress."""

from dataclasses import dataclass

from agent.policies import DEFAULT_POLICY
from coordinator.membership.pauses import PauseNode, ResumeNode
from coordinator.migration.attempts import CancelAttempt
from coordinator.migration.migrate_request import MigrateVm
from coordinator.properties import SetProperties
from coordinator.requests import Accepted, Response
from coordinator.vms.lifecycle import StartVm, StopVm
from lab.verify.simulation.cluster import SimCluster
from protocol.names import AttemptId, NodeName, Verify, VmName
from tests.rigs.sim.faults.quorum import OperatorChange


@dataclass(slots=True)
class CancelTwice:
    """Cancel the same attempt twice at once.

    It must end once, and both requests must get a response.
    """

    cluster: SimCluster
    attempt: AttemptId
    responses: int = 0
    accepted: int = 0

    def inject(self) -> bool:
        cancel = CancelAttempt(self.attempt)
        return all([self.cluster.submit(cancel, self._on_response) for _ in range(2)])

    def _on_response(self, response: Response) -> None:
        self.responses += 1
        self.accepted += isinstance(response, Accepted)

    def heal(self) -> None:
        """Do nothing: a cancellation is instantaneous."""

    def took_effect(self) -> bool:
        return self.responses == 2 and self.accepted > 0


def stop_vm(cluster: SimCluster, vm: VmName) -> OperatorChange:
    """Stop the VM while it migrates. Healing starts it again."""
    return OperatorChange(cluster, [StopVm(vm)], [StartVm(vm)])


def migrate_back(cluster: SimCluster, vm: VmName, source: NodeName) -> OperatorChange:
    """Migrate the VM back to its source as soon as that request is accepted."""
    return OperatorChange(cluster, [MigrateVm(vm, source, DEFAULT_POLICY, Verify.FULL)])


def drain(cluster: SimCluster, node: NodeName) -> OperatorChange:
    """Pause and drain a node. Healing resumes it."""
    return OperatorChange(cluster, [PauseNode(node, drain=True)], [ResumeNode(node)])


def lengthen_leases(cluster: SimCluster) -> OperatorChange:
    """Raise the heartbeat threshold, which lengthens leases. Healing restores it."""
    threshold = cluster.config.timing.threshold
    longer = SetProperties((("SameSubnetThreshold", threshold + 2),))
    return OperatorChange(cluster, [longer], [SetProperties((("SameSubnetThreshold", threshold),))])
