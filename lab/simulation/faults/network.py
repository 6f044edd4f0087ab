"""Faults of the wires between two ends of a migration: connections are reset, pages get through
slowly, everything comes late, a wire comes and goes.
"""

from dataclasses import dataclass

from lab.simulation.cluster import SimCluster
from lab.simulation.faults.catalog import Cut
from lab.simulation.net import Way
from protocol.names import AttemptId, NodeName

NARROW = 0.05
"""Which part of its pages a narrow wire still takes."""

LATE_S = 0.3
FLAPS_S = 0.4


@dataclass(slots=True)
class Reset:
    """The connections of one migration end, as one node sees it; nothing else is wrong."""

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
        self.cluster.world.after(0.0, streams.broken, "it was reset")
        return True

    def end(self) -> None:
        """The source connects again, if it may."""

    def took_effect(self) -> bool:
        return self.was_reset


@dataclass(slots=True)
class Narrow:
    """The wires take a twentieth of the pages that they took."""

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
    """All that is sent on some ways comes a third of a second later."""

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
    """Some ways are cut, and whole again, over and over."""

    cluster: SimCluster
    ways: tuple[Way, ...]
    before: int = 0
    cut: Cut | None = None
    """The one that lasts now."""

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
