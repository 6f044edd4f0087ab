"""Network faults between the ends of a migration: connection reset, limited bandwidth, delay and
flapping.
"""

from dataclasses import dataclass

from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.cuts import Cut
from lab.verify.simulation.net import NetPath
from protocol.names import AttemptId, NodeName

BANDWIDTH_FRACTION = 0.05
"""The fraction of the bandwidth that remains while it is limited."""

EXTRA_DELAY_S = 0.3
FLAP_INTERVAL_S = 0.4


@dataclass(slots=True)
class ResetConnection:
    """Reset one migration's connections at one node, without any other effect."""

    cluster: SimCluster
    node: NodeName
    attempt: AttemptId
    was_reset: bool = False

    def inject(self) -> bool:
        agent = self.cluster.machines[self.node].agent
        streams = None if agent is None else agent.streams.get(self.attempt)
        if streams is None or not streams.is_connected:
            return False
        self.was_reset = True
        self.cluster.world.after(0.0, streams.on_broken, "the connection was reset")
        return True

    def heal(self) -> None:
        """Do nothing: the source reconnects if it is allowed to."""

    def took_effect(self) -> bool:
        return self.was_reset


@dataclass(slots=True)
class LimitBandwidth:
    """Reduce migration throughput to a twentieth."""

    cluster: SimCluster
    before: int = 0

    def inject(self) -> bool:
        self.before = self.cluster.delayed["pages"]
        self.cluster.pages_per_s = self.cluster.config.pages_per_s * BANDWIDTH_FRACTION
        return True

    def heal(self) -> None:
        self.cluster.pages_per_s = self.cluster.config.pages_per_s

    def took_effect(self) -> bool:
        return self.cluster.delayed["pages"] > self.before


@dataclass(slots=True)
class Delay:
    """Add `EXTRA_DELAY_S` to everything that is sent on some paths."""

    cluster: SimCluster
    paths: tuple[NetPath, ...]
    before: int = 0

    def inject(self) -> bool:
        self.before = self.cluster.net.disruption_counts["slowed"]
        self.cluster.net.extra_delay_s.update(dict.fromkeys(self.paths, EXTRA_DELAY_S))
        return bool(self.paths)

    def heal(self) -> None:
        for path in self.paths:
            self.cluster.net.extra_delay_s.pop(path, None)

    def took_effect(self) -> bool:
        return self.cluster.net.disruption_counts["slowed"] > self.before


@dataclass(slots=True)
class Flap:
    """Cut and heal some paths in alternation."""

    cluster: SimCluster
    paths: tuple[NetPath, ...]
    before: int = 0
    cut: Cut | None = None
    """The current cut; None while the paths are up."""

    is_over: bool = False

    def inject(self) -> bool:
        self.before = self._lost()
        self._toggle()
        return bool(self.paths)

    def _toggle(self) -> None:
        if self.is_over:
            return
        if self.cut is None:
            self.cut = Cut(self.cluster, self.paths)
            self.cut.inject()
        else:
            self.cut.heal()
            self.cut = None
        self.cluster.world.after(FLAP_INTERVAL_S, self._toggle)

    def heal(self) -> None:
        self.is_over = True
        if self.cut is not None:
            self.cut.heal()

    def took_effect(self) -> bool:
        return self._lost() > self.before

    def _lost(self) -> int:
        return sum(self.cluster.net.lost[path] for path in self.paths)
