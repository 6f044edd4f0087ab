"""Link faults injected with `hvlab fault`, applied on top of the topology's settings."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import TYPE_CHECKING, Any

from lab.net.fabric.cuts import Cut, TunnelSparingCut
from lab.net.links.impairment import CLEAN, Impairment
from lab.net.relay.plan import Listener
from lab.topology.networks import MANAGEMENT_MINIMUM, Queue, TrafficClass, nic

if TYPE_CHECKING:
    from lab.topology.topology import Topology


@dataclass(frozen=True, slots=True)
class NetworkPath:
    """The directed path from one host to another on a network."""

    network: str
    sender: str
    receiver: str
    is_tunnel: bool = False
    """The tunnels of Linux guests share the NICs with other traffic, but not all of its faults."""

    def reverse(self) -> "NetworkPath":
        return replace(self, sender=self.receiver, receiver=self.sender)


@dataclass(frozen=True, slots=True)
class Fault:
    """An impairment of all matching paths. An empty sender or receiver matches any host.

    If it names only one host, its rate limits that host's NIC, so that all peers share it.
    """

    network: str
    sender: str
    receiver: str
    impairment: Impairment
    kinds: tuple[TrafficClass, ...] = ()
    """The affected classes; empty for the whole link, whose rate all classes share."""

    spares_tunnels: bool = False

    def matches(self, path: NetworkPath) -> bool:
        return (
            self.network == path.network
            and self.sender in ("", path.sender)
            and self.receiver in ("", path.receiver)
            and not (self.spares_tunnels and path.is_tunnel)
        )

    @property
    def on_each_path(self) -> Impairment:
        """The impairment without a rate that belongs to a NIC."""
        if bool(self.sender) == bool(self.receiver):
            return self.impairment
        return replace(self.impairment, rate_bytes_per_s=0)


@dataclass(frozen=True, slots=True)
class NicLimits:
    """The rate of one direction of a NIC, or 0 if it has none, and its traffic classes."""

    rate_bytes_per_s: int
    classes: Mapping[str, Queue]


@dataclass(frozen=True, slots=True)
class PathImpairment:
    """The combined effect of all faults on one path."""

    all_classes: Impairment = CLEAN
    by_class: Mapping[TrafficClass, Impairment] = field(default_factory=dict)


def classes_of(cut: Cut, listeners: Iterable[Listener]) -> tuple[TrafficClass, ...]:
    """Return the traffic classes that match the cut's port and class; either may be unset."""
    by_port = {listener.kind for listener in listeners if cut.port in (0, listener.port)}
    return tuple(kind for kind in TrafficClass if kind in by_port and cut.kind in ("", kind.value))


def faults_of(cut: Cut, listeners: Iterable[Listener]) -> Iterator[Fault]:
    """Yield one fault for each direction of the cut."""
    kinds = classes_of(cut, listeners) if cut.port or cut.kind else ()
    if not kinds and (cut.port or cut.kind):
        return  # no class matches, and empty `kinds` would mean all of them
    if cut.rate_bytes_per_s or cut.delay_s:
        impairment = Impairment(cut.rate_bytes_per_s, cut.delay_s)
    else:
        impairment = Impairment(cut=True) if cut.share >= 1 else Impairment(loss=cut.share)
    spares_tunnels = isinstance(cut, TunnelSparingCut)
    if cut.direction in ("both", "out"):
        yield Fault(cut.network, cut.host, cut.peer, impairment, kinds, spares_tunnels)
    if cut.direction in ("both", "in"):
        yield Fault(cut.network, cut.peer, cut.host, impairment, kinds, spares_tunnels)


def impairments_by_path(
    faults: Iterable[Fault], paths: Iterable[NetworkPath]
) -> dict[NetworkPath, PathImpairment]:
    """Return the combined impairment of each affected path."""
    impairments: dict[NetworkPath, PathImpairment] = {}
    faults = tuple(faults)
    for path in paths:
        matching = [fault for fault in faults if fault.matches(path)]
        if not matching:
            continue
        all_classes = CLEAN
        for fault in matching:
            all_classes = all_classes if fault.kinds else all_classes.combine(fault.on_each_path)
        by_class: dict[TrafficClass, Impairment] = {}
        for fault in matching:
            for kind in fault.kinds:
                by_class[kind] = by_class.get(kind, all_classes).combine(fault.on_each_path)
        impairments[path] = PathImpairment(all_classes, by_class)
    return impairments


def nic_limits(
    topology: "Topology", host: str, network: str, direction: str, faults: Iterable[Fault]
) -> NicLimits:
    """Return the limits that every fabric gives a NIC's direction, "out" or "in", under faults."""
    ends = (host, "") if direction == "out" else ("", host)
    full_rate = nic(topology, host, network).rate or 0
    rate = full_rate
    classes = dict(topology.networks[network].classes)
    for fault in faults:
        limit = int(fault.impairment.rate_bytes_per_s)
        if not limit or fault.network != network or (fault.sender, fault.receiver) != ends:
            continue
        if not fault.kinds:
            rate = min(rate or limit, limit)
        for kind in fault.kinds:
            queue = classes.get(kind.value, Queue())
            maximum = min(queue.maximum or limit, limit)
            classes[kind.value] = queue.model_copy(update={"maximum": maximum})
    # Minimums that no longer fit would starve the highest priority, and the kernel would grant
    # them beyond the link's rate. Each keeps its fraction of the link instead.
    reserved = sum(queue.minimum or 0 for queue in classes.values())
    if rate < full_rate and reserved >= rate * (1 - MANAGEMENT_MINIMUM):
        for name, queue in classes.items():
            if queue.minimum:
                minimum = queue.minimum * rate // full_rate
                classes[name] = queue.model_copy(update={"minimum": minimum})
    return NicLimits(rate, classes)


def dump(faults: Iterable[Fault]) -> list[dict[str, Any]]:
    rows = [{**asdict(fault), "kinds": [kind.value for kind in fault.kinds]} for fault in faults]
    for row in rows:
        if not row["spares_tunnels"]:  # a large partition comes close to the limit of a request
            del row["spares_tunnels"]
    return rows


def load(rows: Iterable[dict[str, Any]]) -> list[Fault]:
    """Parse dumped faults. Raises ValueError, KeyError or TypeError for an invalid row."""
    return [
        Fault(
            network=str(row["network"]),
            sender=str(row["sender"]),
            receiver=str(row["receiver"]),
            impairment=Impairment(**row["impairment"]),
            kinds=tuple(map(TrafficClass, row["kinds"])),
            spares_tunnels=bool(row.get("spares_tunnels")),
        )
        for row in rows
    ]
