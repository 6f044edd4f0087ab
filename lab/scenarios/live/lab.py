"""The topology, guests and migration options that a script needs on a live lab, and the checks for
scripts that cannot run on one.
"""

import math
from typing import Any

from lab.cluster import topology_of
from lab.errors import LabError
from lab.scenarios.script import Line, Mistake, Script
from lab.scenarios.triggers import Trigger
from lab.topology.parts import WITNESS_OF
from lab.topology.topology import Topology
from protocol.migration_options import Marking
from protocol.names import Fill, QuorumMode, Step, VmSpec
from protocol.workload import parse_workload

DELAY_S = 0.2
THRESHOLD = 5
"""Fast heartbeats keep runs short: a lease lasts one second."""

MIB = 2**20
WITNESS = "witness"
RIVALS = "coordinators: 2\nstore: etcd"
LUN = f"{{name: {WITNESS}, size: 16MiB}}"
"""A witness on a SAN LUN, for `cut-witness`.

The default witness is a local folder, which has no path that could be cut.
"""

VOLUME_LUN = "{{name: data{}, size: 512MiB, use: volume}}"

ONLY_SIMULATED = {
    "coordinator-host": "the coordinator of a live lab has its own NICs",
    "noise": "network and clock noise can only be simulated",
}
"""The settings that a live lab does not support, with the reasons."""

CUTS = ("cut", "isolate", "partition", "drop-outbound", "drop-inbound")

CALM = VmSpec(16 * MIB, parse_workload("wave:rate=20MB/s"), Fill.RANDOM, 7)
BUSY = VmSpec(16 * MIB, parse_workload("sweep:rate=100MB/s"), Fill.RANDOM, 7)
"""Dirties pages as fast as rounds send them, so that its migration passes through every step."""

LEDGER = VmSpec(16 * MIB, parse_workload("ledger:rate=40KiB/s,entry=4096"), Fill.RANDOM, 7)
DISK_BYTES = 64 * MIB
"""At the ledger's ten entries per second, this is room for about 27 minutes."""

SWITCH = "external"
SERVICE = VmSpec(16 * MIB, parse_workload("service"), Fill.RANDOM, 7, switch=SWITCH)
"""Answers clients and writes little, so its migration is short."""

MANY_ROUNDS = (("rate_bytes_per_s", 40_000_000),)
"""Ten rounds of 0.4 s each: long enough to observe a round and inject a fault."""

LONG_ROUNDS = (("rate_bytes_per_s", 16_000_000), ("marking", Marking.ROUND.value))
"""Rounds of one second each, since no page is deferred to the next round.

Progress is reported every 0.2 s.
"""

LONG_SWITCH = (("rate_bytes_per_s", 12_000_000), ("downtime_s", 10.0))
"""One round, then a final transfer (S9) that keeps the guest paused for more than a second."""

SWITCHING = frozenset({Step.LAST_PAGES, Step.COMMIT})
SEEN = SWITCHING | {Step.CONNECT, Step.FIRST_ROUND, Step.ROUND}
"""Steps that last, or can be made to last, long enough to be observed by polling."""


def why_not(script: Script) -> Mistake | None:
    """Return the first thing in the script that only the simulation supports, or None."""
    for word, why in ONLY_SIMULATED.items():
        if word in script.made_of:
            return Mistake(script.said_at[word], f"{word}: {why}")
    for line in script.lines:
        if reason := _why_not(line, script):
            return Mistake(line.number, reason)
    return None


def _why_not(line: Line, script: Script) -> str:
    has_lun = kind_of_witness(script) == "disk" and not script.has("quorum")
    if line.command[0] == "cut-witness" and not has_lun:
        return f"{line.words}: needs a disk witness and a quorum mode that does not change"
    match line.when:
        case Step() as step if step not in SEEN:
            return (
                f"step {step.value} ({step.description}) is too short to observe: choose S4, S5, "
                "S6, S9 or S11"
            )
        case Trigger(steps=steps) if hidden := steps - (SEEN - SWITCHING):
            names = " and ".join(sorted(step.value for step in hidden))
            return f"{names}: too short for a 'when' trigger to observe; choose S4, S5 or S6"
        case Step() | Trigger(watches_a_migration=True) if script.asks_clients:
            return "the migration of a guest that answers clients is too short to trigger on"
        case Step() | Trigger(watches_a_migration=True) if not _follows_migrate(line, script):
            return "a trigger on a migration needs an earlier migrate or drain line"
    return ""


def why_not_in_containers(script: Script) -> Mistake | None:
    """Return the first thing in the script that other live labs support but containers do not, or
    None.
    """
    cut_off = set[str]()
    for line in script.lines:
        match line.command:
            case ["isolate", node]:
                cut_off.add(node)
            case ["heal", node]:
                cut_off.discard(node)
            case ["restart", node] if node in cut_off:
                why = (
                    f"{node} is isolated, so its container would start without an address: heal "
                    "it first"
                )
                return Mistake(line.number, why)
    return None


def _follows_migrate(line: Line, script: Script) -> bool:
    asked = (one.number for one in script.lines if one.words.startswith(("migrate ", "drain ")))
    return any(number < line.number for number in asked)


def topology_for(
    script: Script, name: str = "test", delay_s: float = DELAY_S, threshold: int = THRESHOLD
) -> Topology:
    """Return the topology for a script, with its grace period scaled by `delay_s`.

    Spare nodes are included. Raises LabError if the script cannot run on a live lab.
    """
    if reason := why_not(script):
        raise LabError(f"this script cannot run on a live lab: {reason}; use --fabric simulated")
    made_of = script.made_of
    grace_s = float(made_of.get("grace", "30")) * delay_s
    mode = made_of.get("mode", QuorumMode.NODE_MAJORITY.value)
    kind = kind_of_witness(script)
    witness = f", witness: {{{kind}: {WITNESS}}}" if kind else ""
    properties = [f"QuorumGraceTime: {math.ceil(grace_s)}"]
    if script.has("drain") and (travel := dict(travel_for(script))):
        # A drain takes no migration options, so set the rate for the whole cluster.
        properties.append(f"MigrationRate: {travel['rate_bytes_per_s'] // 10**6}")
    more = [
        f"personality: {made_of.get('personality', '2008r2')}",
        f"properties: {{{', '.join(properties)}}}",
        f"quorum: {{mode: {mode}{witness}}}",
        f"relay: {'true' if any(map(script.has, CUTS)) else 'false'}",
    ]
    more += [RIVALS] if script.has("takeover") else []
    luns = [VOLUME_LUN.format(number) for number, _ in enumerate(script.volumes, 1)]
    luns += [LUN] if script.has("cut-witness") else []
    more += [f"san: {{luns: [{', '.join(luns)}]}}"] if luns else []
    return topology_of(
        len(script.nodes) + len(script.spares),
        name=name,
        delay=f"{round(delay_s * 1000)}ms",
        threshold=threshold,
        switch=SWITCH if script.asks_clients else "",
        clock="1.0" if script.has("clock") else "",
        more="\n".join(more) + "\n",
    )


def kind_of_witness(script: Script) -> str:
    """Return the kind of the initial witness: `disk`, `share` or an empty string."""
    return WITNESS_OF.get(script.made_of.get("mode", QuorumMode.NODE_MAJORITY.value), "")


def guest_for(script: Script) -> VmSpec:
    """Return the spec for all VMs of the script."""
    if script.asks_clients:
        return SERVICE
    if script.volumes:
        return LEDGER
    return BUSY if travel_for(script) and not script.limits_blackouts else CALM


def travel_for(script: Script) -> tuple[tuple[str, Any], ...]:
    """Return migration options that are slow enough for the script's triggers to observe a step or
    round.
    """
    if any(trigger.watches_rounds for trigger in script.triggers):
        return LONG_ROUNDS
    if not script.steps:
        return ()
    return LONG_SWITCH if script.steps & SWITCHING else MANY_ROUNDS
