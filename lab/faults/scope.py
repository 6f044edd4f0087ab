"""Which effects `hvlab fault heal HOST` ends, and which faults still affect the host afterwards."""

from collections.abc import Collection
from dataclasses import dataclass

from lab.faults.effects import (
    BlockedFile,
    ClockRate,
    Effect,
    Killed,
    Paused,
    SanDelay,
    SanPathCut,
    Starved,
)
from lab.faults.listing import ListedFault
from lab.net.fabric.cuts import Cut
from lab.topology.constants import SAN


@dataclass(frozen=True, slots=True)
class HealScope:
    """Links of one host. Those of the SAN are its paths, with a node as the peer."""

    host: str
    links: Collection[Cut]
    is_whole: bool
    """No option narrows the scope."""

    def selects(self, fault: ListedFault, effect: Effect) -> bool:
        if fault.holder is not None:
            return False  # its holder would apply it again
        match effect:
            case Cut():
                return self._covers(effect)
            case SanPathCut(node, network):
                cable = Cut(host=node, network=network)
                if cable in fault.effects:  # cut-network: the path returns with its cable
                    return self._covers(cable)
                return self.host == SAN and self._covers(_link_of(effect))
            case SanDelay():
                return self.host == SAN and self.is_whole
        return False

    def is_affected_by(self, fault: ListedFault) -> bool:
        if fault.name == "flap" and fault.since is not None and not fault.effects:
            networks = {None, *(link.network for link in self.links)}
            return fault.options.get("network") in networks  # it is between two cuts
        return any(map(self._is_affected, fault.effects))

    def _is_affected(self, effect: Effect) -> bool:
        match effect:
            case Cut():
                return any(link.overlaps(effect) for link in self.links)
            case SanPathCut():
                return self._is_affected(_link_of(effect))
            case SanDelay():
                return self.host == SAN
            case Killed(host) | Paused(host):
                return host == self.host
            case Starved(host) | ClockRate(host) | BlockedFile(host):
                return host == self.host and self.is_whole
        return False

    def _covers(self, cut: Cut) -> bool:
        return any(link.covers(cut) or link.covers(cut.from_peer()) for link in self.links)


def _link_of(path: SanPathCut) -> Cut:
    return Cut(host=SAN, network=path.network, peer=path.node, kind="storage")
