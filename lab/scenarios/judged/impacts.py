"""The impact of a fault on its victims in one lab, and the impact of each operator command."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, fields, replace

from lab.faults.impact import (
    FAILS_OPERATIONS,
    LOSES_ANY,
    LOSES_COORDINATOR,
    LOSES_NODE,
    LOSES_SAN,
    LOSES_SAN_PATHS,
    PAUSES_NODE,
    PAUSES_VM,
    SLOWS,
    STOPS_VM,
    USES_VM,
    Impact,
    Scope,
    Spare,
)
from lab.faults.live import LIVE_FAULTS, RELAY, TargetKind
from lab.faults.options import parse_options
from lab.scenarios.live_commands import RECOVER, InjectFault
from lab.topology.san import SAN

SLOW_RATE_MIN = 10_000_000 // 8
SLOW_DELAY_MAX_S = 0.05
SLOW_LOSS_MAX = 0.02
"""Within these limits a link is only slow. The rate is in bytes per second."""

TAKEOVER_S = 15.0
"""The time for a standby coordinator to lead, and for agents and clients to follow it."""

STOPS_VOLUME = replace(LOSES_SAN_PATHS, fails_disks=True, takes=Spare.NONE)

COMMAND_IMPACTS = {
    **dict.fromkeys(("vm save", "vm pause", "checkpoint create", "group move"), PAUSES_VM),
    **dict.fromkeys(("vm stop", "vm shut-down", "vm delete", "checkpoint apply"), STOPS_VM),
    **dict.fromkeys(("vm discard-state", "group stop"), STOPS_VM),
    **dict.fromkeys(
        ("drain", "resume", "node", "network", "power", "job cancel"), FAILS_OPERATIONS
    ),
    **dict.fromkeys(("node stop", "power restart", "power off"), PAUSES_NODE),
    "node evict": LOSES_NODE,
    "csv maintenance": STOPS_VOLUME,
    **dict.fromkeys(("cluster stop", "quorum force", "resource"), LOSES_ANY),
}
"""By the first two words of a command, or else by its first. The default is `USES_VM`."""

UNDONE_BY = {
    **dict.fromkeys(("vm save", "vm stop", "vm shut-down"), "vm start"),
    "vm pause": "vm resume",
    "group stop": "group start",
    "resource stop": "resource start",
    "csv maintenance": RECOVER,  # its VMs stay offline afterwards
    "node stop": "node start",
    "power off": "power on",
    "cluster stop": "cluster start",
}
"""The commands whose impact lasts until another command ends it."""

COMMANDS_BY_VERB = {
    "vm": "vm create",
    "start": "vm start",
    "stop": "vm stop",
    "save": "vm save",
    "cancel": "job cancel",
    "add": "node join",
    "evict": "node evict",
    "drain": "drain",
    "resume": "resume",
    "failback": "resume",
    "stop-node": "node stop",
    "shutdown": "node stop",
    "start-node": "node start",
    "clear-quarantine": "node start",
    "weight": "node weight",
    "stop-cluster": "cluster stop",
    "start-cluster": "cluster start",
    "online": "csv maintenance",
    "offline": "csv maintenance",
    "quorum": "quorum set",
    "force-quorum": "quorum force",
}
"""The `hvlab` command that has the impact of a script's plain verb. The others are as `migrate`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """What a lab has to hide a fault with."""

    coordinators: Collection[str] = ()
    stores: Collection[str] = ()
    cluster_networks: Sequence[str] = ()
    """By metric, so the first carries the CSV traffic."""

    client_networks: Collection[str] = ()
    san_networks: Collection[str] = ()


def fault_impact(fault: InjectFault, victims: Collection[str], layout: Layout) -> Impact:
    """Narrow the impact in a fault's row to its options, and to the hosts or VMs that it hit."""
    row = LIVE_FAULTS[fault.name]
    if row.impact is SLOWS or _is_only_slow(fault):
        return SLOWS
    if SAN in victims or (row.impact is LOSES_SAN_PATHS and not victims):
        return LOSES_SAN
    control_plane = {*layout.coordinators, *layout.stores}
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


def _is_only_slow(fault: InjectFault) -> bool:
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


def commands_impact(commands: Sequence[Sequence[str]]) -> Impact:
    """Return the impact of a sequence of `hvlab` commands: the widest of each kind."""
    impacts = [_command_impact(words) for words in commands]
    takes = Spare.NONE
    for impact in impacts:
        takes |= impact.takes
    kinds = [field.name for field in fields(Impact) if field.name != "takes"]
    widest = {kind: max(getattr(impact, kind) for impact in impacts) for kind in kinds}
    return Impact(takes=takes, **widest)


def _command_impact(words: Sequence[str]) -> Impact:
    if words[0] == "shell":
        return _cmdlet_impact(words[-1].split()[0].lower())
    return COMMAND_IMPACTS.get(" ".join(words[:2])) or COMMAND_IMPACTS.get(words[0], USES_VM)


def _cmdlet_impact(cmdlet: str) -> Impact:
    if cmdlet.startswith("get-"):
        return SLOWS
    return FAILS_OPERATIONS if cmdlet in ("start-clustergroup", "start-vm") else LOSES_ANY
