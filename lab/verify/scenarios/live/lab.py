"""The topology, guests and migration options that a script needs on a live lab, and the checks for
scripts that cannot run on one.
"""

import math
from dataclasses import replace
from typing import Any

from lab.common.errors import LabError
from lab.deploy.cluster import THREE_NETWORKS, make_topology
from lab.topology.parts import WITNESS_KINDS
from lab.topology.san import witness_lun
from lab.topology.topology import Topology
from lab.verify.scenarios.aliases import LINK_CUTS
from lab.verify.scenarios.live.speed import faster_topology
from lab.verify.scenarios.script import Line, Script, ScriptError
from lab.verify.scenarios.translation import split_options
from lab.verify.scenarios.triggers import Trigger
from protocol.migration_options import DirtyClearing
from protocol.names import Fill, LinuxGuest, QuorumMode, Step, VmSpec
from protocol.workload import format_workload, parse_workload

DELAY_S = 0.2
THRESHOLD = 5
"""Fast heartbeats keep runs short: a lease lasts one second."""

GUIDE_NETWORKS = """\
  management: {{subnet: 10.0.1.0/24, gateway: true, role: Cluster, rate: {rate}}}
  migration: {{subnet: 10.0.2.0/24, rate: {rate}}}
  csv: {{subnet: 10.0.3.0/24, metric: 900, rate: {rate}}}
  vm-network: {{subnet: 10.0.4.0/24, role: ClusterAndClient, rate: {rate}}}
  storage: {{subnet: 10.0.8.0/24, role: None, rate: {rate}}}
"""
CONVERGED_NETWORKS = """\
  lan:
    subnet: 10.0.1.0/24
    gateway: true
    rate: {rate}
    classes:
      heartbeat: {{priority: 7}}
      management: {{priority: 6}}
      client: {{priority: 4}}
      csv: {{priority: 1}}
      migration: {{priority: 1}}
  storage: {{subnet: 10.0.8.0/24, role: None, rate: {rate}}}
"""
"""For `with classes on`. Only their priority takes heartbeats past a migration."""

GUIDE_DELAY_S = 0.5
"""The heartbeat delay of `with links`, where heartbeats wait behind other traffic."""

MIB = 2**20
WITNESS = "witness"
WITNESS_LUN = f"{{name: {WITNESS}, size: 16MiB}}"
"""A witness on a SAN LUN, for `cut-witness`.

The default witness is a local folder, which has no path that could be cut.
"""

VOLUME_LUN = "{{name: data{}, size: 512MiB, use: volume}}"

ONLY_SIMULATED = {
    "coordinator-host": "the coordinator of a live lab has its own NICs",
    "noise": "network and clock noise can only be simulated",
}
"""The settings that a live lab does not support, with the reasons."""

CUTS = ("cut", "isolate", "partition", "drop-outbound", "drop-inbound", *LINK_CUTS)

VISIBLE_WORKLOAD = "sweep:rate=4KiB/s,set=4KiB"
"""In place of `idle`: an idle guest has no process in which the runner could watch it."""

LIGHT_GUEST = VmSpec(16 * MIB, parse_workload("wave:rate=20MB/s"), Fill.RANDOM, 7)
BUSY_GUEST = VmSpec(16 * MIB, parse_workload("sweep:rate=100MB/s"), Fill.RANDOM, 7)
"""A guest that dirties pages as fast as rounds send them.

The guest's migration therefore passes through every step.
"""

LEDGER_GUEST = VmSpec(16 * MIB, parse_workload("ledger:rate=40KiB/s,entry=4096"), Fill.RANDOM, 7)
DISK_BYTES = 64 * MIB
"""At the ledger's ten entries per second, this is room for about 27 minutes."""

LINUX_GUEST = VmSpec(128 * MIB, parse_workload("idle"), Fill.ZERO, 7, guest=LinuxGuest())
LINUX_LEDGER_GUEST = replace(LINUX_GUEST, guest=LinuxGuest(append="hvlab_ledger=1"))
"""Appends lines to a file on its disk, and syncs each."""

LINUX_STEPS = frozenset({Step.CONNECT, Step.FIRST_ROUND})
"""The built-in Linux writes too little to make any later step last."""

SWITCH = "external"
SERVICE_GUEST = VmSpec(16 * MIB, parse_workload("service"), Fill.RANDOM, 7, switch=SWITCH)
"""A guest that answers clients and writes little, so its migration is short."""

MANY_ROUNDS = (("rate_bytes_per_s", 40_000_000),)
"""Ten rounds of 0.4 s each: long enough to observe a round and inject a fault."""

LONG_ROUNDS = (("rate_bytes_per_s", 16_000_000), ("clear_dirty", DirtyClearing.ROUND.value))
"""Rounds of one second each, since no page is deferred to the next round.

Progress is reported every 0.2 s.
"""

LONG_LINUX_ROUNDS = (LONG_ROUNDS[0], ("clear_dirty", DirtyClearing.SENT.value))
"""This defers no page either, and suits a node that compares the guest's pages with a copy."""

LONG_SWITCHOVER = (("rate_bytes_per_s", 12_000_000), ("downtime_s", 10.0))
"""One round, then a final transfer (S9) that keeps the guest paused for more than a second."""

SWITCHOVER_STEPS = frozenset({Step.LAST_PAGES, Step.COMMIT})
OBSERVABLE_STEPS = SWITCHOVER_STEPS | {Step.CONNECT, Step.FIRST_ROUND, Step.ROUND}
"""Steps that last, or can be made to last, long enough to be observed by polling."""


def check_live_support(script: Script) -> ScriptError | None:
    """Return the first thing in the script that only the simulation supports, or None."""
    for key, message in ONLY_SIMULATED.items():
        if key in script.settings:
            return ScriptError(script.setting_lines[key], f"{key}: {message}")
    if script.topology is not None and script.needs_clients:
        return ScriptError(script.setting_lines["topology"], "client-gap needs the script's VMs")
    if script.creates_linux_vms and script.needs_clients:
        return ScriptError(script.setting_lines["guest"], "client-gap needs synthetic guests")
    for line in script.lines:
        if script.creates_linux_vms and not _suits_linux(line):
            reason = "only S4 and S5 of a Linux guest's migration last long enough to trigger on"
            return ScriptError(line.number, reason)
        if reason := _check_line(line, script):
            return ScriptError(line.number, reason)
    return None


def _suits_linux(line: Line) -> bool:
    if isinstance(line.when, Trigger):
        return line.when.steps <= LINUX_STEPS and not line.when.watches_rounds
    return not isinstance(line.when, Step) or line.when in LINUX_STEPS


def _check_line(line: Line, script: Script) -> str:
    has_lun = witness_kind(script) == "disk" and not script.has_command("quorum")
    if script.topology is not None:
        has_lun = witness_lun(script.topology) is not None
        if has_lun and script.volumes and line.command[0] in ("witness", "cut-witness"):
            return f"{line.text}: the witness is a LUN, and the SAN's volumes would fail with it"
        if line.command[0] == "takeover" and len(script.topology.all_coordinators) == 1:
            return f"{line.text}: the topology has only one coordinator"
    if line.command[0] == "cut-witness" and not has_lun:
        return f"{line.text}: needs a disk witness and a quorum mode that does not change"
    match line.when:
        case Step() as step if step not in OBSERVABLE_STEPS:
            return (
                f"step {step.value} ({step.description}) is too short to observe: choose S4, S5, "
                "S6, S9 or S11"
            )
        case Trigger(steps=steps) if too_short := steps - (OBSERVABLE_STEPS - SWITCHOVER_STEPS):
            names = " and ".join(sorted(step.value for step in too_short))
            return f"{names}: too short for a 'when' trigger to observe; choose S4, S5 or S6"
        case Step() | Trigger(watches_a_migration=True) if script.needs_clients:
            return "the migration of a guest that answers clients is too short to trigger on"
        case Step() | Trigger(watches_a_migration=True) if not _follows_migrate(line, script):
            return "a trigger on a migration needs an earlier migrate or drain line"
    return ""


def check_container_support(script: Script) -> ScriptError | None:
    """Return the first thing in the script that other live labs support but containers do not, or
    None.
    """
    if script.creates_linux_vms:
        return ScriptError(script.setting_lines["guest"], "its guests must be synthetic")
    return None


def _follows_migrate(line: Line, script: Script) -> bool:
    verbs = ("migrate", "drain", "run", "cmdlet")
    requests = (other.number for other in script.lines if other.command[0] in verbs)
    return any(number < line.number for number in requests)


def topology_for(
    script: Script, name: str = "test", delay_s: float = DELAY_S, threshold: int = THRESHOLD
) -> Topology:
    """Return the topology for a script, with its grace period scaled by `delay_s`.

    Spare nodes are included. Raises LabError if the script cannot run on a live lab.
    """
    if reason := check_live_support(script):
        raise LabError(f"this script cannot run on a live lab: {reason}; use --fabric simulated")
    if script.topology is not None:
        return _observable(script, faster_topology(script.topology.with_name(name), script.speed))
    settings = script.settings
    rate = settings.get("links")
    if rate:
        delay_s = GUIDE_DELAY_S
    grace_s = script.grace_s * delay_s
    mode = settings.get("mode", QuorumMode.NODE_MAJORITY.value)
    kind = witness_kind(script)
    witness = f", witness: {{{kind}: {WITNESS}}}" if kind else ""
    properties = [f"QuorumGraceTime: {math.ceil(grace_s)}"]
    if script.first_live_line is not None:  # other scripts verify in their migrate commands
        properties.append("MigrationMemoryCheck: 1")
    if any(map(script.has_command, ("drain", "run"))) and (
        options := dict(migration_options_for(script))
    ):
        # These do not take the migration options, so set the rate for the whole cluster.
        properties.append(f"MigrationRate: {options['rate_bytes_per_s'] // 10**6}")
    sections = [
        f"personality: {script.personality.value}",
        f"properties: {{{', '.join(properties)}}}",
        f"quorum: {{mode: {mode}{witness}}}",
        f"relay: {'true' if any(map(script.has_command, CUTS)) else 'false'}",
    ]
    sections += ["strict: true"] if script.is_strict else []
    coordinators = settings.get("coordinators", "2" if script.has_command("takeover") else "1")
    sections += [f"coordinators: {coordinators}", "store: etcd"] if coordinators != "1" else []
    luns = [VOLUME_LUN.format(number) for number, _ in enumerate(script.volumes, 1)]
    luns += [WITNESS_LUN] if script.has_command("cut-witness") or (rate and kind == "disk") else []
    sections += [f"san: {{luns: [{', '.join(luns)}]}}"] if luns else []
    networks = CONVERGED_NETWORKS if script.has_classes else GUIDE_NETWORKS
    return make_topology(
        len(script.nodes) + len(script.spares),
        name=name,
        delay=f"{round(delay_s * 1000)}ms",
        threshold=threshold,
        switch=SWITCH if script.needs_clients or rate else "",
        networks=networks.format(rate=rate) if rate else THREE_NETWORKS,
        clock="1.0" if script.has_command("clock") else "",
        more="\n".join(sections) + "\n",
    )


def _observable(script: Script, topology: Topology) -> Topology:
    """Return the script's own topology, with links that can be cut and guests that can be seen."""
    vms = {
        name: vm.model_copy(update={"workload": VISIBLE_WORKLOAD})
        for name, vm in topology.vms.items()
        if vm.workload == "idle" and vm.guest == "synthetic"
    }
    relay = topology.relay or any(map(script.has_command, CUTS))
    topology = topology.model_copy(update={"vms": {**topology.vms, **vms}, "relay": relay})
    clocks = (line.command[1] for line in script.lines if line.command[0] == "clock")
    return topology.with_clocks({node: topology.nodes[node].clock or 1.0 for node in clocks})


def witness_kind(script: Script) -> str:
    """Return the kind of the initial witness: `disk`, `share` or an empty string."""
    return WITNESS_KINDS.get(script.settings.get("mode", QuorumMode.NODE_MAJORITY.value), "")


def guest_for(script: Script) -> VmSpec:
    """Return the spec for all VMs of the script."""
    if script.creates_linux_vms:
        return LINUX_LEDGER_GUEST if script.volumes else LINUX_GUEST
    if script.needs_clients:
        return SERVICE_GUEST
    if script.volumes:
        return LEDGER_GUEST
    return (
        BUSY_GUEST if migration_options_for(script) and not script.limits_blackouts else LIGHT_GUEST
    )


def with_guest(command: tuple[str, ...], script: Script) -> tuple[str, ...]:
    """Give the script's guest to a `vm create` that does not describe its own."""
    arguments, options = split_options(command)
    if arguments[:2] != ["vm", "create"] or options.keys() - {"--node", "--version"}:
        return command
    spec = guest_for(script)
    command += ("--memory", f"{spec.memory_bytes // MIB}MiB")
    if spec.guest is None:
        command += ("--workload", format_workload(spec.workload))
    else:
        command += ("--guest", "linux", "--append", spec.guest.append)
    if spec.switch:
        command += ("--switch", spec.switch)
    if script.volumes:
        command += ("--disk", f"{DISK_BYTES // MIB}MiB")
    return command


def migration_options_for(script: Script) -> tuple[tuple[str, Any], ...]:
    """Return migration options that are slow enough for the script's triggers to observe a step or
    round.
    """
    if any(trigger.watches_rounds for trigger in script.triggers):
        return LONG_LINUX_ROUNDS if script.creates_linux_vms else LONG_ROUNDS
    if not script.steps:
        return ()
    return LONG_SWITCHOVER if script.steps & SWITCHOVER_STEPS else MANY_ROUNDS
