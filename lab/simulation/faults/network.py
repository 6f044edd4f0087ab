"""Network faults between the ends of a migration: connection reset, limited bandwidth, delay and
flapping.
"""

from dataclasses import dataclass

from lab.simulation.cluster import SimCluster
from lab.simulation.faults.catalog import Cut
from lab.simulation.net import Way
from protocol.names import AttemptId, NodeName

NARROW = 0.05
"""The fraction of the bandwidth that remains while it is limited."""

LATE_S = 0.3
FLAPS_S = 0.4


@dataclass(slots=True)
class Reset:
    """Reset one migration's connections at one node, without any other effect."""

    cluster: SimCluster
    node: NodeName
    attempt: AttemptId
    was_reset: bool = False

    def begin(self) -> bool:
        agent = self.cluster.machines[self.node].agent
        streams = None if agent is None else agent.streams.get(self.attempt)
        if streams is None or not streams.stands:
            return False
        self.was_reset = True
        self.cluster.world.after(0.0, streams.broken, "the connection was reset")
        return True

    def end(self) -> None:
        """Do nothing: the source reconnects if it is allowed to."""

    def took_effect(self) -> bool:
        return self.was_reset


@dataclass(slots=True)
class Narrow:
    """Reduce migration throughput to a twentieth."""

    cluster: SimCluster
    before: int = 0

    def begin(self) -> bool:
        self.before = self.cluster.held_up["pages"]
        self.cluster.pages_per_s = self.cluster.setting.pages_per_s * NARROW
        return True

    def end(self) -> None:
        self.cluster.pages_per_s = self.cluster.setting.pages_per_s

    def took_effect(self) -> bool:
        return self.cluster.held_up["pages"] > self.before


@dataclass(slots=True)
class Late:
    """Add `EXTRA_DELAY_S` to everything that is sent on some paths."""

    cluster: SimCluster
    ways: tuple[Way, ...]
    before: int = 0

    def begin(self) -> bool:
        self.before = self.cluster.net.disturbed["slowed"]
        self.cluster.net.longer_s.update(dict.fromkeys(self.ways, LATE_S))
        return bool(self.ways)

    def end(self) -> None:
        for way in self.ways:
            self.cluster.net.longer_s.pop(way, None)

    def took_effect(self) -> bool:
        return self.cluster.net.disturbed["slowed"] > self.before


@dataclass(slots=True)
class Flap:
    """Cut and heal some paths in alternation."""

    cluster: SimCluster
    ways: tuple[Way, ...]
    before: int = 0
    cut: Cut | None = None
    """The current cut; None while the paths are up."""

    is_over: bool = False

    def begin(self) -> bool:
        self.before = self._lost()
        self._toggle()
        return bool(self.ways)

    def _toggle(self) -> None:
        if self.is_over:
            return
        if self.cut is None:
            self.cut = Cut(self.cluster, self.ways)
            self.cut.begin()
        else:
            self.cut.end()
            self.cut = None
        self.cluster.world.after(FLAPS_S, self._toggle)

    def end(self) -> None:
        self.is_over = True
        if self.cut is not None:
            self.cut.end()

    def took_effect(self) -> bool:
        return self._lost() > self.before

    def _lost(self) -> int:
        return sum(self.cluster.net.lost[way] for way in self.ways)
