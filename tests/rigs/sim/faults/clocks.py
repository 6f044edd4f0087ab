"""Clock faults: drift on a node, and a wall-clock step on the coordinators' hosts."""

from dataclasses import dataclass

from lab.verify.simulation.cluster import SimCluster
from protocol.names import NodeName

WALL_JUMP_S = 288.0
"""A step such as an operator or a faulty time server makes. Failover policies count in minutes."""


@dataclass(slots=True)
class ClockDrift:
    """Run a node's clock at the maximum drift that leases allow, opposite to its normal drift."""

    cluster: SimCluster
    node: NodeName
    began_s: float = 0.0
    error_s: float = 0.0
    """The error that accumulated during the fault."""

    def inject(self) -> bool:
        clock = self.cluster.machines[self.node].clock
        if clock.rate != clock.base_rate:
            return False
        drift = self.cluster.config.timing.drift_rate
        self.began_s = self.cluster.world.now
        clock.set_rate(1.0 - drift if clock.base_rate >= 1.0 else 1.0 + drift)
        return clock.rate != clock.base_rate

    def heal(self) -> None:
        clock = self.cluster.machines[self.node].clock
        self.error_s = (clock.rate - clock.base_rate) * (self.cluster.world.now - self.began_s)
        clock.set_rate(clock.base_rate)

    def took_effect(self) -> bool:
        return self.error_s != 0.0


@dataclass(slots=True)
class StepWallClock:
    """Set the wall clock back on all coordinator hosts and restart the leader, so that the rows
    have timestamps from its future.
    """

    cluster: SimCluster
    name: str = ""

    def inject(self) -> bool:
        leader = self.cluster.coordinators[self.cluster.leader]
        if leader.process is None or leader.process.frozen:
            return False
        self.name = leader.name
        for coordinator in self.cluster.coordinators.values():
            coordinator.wall_step_s -= WALL_JUMP_S
        leader.kill()
        leader.start()
        return True

    def heal(self) -> None:
        """Set the clocks forward again. The leader sees that only after its next restart."""
        for coordinator in self.cluster.coordinators.values():
            coordinator.wall_step_s += WALL_JUMP_S

    def took_effect(self) -> bool:
        return bool(self.name)
