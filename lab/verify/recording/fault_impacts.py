"""The impact of a fault on its victims in one lab."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Protocol

from lab.faults.impact import (
    LOSES_ANY,
    LOSES_COORDINATOR,
    LOSES_SAN,
    LOSES_SAN_PATHS,
    SLOWS,
    Impact,
    Scope,
    Spare,
)
from lab.faults.live import LIVE_FAULTS, RELAY, TargetKind
from lab.faults.options import parse_options
from lab.topology.san import SAN

SLOW_RATE_MIN = 10_000_000 // 8
SLOW_DELAY_MAX_S = 0.05
SLOW_LOSS_MAX = 0.02
"""Within these limits a link is only slow. The rate is in bytes per second."""

TAKEOVER_S = 15.0
"""The time for a standby coordinator to lead, and for agents and clients to follow it."""


class NamedFault(Protocol):
    """A fault in the terms of `hvlab fault add`, from a script or a record."""

    @property
    def name(self) -> str: ...

    @property
    def target(self) -> str: ...

    @property
    def options(self) -> Mapping[str, str | int]: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """What a lab has to hide a fault with."""

    nodes: Collection[str] = ()
    coordinators: Collection[str] = ()
    stores: Collection[str] = ()
    cluster_networks: Sequence[str] = ()
    """By metric, so the first carries the CSV traffic."""

    client_networks: Collection[str] = ()
    san_networks: Collection[str] = ()


def fault_impact(fault: NamedFault, victims: Collection[str], layout: Layout) -> Impact:
    """Narrow the impact in a fault's row to its options, and to the hosts or VMs that it hit."""
    row = LIVE_FAULTS[fault.name]
    if row.impact is SLOWS or _is_only_slow(fault):
        return SLOWS
    if SAN in victims or (row.impact is LOSES_SAN_PATHS and not victims):
        return LOSES_SAN
    control_plane = {*layout.coordinators, *layout.stores}
    named = {name.casefold() for victim in victims for name in victim.split(",")}
    hosts = {name.casefold() for name in (*layout.nodes, *control_plane, SAN)}
    if row.needs == RELAY and named and layout.nodes and named.isdisjoint(hosts):
        return Impact(disconnects=Scope.NAMED)  # the cluster does not notice a fault between VMs
    if victims and control_plane.issuperset(victims):
        if row.needs == RELAY:  # proxied clients use a coordinator's link
            return replace(LOSES_COORDINATOR, disconnects=Scope.ALL)
        has_standby = set(victims) < set(layout.coordinators)
        if has_standby:
            return replace(LOSES_COORDINATOR, masked_after_s=TAKEOVER_S)
        return LOSES_COORDINATOR
    is_on_network = row.target_kind is TargetKind.NETWORK
    network = fault.target if is_on_network else fault.options.get("network")
    if network and [network] != list(layout.cluster_networks):
        return _network_impact(str(network), Scope.NAMED if victims else Scope.ALL, layout)
    if network and not victims:
        return LOSES_ANY
    if control_plane.intersection(victims):
        return replace(row.impact, delays=Scope.ALL, hides_leader=True)
    return row.impact


def _network_impact(network: str, scope: Scope, layout: Layout) -> Impact:
    """Return the impact of losing a network while heartbeats still pass on another."""
    impact = Impact(fails=Scope.ALL, delays=scope, takes=Spare.NETWORK)
    if network in layout.san_networks:
        is_last = scope is Scope.ALL and len(layout.san_networks) == 1
        impact = replace(LOSES_SAN_PATHS, delays=scope, stalls=scope, fails_disks=is_last)
    elif network in layout.cluster_networks[:1]:
        impact = replace(impact, stalls=scope)
    return replace(impact, disconnects=scope) if network in layout.client_networks else impact


def _is_only_slow(fault: NamedFault) -> bool:
    row = LIVE_FAULTS[fault.name]
    if not row.is_gradual:
        return False
    match {**row.defaults, **parse_options(fault.options)}:
        case {"rate_bytes_per_s": int(rate)} if rate < SLOW_RATE_MIN:
            return False
        case {"delay_s": float(delay_s)}:
            return delay_s <= SLOW_DELAY_MAX_S
        case {"rate_bytes_per_s": int()}:
            return True
        case {"fraction": float(fraction)}:
            return fraction <= SLOW_LOSS_MAX
    return False
