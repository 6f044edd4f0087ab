"""Clock faults: drift on a node, and a wall-clock step on the coordinators' hosts."""

from dataclasses import dataclass

from lab.simulation.cluster import SimCluster
from protocol.names import NodeName

WALL_JUMP_S = 288.0
"""A step such as an operator or a faulty time server makes. Failover policies count in minutes."""


@dataclass(slots=True)
class TurnClock:
    """Run a node's clock at the maximum drift that leases allow, opposite to its normal drift."""

    cluster: SimCluster
    node: NodeName
    began_s: float = 0.0
    off_s: float = 0.0
    """The error that accumulated during the fault."""

    def begin(self) -> bool:
        clock = self.cluster.machines[self.node].clock
        if clock.rate != clock.own_rate:
            return False
        drift = self.cluster.setting.timing.drift_rate
        self.began_s = self.cluster.world.now
        clock.turn(1.0 - drift if clock.own_rate >= 1.0 else 1.0 + drift)
        return clock.rate != clock.own_rate

    def end(self) -> None:
        clock = self.cluster.machines[self.node].clock
        self.off_s = (clock.rate - clock.own_rate) * (self.cluster.world.now - self.began_s)
        clock.turn(clock.own_rate)

    def took_effect(self) -> bool:
        return self.off_s != 0.0


@dataclass(slots=True)
class SetWallClock:
    """Set the wall clock back on all coordinator hosts and restart the leader, so that the rows
    have timestamps from its future.
    """

    cluster: SimCluster
    name: str = ""

    def begin(self) -> bool:
        place = self.cluster.coordinators[self.cluster.leader]
        if place.process is None or place.process.frozen:
            return False
        self.name = place.name
        for each in self.cluster.coordinators.values():
            each.wall_set_s -= WALL_JUMP_S
        place.kill()
        place.start()
        return True

    def end(self) -> None:
        """Set the clocks forward again. The leader sees that only after its next restart."""
        for each in self.cluster.coordinators.values():
            each.wall_set_s += WALL_JUMP_S

    def took_effect(self) -> bool:
        return bool(self.name)
