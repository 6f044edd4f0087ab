"""What each fault and command may do to guests and to other operations. More is a failure."""

import enum
import math
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from lab.faults.options import parse_options
from lab.scenarios.live_commands import InjectFault

SLOW_RATE_MIN = 10_000_000 // 8
SLOW_DELAY_MAX_S = 0.05
SLOW_LOSS_MAX = 0.02
"""Within these limits a link is only slow. The rate is in bytes per second."""

TAKEOVER_S = 15.0
"""The time for a standby coordinator to lead, and for agents and clients to follow it."""


class Scope(enum.IntEnum):
    NONE = 0
    NAMED = 1
    """The VMs that the fault or command names, and those on the nodes that it names."""

    ALL = 2


@dataclass(frozen=True, slots=True)
class Impact:
    fails: Scope = Scope.NONE
    """The operations that may fail."""

    stalls: Scope = Scope.NONE
    """The guests that may stand, or wait for their disks, for seconds."""

    restarts: Scope = Scope.NONE
    masked_after_s: float = math.inf
    """After this time the cluster must work as usual, although the fault goes on."""


SLOWS = Impact()
FAILS_OPERATIONS = Impact(fails=Scope.ALL)
STALLS = Impact(fails=Scope.ALL, stalls=Scope.ALL)
LOSES_NODE = replace(STALLS, restarts=Scope.NAMED)
LOSES_ANY = replace(STALLS, restarts=Scope.ALL)
USES_VM = Impact(fails=Scope.NAMED)
PAUSES_VM = replace(USES_VM, stalls=Scope.NAMED)
STOPS_VM = replace(PAUSES_VM, restarts=Scope.NAMED)

FAULT_IMPACTS = {
    **dict.fromkeys(("fast-clock", "slow-clock", "oscillating-clock"), SLOWS),
    **dict.fromkeys(("delay", "limit-bandwidth", "slow-san"), SLOWS),
    **dict.fromkeys(("migration-crawls", "stalled-readers"), SLOWS),
    **dict.fromkeys(("call-fails", "reply-lost", "cancel", "cancel-twice"), FAILS_OPERATIONS),
    **dict.fromkeys(("migration-fails", "job-fails"), FAILS_OPERATIONS),
    **dict.fromkeys(("storage-fails", "stays-down", "starve-cpu"), STALLS),
    **dict.fromkeys(("kill-coordinator", "pause-coordinator", "cut-network"), STALLS),
    **dict.fromkeys(("witness-down", "cut-witness", "cut-san"), STALLS),
    **dict.fromkeys(("kill", "pause", "pause-agent", "full-disk", "isolate"), LOSES_NODE),
    **dict.fromkeys(("drop-outbound", "drop-inbound"), LOSES_NODE),
    # Either end of a bad link may be the one to leave. A long loss of the SAN fails its VMs.
    **dict.fromkeys(("cut", "partition", "flap", "packet-loss"), LOSES_ANY),
    **dict.fromkeys(("kill-san", "pause-san"), LOSES_ANY),
    "kill-guest": replace(STOPS_VM, fails=Scope.ALL),
}

COMMAND_IMPACTS = {
    **dict.fromkeys(("vm save", "vm pause", "checkpoint create", "group move"), PAUSES_VM),
    **dict.fromkeys(("vm stop", "vm shut-down", "vm delete", "checkpoint apply"), STOPS_VM),
    **dict.fromkeys(("vm discard-state", "group stop"), STOPS_VM),
    **dict.fromkeys(("drain", "resume", "node", "network", "job cancel"), FAILS_OPERATIONS),
    **dict.fromkeys(("node stop", "power"), STALLS),
    "node evict": LOSES_NODE,
    **dict.fromkeys(("cluster stop", "quorum force", "csv maintenance", "resource"), LOSES_ANY),
}
"""By the first two words of a command, or else by its first. The default is `USES_VM`."""


def fault_impact(
    fault: InjectFault,
    victims: Collection[str],
    *,
    coordinators: Collection[str],
    sole_networks: Collection[str],
) -> Impact:
    """`sole_networks` are those whose traffic no other network can take over."""
    impact = FAULT_IMPACTS[fault.name]
    if fault.name in ("delay", "limit-bandwidth", "packet-loss", "slow-san"):
        impact = SLOWS if _is_only_slow(fault) else LOSES_ANY
    if impact is SLOWS:
        return impact
    network = fault.target if fault.name == "cut-network" else fault.options.get("network")
    if network in sole_networks or "san" in victims:
        return LOSES_ANY
    if victims and set(victims) < set(coordinators):
        return replace(STALLS, masked_after_s=TAKEOVER_S)
    return STALLS if network else impact


def _is_only_slow(fault: InjectFault) -> bool:
    match fault.name, parse_options(fault.options):
        case "packet-loss", {"fraction": float(fraction)}:
            return fraction <= SLOW_LOSS_MAX
        case _, {"rate_bytes_per_s": int(rate)} if rate < SLOW_RATE_MIN:
            return False
        case _, {"delay_s": float(delay_s)}:
            return delay_s <= SLOW_DELAY_MAX_S
    return fault.name in ("delay", "limit-bandwidth")  # the others' defaults are past the limits


def commands_impact(commands: Sequence[Sequence[str]]) -> Impact:
    """Return the impact of a sequence of `hvlab` commands."""
    impacts = [_command_impact(words) for words in commands]
    return Impact(
        fails=max(impact.fails for impact in impacts),
        stalls=max(impact.stalls for impact in impacts),
        restarts=max(impact.restarts for impact in impacts),
    )


def _command_impact(words: Sequence[str]) -> Impact:
    if words[0] == "shell":
        return SLOWS if words[-1].startswith("Get-") else LOSES_ANY
    return COMMAND_IMPACTS.get(" ".join(words[:2])) or COMMAND_IMPACTS.get(words[0], USES_VM)
