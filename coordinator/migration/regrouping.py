"""Reunites the groups of a SameNode or SameFaultDomain rule: they follow the latest arrival."""

from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.groups.rules import affinity
from coordinator.migration import admission
from coordinator.migration.attempts import MigrateVmPlan
from coordinator.migration.failback import RETRY_DELAY_S
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Declined
from coordinator.storage.vm.requirements import may_start
from coordinator.store.rows import VmPhase, VmRow
from coordinator.store.rule_rows import AffinityRule
from coordinator.txn.component import Component
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from protocol.names import NodeName, Verify, VmName

CHECK_INTERVAL_S = 2.0


class Regrouping(Component):
    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._check_at = 0.0
        self._arrivals: dict[VmName, tuple[NodeName, float]] = {}
        """Each running member's node, and when this leader first saw it there."""

        self._retry_at: dict[tuple[VmName, NodeName, float], float] = {}

    def tick(self) -> None:
        state = self._context.state
        cache, now = state.cache, state.now
        if now < self._check_at:
            return
        self._check_at = now + CHECK_INTERVAL_S
        self._retry_at = {key: at for key, at in self._retry_at.items() if now < at}
        before, self._arrivals = self._arrivals, {}
        for _, rule in sorted(cache.rules.affinity.items()):
            names = cache.members(rule.key) if rule.enabled and rule.type.keeps_together else []
            vms = [cache.vms[name] for name in sorted(names) if not cache.vms[name].is_off]
            for vm in vms:
                node, since = before.get(vm.name, (None, now))
                self._arrivals[vm.name] = vm.owner, since if node == vm.owner else now
            if not any(vm.attempt or cache.group(vm.name).move_to for vm in vms):
                self._follow(state, rule, [vm for vm in vms if vm.phase is VmPhase.ASSIGNED])

    def _follow(self, state: CoreState, rule: AffinityRule, vms: list[VmRow]) -> None:
        if not vms:
            return
        latest = max(vms, key=lambda vm: (self._arrivals[vm.name][1], vm.started_at or 0.0))
        wanted = set(affinity.domain(state.cache, rule, latest.owner))
        for vm in vms:
            tried = vm.name, *self._arrivals[latest.name]
            if vm.owner in wanted or tried in self._retry_at or not may_start(state, vm.spec):
                continue
            node = Candidates(state, vm, Arrival.LIVE, soon=True).best_node(wanted.__contains__)
            if node and not isinstance(admission.migration_target(state, vm.name, node), Declined):
                self._retry_at[tried] = state.now + RETRY_DELAY_S
                because = f"the affinity rule {rule.name} keeps it with {latest.name}"
                request = MigrateVm(vm.name, node, state.config.policy, Verify.OFF)
                self._context.writer.put(MigrateVmPlan(None, request, because=because))
                return
