"""What is cut or lossy on a lab's wires, and the rules of the switch that make it so.

A cut is on one host's wire: what it sends, what is sent to it, or both; to everybody or to one
peer; everything, one class of traffic, or one port.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Literal

from lab.fabric.layout import Ports
from lab.netns.shaping import TCP, UDP, ports_of
from lab.topology.networks import TrafficClass

Way = Literal["both", "out", "in"]
PortOf = Callable[[str, str], str]
"""The switch's port of a host on a network."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Cut:
    """What does not pass; `way` is seen from `host`."""

    host: str
    network: str
    peer: str = ""
    way: Way = "both"
    kind: str = ""
    """A class of traffic; empty: all of them."""

    port: int = 0
    """At either end of a connection; 0: every port."""

    share: float = 1.0
    """How much of it does not pass: a loss is a cut now and then."""

    rate_bytes_per_s: int = 0
    delay_s: float = 0.0
    """Where one of these is set all of it passes, but slower, or later."""

    @property
    def slows(self) -> str:
        """What of the wire is slowed; empty: what does not pass is named."""
        return "rate" if self.rate_bytes_per_s else "delay" if self.delay_s else ""

    @classmethod
    def of(cls, words: dict[str, Any]) -> "Cut":
        return cls(**words)

    def covers(self, other: "Cut") -> bool:
        """Whether healing this one heals `other`: what this one leaves open fits everything."""
        return (
            (self.host, self.network) == (other.host, other.network)
            and self.peer in ("", other.peer)
            and self.way in ("both", other.way)
            and self.kind in ("", other.kind)
            and self.port in (0, other.port)
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """A packet that fits every word that is not empty is dropped, or a share of such packets; or it
    gets a mark.
    """

    comes_from: str = ""
    goes_to: str = ""
    transport: int = 0
    source_port: int = 0
    target_port: int = 0
    share: float = 1.0
    mark: int = 0
    """By which the relay knows it, since it takes the detour there; 0: it is dropped."""


def with_cut(cuts: Iterable[Cut], cut: Cut) -> tuple[Cut, ...]:
    """All cuts and this one, which takes the place of those of its sort that it covers."""
    return (*(one for one in cuts if one.slows != cut.slows or not cut.covers(one)), cut)


def healed(cuts: Iterable[Cut], heal: Cut) -> tuple[Cut, ...]:
    return tuple(one for one in cuts if not heal.covers(one))


def rules(cuts: Iterable[Cut], ports: Ports, port_of: PortOf) -> tuple[Rule, ...]:
    """Of all these cuts; the more certain ones first."""
    in_order = sorted(cuts, key=lambda cut: -cut.share)
    return tuple(rule for cut in in_order for rule in _rules(cut, ports, port_of))


def _rules(cut: Cut, ports: Ports, port_of: PortOf) -> Iterator[Rule]:
    here = port_of(cut.host, cut.network)
    there = port_of(cut.peer, cut.network) if cut.peer else ""
    for way, start, end in (("out", here, there), ("in", there, here)):
        if cut.way not in ("both", way):
            continue
        for transport, port in _endpoints(cut, ports):
            ends = [(port, 0), (0, port)] if port else [(0, 0)]
            for source, target in ends:
                yield Rule(
                    comes_from=start,
                    goes_to=end,
                    transport=transport,
                    source_port=source,
                    target_port=target,
                    share=cut.share,
                )


def _endpoints(cut: Cut, ports: Ports) -> tuple[tuple[int, int], ...]:
    """Transports and ports; (0, 0) is everything."""
    if cut.kind:
        transport, port = ports_of(TrafficClass(cut.kind), ports)
        return ((transport, port),) if cut.port in (0, port) else ((transport, cut.port),)
    return ((TCP, cut.port), (UDP, cut.port)) if cut.port else ((0, 0),)
