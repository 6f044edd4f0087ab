"""A network's emulated links as the topology sets them. Injected faults are not included.

A lab passes them to the coordinator, which shows them and estimates migrations from them.
"""

from dataclasses import dataclass
from typing import NotRequired, TypedDict

from protocol.units import exact_bit_rate


@dataclass(frozen=True, slots=True)
class LinkSettings:
    """One direction of a link. A rate of 0 means no limit, and `loss` is a fraction."""

    rate_bytes_per_s: int = 0
    delay_s: float = 0.0
    jitter_s: float = 0.0
    loss: float = 0.0
    mtu: int | None = None

    def __post_init__(self) -> None:
        if min(self.rate_bytes_per_s, self.delay_s, self.jitter_s, self.loss) < 0 or self.loss > 1:
            raise ValueError("expected no negative value, and a loss of at most 1")

    def describe(self) -> str:
        rate = self.rate_bytes_per_s
        parts = [exact_bit_rate(rate) if rate else "no rate limit"]
        parts.append(f"delay {self.delay_s * 1000:g} ms" if self.delay_s else "no delay")
        if self.jitter_s:
            parts.append(f"jitter {self.jitter_s * 1000:g} ms")
        if self.loss:
            parts.append(f"loss {self.loss * 100:g}%")
        if self.mtu:
            parts.append(f"MTU {self.mtu}")
        return ", ".join(parts)


@dataclass(frozen=True, slots=True)
class NicSettings:
    """A node's NIC that differs from the network's default."""

    node: str
    link: LinkSettings


@dataclass(frozen=True, slots=True)
class WanSettings:
    """The link between the nodes of a site and everything outside it."""

    site: str
    nodes: tuple[str, ...]
    link: LinkSettings


@dataclass(frozen=True, slots=True)
class ClassSettings:
    """How a traffic class shares a link. What the topology leaves out has no value."""

    name: str
    priority: int | None = None
    weight: int | None = None
    minimum_bytes_per_s: int | None = None
    maximum_bytes_per_s: int | None = None


@dataclass(frozen=True, slots=True)
class NetworkLinks:
    """All links of one network. `default` applies to each node that is not in `nics`."""

    default: LinkSettings = LinkSettings()
    half_duplex: bool = False
    nics: tuple[NicSettings, ...] = ()
    wans: tuple[WanSettings, ...] = ()
    classes: tuple[ClassSettings, ...] = ()

    def of_node(self, node: str) -> LinkSettings:
        return next((nic.link for nic in self.nics if nic.node == node), self.default)

    def wans_between(self, node: str, other: str) -> list[LinkSettings]:
        return [wan.link for wan in self.wans if (node in wan.nodes) != (other in wan.nodes)]


class Traffic(TypedDict):
    """Each class's `sent_bytes` and `dropped_packets`, or the `reason` why they are unknown."""

    classes: dict[str, dict[str, int]] | None
    reason: str
    faults: NotRequired[list[str]]
    """The link faults on the network, if the lab is on this machine."""


NO_LOCAL_LAB = Traffic(
    classes=None, reason="they can be read only for a lab that hvlab up started on this machine"
)
