"""Faults of time: a node's clock runs at another rate, or a host's wall clock is set."""

from dataclasses import dataclass

from lab.simulation.cluster import SimCluster
from protocol.names import NodeName

WALL_JUMP_S = 288.0
"""As far as people and broken time servers set clocks; rules of the field count in minutes."""


@dataclass(slots=True)
class TurnClock:
    """The clock of a node runs as far off as leases allow for, on the other side than before."""

    cluster: SimCluster
    node: NodeName
    began_s: float = 0.0
    off_s: float = 0.0
    """How much the clock went wrong, beside the one that it would have been."""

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
    """Somebody sets the wall clock of all hosts of coordinators back, and whoever leads begins
    anew: it believes the new time, and the rows have the old one.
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
        """It is set forward again; who leads now finds out when it begins anew."""
        for each in self.cluster.coordinators.values():
            each.wall_set_s += WALL_JUMP_S

    def took_effect(self) -> bool:
        return bool(self.name)
