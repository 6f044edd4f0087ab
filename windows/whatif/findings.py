"""What is wrong with a simulated cluster that has settled after a case."""

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import PurePosixPath

from coordinator.groups import isolation, placement_rules
from coordinator.groups.migration_slots import check_enabled
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.groups.rules import affinity
from coordinator.networks.networks import migration_order, migration_setting
from coordinator.requests import Declined
from coordinator.storage.vm import requirements
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from lab.topology.memory import usable_bytes, usual_reserve_mb
from lab.topology.topology import Topology
from lab.verify.scenarios.lab_state import Placement
from lab.verify.scenarios.simulated import settling
from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.topology.model import name_list
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, VmName
from protocol.naming import name_key
from protocol.units import MIB, format_duration
from protocol.vm_settings.adapter_list import switches_of
from windows.whatif import memory, remedies, wiring
from windows.whatif.cases import Case, Kind
from windows.whatif.remedies import Finding, Level, Remedy
from windows.whatif.switches import switch_findings
from windows.whatif.votes import Votes

PLAIN_CAUSES: dict[placement_rules.Check, str] = {
    placement_rules.has_memory: "No node that may run it has {size} free.",
    placement_rules.has_its_processor_features: (
        "The other nodes' processors lack features that it uses."
    ),
    placement_rules.has_enough_processors: "No node that may run it has enough logical processors.",
    placement_rules.has_protected_links: "Its virtual switch has no link on the other nodes.",
    placement_rules.opens_its_isos: "The other nodes cannot open its ISO {iso}.",
}
"""In place of the cluster's own messages, which name hvlab's commands and this machine's paths."""

BY_DESIGN = ("not-highly-available", "no-auto-start")
"""A VM that stays down for one of these reasons is configured to."""


def condition_findings(topology: Topology) -> Iterator[Finding]:
    """Yield what is out of service before any case."""
    condition = topology.condition
    if condition.witness_failed:
        yield Finding(
            "witness-failed", None, "The cluster lacks the witness's vote.", Level.WARNING
        )
    for node in condition.down:
        yield Finding(
            "node-down", None, f"{node} has no vote, and runs no VM.", Level.WARNING, node
        )
    for node in condition.paused:
        yield Finding("node-paused", None, f"{node} accepts no VMs.", Level.WARNING, node)
    for node, network in condition.links:
        cause = f"{node} has no link to {topology.networks[network].display_name or network}."
        yield Finding("link-failed", None, cause, Level.WARNING, node)


@dataclass(frozen=True)
class SettledCluster:
    """The cluster after a case."""

    cluster: SimCluster
    topology: Topology
    case: Case
    votes: Votes
    ran_on: Placement
    running_on: Placement
    stay_down: Sequence[str]
    down_s: Mapping[str, float]
    max_down_s: float

    @cached_property
    def has_quorum(self) -> bool:
        return settling.has_quorum(self.cluster)

    @property
    def _state(self) -> CoreState:
        return self.cluster.core.state

    def _row(self, vm: str) -> VmRow:
        return self._state.cache.vms[VmName(vm)]

    def findings(self) -> Iterator[Finding]:
        if not self.has_quorum:
            cause = "The cluster loses quorum, and all its VMs stop."
            yield Finding("no-quorum", None, cause, own_remedy=self.votes.remedy(self.case))
            return
        if not self.cluster.core.leads:
            cause = "The simulation stopped: its nodes have quorum, but did not form a cluster."
            yield Finding("no-answer", None, cause, Level.INCONCLUSIVE)
            return
        yield from map(self._why_down, self.stay_down)
        yield from self._lost_storage()
        if self.case.drained:
            yield from self._left_behind()
        yield from self._lost_clients()
        yield from self._lacking_memory()
        yield from self._lost_migration()
        yield from self._broken_anti_affinity()
        yield from self._downtimes()

    @property
    def members(self) -> list[NodeName]:
        """The nodes that are in the cluster, apart from those that have failed."""
        view = self._state.committed_view if self.has_quorum else None
        members = (member.node for member in (view.members if view else ()))
        return [node for node in members if node not in self.case.failed_nodes]

    @property
    def _nodes(self) -> list[NodeName]:
        """The members that are not drained."""
        return [node for node in self.members if node != self.case.drained]

    def _has_link(self, node: str, network: str) -> bool:
        return network in wiring.working_networks(self.topology, self.case, node)

    def _reach(self, row: VmRow, node: NodeName) -> bool:
        return requirements.has_access(self._state, node, row.spec)

    # ---- VMs that do not run, or do not move

    def _why_down(self, vm: str) -> Finding:
        state = self._state
        row = self._row(vm)
        if finding := self._failed_storage(row):
            return finding
        if row.owner in self._nodes and not self._reach(row, row.owner):
            return Finding("no-storage", vm, "It stops: its node cannot reach its volumes.")
        code: str
        if refusal := requirements.check_may_leave(state, row):
            code, cause = refusal.code, f"It stays down: it can run only on {row.owner}."
        elif not row.on and not state.cache.group(row.name).number("Priority"):
            code, cause = "no-auto-start", "It stays off: its Priority is 0 (no auto start)."
        elif row.waiting and (obstacle := self._obstacle(row)):
            code, cause = obstacle.code, f"It stays down. {obstacle.message}"
        else:
            reason = row.waiting or row.failed or f"it does not run on {row.owner}"
            code, cause = "not-restarted", f"It stays down: {reason.rstrip('.')}."
        is_accepted = code in BY_DESIGN and self.max_down_s == math.inf
        level = Level.WARNING if is_accepted else Level.FAIL
        return Finding(code, vm, cause, level, own_remedy=self._own_remedy(code, row))

    def _own_remedy(self, code: str, row: VmRow) -> Remedy | None:
        """Return the remedy for a VM whose own setting overrides the one that is usually named."""
        group = self._state.cache.group(row.name)
        if code == ErrorCode.AFFINITY_CONFLICT:
            rules = affinity.rules_of(self._state.cache, group)
            if any(not (rule.soft or rule.type.keeps_together) for rule in rules):
                return remedies.HARD_RULE
        if code == "resiliency-wait" and "ResiliencyPeriod" in self.topology.vms[row.name].group:
            return remedies.OWN_RESILIENCY_PERIOD
        return None

    def _obstacle(self, row: VmRow) -> Declined | None:
        """Return the refusal of the node that comes closest to taking the VM; None if one would."""
        if any(disk.local for disk in self.topology.vms[row.name].disks):
            return Declined(ErrorCode.LOCAL_DISK, "It has a disk on its node's own drive.")
        others = [node for node in self._nodes if node != row.owner or not row.live]
        others = [node for node in others if node not in self.topology.condition.paused]
        if not others:
            return Declined(ErrorCode.NO_OTHER_NODE, "No other node is in service.")
        if not any(self._reach(row, node) for node in others):
            return Declined(ErrorCode.NO_STORAGE, "No other node reaches its volumes.")
        arrival = Arrival.LIVE if row.live else Arrival.AT_REST if row.is_off else Arrival.START
        rejections = Candidates(self._state, row, arrival, soon=True).explain(others)
        if len(rejections) < len(others):
            return None
        check = rejections[0].rule.check
        if check is placement_rules.has_usable_volumes:
            return None  # the cause is not the nodes, and the VM's own reason names it
        refusal = rejections[0].obstacle.refusal
        if check is placement_rules.reaches_its_files:
            return Declined(ErrorCode.NO_STORAGE, "No node that may run it reaches its volumes.")
        iso = PurePosixPath(self.topology.vms[row.name].iso or "").name
        cause = PLAIN_CAUSES.get(check, "").format(iso=iso, size=memory.gib(row.counted_bytes))
        is_everywhere = all(rejection.rule.check is check for rejection in rejections)
        if check is placement_rules.is_a_possible_owner and is_everywhere:
            cause = "No other node in service may own it."
        return replace(refusal, message=cause or refusal.message)

    def _left_behind(self) -> Iterator[Finding]:
        """Yield the VMs that a drain has left on its node."""
        state = self._state
        for row in state.cache.vms.values():
            if row.owner != self.case.drained or row.name in self.stay_down:
                continue
            if not row.clustered:
                if row.live:
                    cause = "The drain leaves it running on its node: it is no clustered role."
                    yield Finding("not-highly-available", row.name, cause, Level.WARNING)
            elif refusal := self._obstacle(row) or check_enabled(state, row.owner):
                cause = f"It blocks the drain. {refusal.message}"
                remedy = self._own_remedy(refusal.code, row)
                yield Finding(refusal.code, row.name, cause, own_remedy=remedy)
            elif row.owner in self._cut_off([row.owner, *self._nodes]):
                cause = "It blocks the drain: its node has no working network for live migration."
                yield Finding("no-migration-network", row.name, cause)
            else:
                last = state.cache.attempts.latest(row.name)
                reason = last.reason if last is not None and last.reason else "it was not moved"
                yield Finding("not-moved", row.name, f"It blocks the drain: {reason.rstrip('.')}.")

    # ---- VMs that run, but cannot do their work

    def _failed_storage(self, row: VmRow) -> Finding | None:
        san, volumes = self.cluster.san, row.spec.volumes
        if self.topology.vms[row.name].local:
            return None
        if self.case.kind is Kind.VOLUME and self.case.subject in volumes:
            return Finding("storage-lost", row.name, f"It has files on volume {self.case.subject}.")
        if volumes and san is not None and not san.is_running:
            return Finding("storage-lost", row.name, "It has files on the SAN.")
        return None

    def _lost_storage(self) -> Iterator[Finding]:
        """An idle guest runs on without its disks, which a real one would not."""
        for vm, (node, *_) in self.running_on.items():
            if finding := self._failed_storage(self._row(vm)):
                yield finding
            elif not self._reach(self._row(vm), NodeName(node)):
                yield Finding("no-storage", vm, "Its node cannot reach its volumes.")
        for volume in self.cluster.core.snapshot(lazy=True).volumes:
            if any(access["access"] == "redirected" for access in volume["nodes"]):
                cause = f"Some nodes reach {volume['name']} only through its owner."
                yield Finding("redirected", None, cause, Level.WARNING)

    def _lost_clients(self) -> Iterator[Finding]:
        used = {vm: switches_of(self._row(vm).spec) for vm in self.running_on}
        targets = [node for node in self._nodes if node not in self.topology.condition.paused]
        return switch_findings(
            self.topology, self.case, used, self.ran_on, self.running_on, targets
        )

    def _lacking_memory(self) -> Iterator[Finding]:
        demands = memory.demands(self.cluster)
        totals = memory.by_node(demands, self.running_on)
        usable = {node: usable_bytes(self.topology.nodes[node]) for node in totals}
        for vm, (node, *_) in self.running_on.items():
            if totals[node] > usable[node] and self._row(vm).counted_bytes < demands[vm]:
                sizes = f"{memory.gib(totals[node])} of {memory.gib(usable[node])}"
                yield Finding("short-of-memory", vm, f"The VMs on {node} demand {sizes}.")
        for node, total in totals.items():
            has_no_reserve = usable[node] == self.topology.nodes[node].memory
            if has_no_reserve and 0 <= usable[node] - total < usual_reserve_mb(usable[node]) * MIB:
                cause = f"The VMs on {node} leave {memory.gib(usable[node] - total)}."
                yield Finding("no-reserve", None, cause, Level.WARNING)

    def _downtimes(self) -> Iterator[Finding]:
        for vm, down_s in self.down_s.items():
            if down_s > self.max_down_s:
                limit = format_duration(self.max_down_s)
                yield Finding("too-long", vm, f"It is down for longer than {limit}.")
            if self.case.kind is Kind.DRAIN:
                cause = "The drain saves or restarts it, which takes longer than simulated here."
                level = Level.WARNING if self.max_down_s == math.inf else Level.INCONCLUSIVE
                yield Finding("not-live", vm, cause, level)
            elif 0 < (period_s := isolation.period_s(self._state, VmName(vm))) <= down_s:
                cause = f"It waits {period_s} s for its node to return before it fails over."
                remedy = self._own_remedy("resiliency-wait", self._row(vm))
                yield Finding("resiliency-wait", vm, cause, Level.WARNING, own_remedy=remedy)

    # ---- redundancy that is gone

    def _cut_off(self, nodes: Sequence[NodeName]) -> list[NodeName]:
        """Return those of the nodes that share no working migration network with another."""
        connected = set[NodeName]()
        for network in migration_order(self._state, migration_setting(self._state)):
            linked = [node for node in nodes if self._has_link(node, network)]
            connected.update(linked if len(linked) > 1 else ())
        return [node for node in nodes if node not in connected]

    def _lost_migration(self) -> Iterator[Finding]:
        if len(self._nodes) > 1 and (cut_off := self._cut_off(self._nodes)):
            cause = f"No VM can live-migrate from or to {name_list(cut_off)}."
            yield Finding("no-migration-network", None, cause, Level.WARNING)

    def _broken_anti_affinity(self) -> Iterator[Finding]:
        cache = self._state.cache
        for vm, (node, *_) in self.running_on.items():
            group, owned = cache.group(VmName(vm)), cache.ownership.owned_by(NodeName(node))
            for name in group.names("AntiAffinityClassNames"):
                peers = owned.classes.get(name_key(name), ())
                if any(peer != vm and peer in self.running_on for peer in peers):
                    cause = f"It shares {node} with another VM of the anti-affinity class {name}."
                    yield Finding("same-node", vm, cause, Level.WARNING)
        for name, rule in self.topology.affinity_rules.items():
            if rule.enabled and rule.type.value == "DifferentNode":
                members = set(map(name_key, rule.groups))
                places = {
                    vm: on[0] for vm, on in self.running_on.items() if name_key(vm) in members
                }
                counts = Counter(places.values())
                for vm, node in places.items():
                    if counts[node] > 1:
                        cause = f"It shares {node} with another VM of the rule {name}."
                        yield Finding("same-node", vm, cause, Level.WARNING)
