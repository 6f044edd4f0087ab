"""What a real lab is made of, so that a script can be played on it; and what none can play."""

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
"""Clocks of a lab that is soon over: a lease is a second long."""

MIB = 2**20
WITNESS = "witness"
RIVALS = "coordinators: 2\nstore: etcd"
LUN = f"{{name: {WITNESS}, size: 16MiB}}"
"""The witness is a folder of this machine, which every node reaches; one of a san has paths."""

VOLUME_LUN = "{{name: data{}, size: 512MiB, use: volume}}"

ONLY_SIMULATED = {
    "coordinator-host": "the coordinator of a real lab has NICs of its own",
    "noise": "the networks and clocks of a real lab are what they are",
}
"""What a lab cannot be made of, and why."""

CUTS = ("cut", "isolate", "partition", "drop-outbound", "drop-inbound")

CALM = VmSpec(16 * MIB, parse_workload("wave:rate=20MB/s"), Fill.RANDOM, 7)
BUSY = VmSpec(16 * MIB, parse_workload("sweep:rate=100MB/s"), Fill.RANDOM, 7)
"""No round leaves less than it sent: its migration comes to every step."""

LEDGER = VmSpec(16 * MIB, parse_workload("ledger:rate=40KiB/s,entry=4096"), Fill.RANDOM, 7)
DISK_BYTES = 64 * MIB
"""Ten entries a second: more than an hour of them has room on a disk that it never fills."""

SWITCH = "external"
SERVICE = VmSpec(16 * MIB, parse_workload("service"), Fill.RANDOM, 7, switch=SWITCH)
"""It answers clients, and writes little: its migration is soon over."""

MANY_ROUNDS = (("rate_bytes_per_s", 40_000_000),)
"""Ten rounds of 0.4 s each: time enough to see them, and to hurt somebody."""

LONG_ROUNDS = (("rate_bytes_per_s", 16_000_000), ("marking", Marking.ROUND.value))
"""Of a second each, for no page is left for the next one; how much is sent is told every 0.2 s."""

LONG_SWITCH = (("rate_bytes_per_s", 12_000_000), ("downtime_s", 10.0))
"""One round, and then S9 lasts more than a second, with a guest that stands still."""

SWITCHING = frozenset({Step.LAST_PAGES, Step.COMMIT})
SEEN = SWITCHING | {Step.CONNECT, Step.FIRST_ROUND, Step.ROUND}
"""Steps that last, or can be made to last, until somebody has looked."""


def why_not(script: Script) -> Mistake | None:
    """What in this script no real lab can play, if anything: all that the simulation can do and
    processes cannot.
    """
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
            return f"{step.value}: too brief for anybody to meet; S4, S5, S6, S9 and S11 are not"
        case Trigger(steps=steps) if hidden := steps - (SEEN - SWITCHING):
            names = " and ".join(sorted(step.value for step in hidden))
            return f"{names}: too brief for anybody to meet; S4, S5 and S6 are not"
        case Step() | Trigger(watches_a_migration=True) if script.asks_clients:
            return "a guest that answers clients writes little: its migration is soon over"
        case Step() | Trigger(watches_a_migration=True) if not _follows_migrate(line, script):
            return "only a migration that a line before asks for is slowed until it is met"
    return ""


def why_not_in_containers(script: Script) -> Mistake | None:
    """What in this script other real labs can play, and none of containers, if anything."""
    cut_off = set[str]()
    for line in script.lines:
        match line.command:
            case ["isolate", node]:
                cut_off.add(node)
            case ["heal", node]:
                cut_off.discard(node)
            case ["restart", node] if node in cut_off:
                why = f"{node} is cut off, and a container starts with no address then: heal it"
                return Mistake(line.number, why)
    return None


def _follows_migrate(line: Line, script: Script) -> bool:
    asked = (one.number for one in script.lines if one.words.startswith(("migrate ", "drain ")))
    return any(number < line.number for number in asked)


def topology_for(
    script: Script, name: str = "test", delay_s: float = DELAY_S, threshold: int = THRESHOLD
) -> Topology:
    """A lab as the script wants it, with its times shrunk as the clocks are. Its spare nodes are
    there, too, and have no cluster yet. LabError where no lab can be like that.
    """
    if reason := why_not(script):
        raise LabError(f"no real lab can play this script: {reason}; play it on simulated")
    made_of = script.made_of
    grace_s = float(made_of.get("grace", "30")) * delay_s
    mode = made_of.get("mode", QuorumMode.NODE_MAJORITY.value)
    kind = kind_of_witness(script)
    witness = f", witness: {{{kind}: {WITNESS}}}" if kind else ""
    properties = [f"QuorumGraceTime: {math.ceil(grace_s)}"]
    if script.has("drain") and (travel := dict(travel_for(script))):
        # Nobody chooses how its migrations travel.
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
    """`disk`, `share`, or empty: as its lab begins."""
    return WITNESS_OF.get(script.made_of.get("mode", QuorumMode.NODE_MAJORITY.value), "")


def guest_for(script: Script) -> VmSpec:
    """What every VM of it is."""
    if script.asks_clients:
        return SERVICE
    if script.volumes:
        return LEDGER
    return BUSY if travel_for(script) and not script.limits_blackouts else CALM


def travel_for(script: Script) -> tuple[tuple[str, Any], ...]:
    """How its migrations travel: as slowly as it takes to meet them at a step or in a round."""
    if any(trigger.watches_rounds for trigger in script.triggers):
        return LONG_ROUNDS
    if not script.steps:
        return ()
    return LONG_SWITCH if script.steps & SWITCHING else MANY_ROUNDS
