"""Run one cell: start a migration in a healthy cluster, inject the fault at its moment, heal it,
and check the run record.
"""

import enum
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace

from agent.migration.source_states import AwaitingRoundAck, Copying
from coordinator.migration.migrate_request import MigrateVm
from coordinator.vms.create_request import CreateVm
from lab.verify.checker import finding
from lab.verify.checker.invariants import check_record
from lab.verify.checker.record import Line, Record
from lab.verify.recording.simulated import SimRecorder
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.guest import wave_vm
from lab.verify.simulation.migration import SourceStreams
from lab.verify.simulation.storage.volume_operators import (
    make_volumes,
    repair_cluster,
    volume_problems,
)
from protocol.names import AttemptId, NodeName, QuorumMode, Step, Timing, VmName
from tests.rigs.sim.faults.catalog import Fault
from tests.rigs.sim.faults.unhealed import unhealed_faults
from tests.rigs.sim.matrix.cells import Cell
from tests.rigs.sim.matrix.rows import ROWS, FaultRow, Migration, Requirement
from tests.rigs.sim.seeds.storage_seeds import ledger_vm

SEED = 3
TIMING = Timing(1.0, 3, grace_s=6.0)
VM = VmName("vm1")
SOURCE, TARGET = NodeName("node1"), NodeName("node2")
STEPS_PER_S = 30
"""The guest's write rate. It is close to the link's, so that dirty pages remain at switchover."""

MIGRATION_S = 12.0
RECOVERY_TIMEOUT_S = 45.0
"""Time within which the cluster must recover after the last fault has healed."""

REPAIR_INTERVAL_S = 5.0
QUIET_PERIOD_S = 35.0
"""How long recording continues after recovery, so that the checker can see leftovers."""


class Verdict(enum.Enum):
    HOLDS = "holds"
    VIOLATED = "violated"
    INCONCLUSIVE = "inconclusive"


@dataclass(frozen=True, slots=True)
class CellResult:
    """The result of a cell: the attempt's decision, the VM's owner and the recovery time.

    `reason` explains a failed or inconclusive verdict.
    """

    cell: Cell
    verdict: Verdict
    decision: str
    owner: str
    recovery_s: float
    reason: str = ""


def run_cell(
    cell: Cell, seed: int = SEED, *, is_recorded: bool = True, policy: str = ""
) -> CellResult:
    """Run one cell, with `policy` instead of that of its moment.

    Without `is_recorded`, only the simulation's checks apply and not the record checker.
    """
    return _CellRun(cell, seed, is_recorded, policy).run()


def config_for(needs: Collection[Requirement]) -> SimConfig:
    return SimConfig(
        timing=TIMING,
        mode=QuorumMode.NODE_AND_DISK if Requirement.WITNESS in needs else QuorumMode.NODE_MAJORITY,
        spares=("node4",) if Requirement.SPARE in needs else (),
        networks=("lan", "migration") if Requirement.NETWORKS in needs else ("lan",),
        luns=int(Requirement.SAN in needs),
    )


class _CellRun:
    def __init__(self, cell: Cell, seed: int, is_recorded: bool, policy: str) -> None:
        self.cell, self.row = cell, ROWS[cell.row]
        self.setup = replace(cell.moment.setup, policy=policy or cell.moment.setup.policy)
        self.setup_row = ROWS[self.setup.first_fault] if self.setup.first_fault else None
        needs = {self.row.requirement} | ({self.setup_row.requirement} if self.setup_row else set())
        self.has_disk = Requirement.SAN in needs
        self.cluster = SimCluster(seed, config_for(needs))
        self.lines: list[Line] = []
        self.recorder = SimRecorder(self.cluster, self.lines.append) if is_recorded else None
        self.faults: dict[FaultRow, Fault] = {}
        self.next_hook: Callable[..., object] = self.cluster.world.after_event
        self.injection_error = ""
        self.active_faults = 0
        """The number of faults that have not healed yet."""

        self.ended_at = 0.0

    def run(self) -> CellResult:
        recovery_s, failure = 0.0, ""
        try:
            self._start_cluster()
            self._migrate()
            recovery_s, failure = self._wait_for_recovery()
            if self.recorder is not None:
                self.recorder.end(QUIET_PERIOD_S)
        except Exception as error:
            failure = f"{type(error).__name__}: {error}"
        attempts, row = self.cluster.checker.attempts, self.cluster.checker.vms.get(VM)
        decision = attempts[1]["decision"] if attempts else "never opened"
        owner = "" if row is None else row["owner"]
        verdict = Verdict.HOLDS
        if failure := failure or self._check_owner(decision, owner) or self._check_record():
            verdict = Verdict.VIOLATED
        elif failure := self._inconclusive_reason():
            verdict = Verdict.INCONCLUSIVE
        return CellResult(self.cell, verdict, decision, owner, recovery_s, failure)

    # ---- phases

    def _start_cluster(self) -> None:
        cluster = self.cluster
        cluster.start()
        spec = ledger_vm(VM, make_volumes(cluster)[0], 1) if self.has_disk else wave_vm(STEPS_PER_S)
        cluster.submit(CreateVm(VM, spec, SOURCE, start=True))
        cluster.run(4.0)
        cluster.on_step.append(self._on_step)
        if self.cell.moment.end:
            self.next_hook = cluster.world.after_event
            cluster.world.after_event = self._after_event

    def _migrate(self) -> None:
        cluster, setup = self.cluster, self.setup
        cluster.submit(MigrateVm(VM, TARGET, setup.policy, setup.verify))
        if self.cell.moment.name == Step.REQUEST.value:
            self._inject(self.row, AttemptId(0))
        cluster.run(MIGRATION_S)

    def _wait_for_recovery(self) -> tuple[float, str]:
        """Wait for healing and recovery. Return the recovery time and the remaining problems."""
        cluster = self.cluster
        duration_s = max((fault_row.duration_s for fault_row in self.faults), default=0.0)
        cluster.world.run_while(lambda: self.active_faults > 0, cluster.world.now + duration_s)
        until_s = cluster.world.now + RECOVERY_TIMEOUT_S
        if self.has_disk:
            self._keep_repairing()
        cluster.world.run_while(lambda: bool(self._problems()), until_s)
        return cluster.world.now - self.ended_at, "; ".join(self._problems())

    def _keep_repairing(self) -> None:
        if self._problems():
            repair_cluster(self.cluster)
            self.cluster.world.after(REPAIR_INTERVAL_S, self._keep_repairing)

    def _problems(self) -> list[str]:
        volume_messages = volume_problems(self.cluster) if self.has_disk else []
        return [*unhealed_faults(self.cluster), *self.cluster.checker.problems(), *volume_messages]

    # ---- injection

    def _on_step(self, step: Step, attempt: AttemptId) -> None:
        if step is self.setup.first_fault_step and self.setup_row is not None:
            self.cluster.world.after(0.0, self._inject, self.setup_row, attempt)
        if step.value == self.cell.moment.name:
            if self.row.fault.startswith("kill"):
                self._inject(self.row, attempt)  # between two actions of the process at this step
            else:
                self.cluster.world.after(0.0, self._inject, self.row, attempt)

    def _after_event(self) -> None:
        """Run the previous after-event hook, then inject the fault if the awaited state is
        reached.
        """
        self.next_hook()
        moment = self.cell.moment
        agent = self.cluster.machines[SOURCE if moment.end == "source" else TARGET].agent
        if agent is not None and self.row not in self.faults:
            for attempt, side in agent.core.attempts.sides.items():
                state_type: type = type(side.state)
                streams = agent.streams.get(attempt)
                is_waiting = isinstance(streams, SourceStreams) and streams.awaits_acknowledgement
                if is_waiting and state_type is Copying:
                    state_type = AwaitingRoundAck  # the driver does this waiting for the core
                if state_type is moment.state_type:
                    self._inject(self.row, attempt)

    def _inject(self, fault_row: FaultRow, attempt: AttemptId) -> None:
        if fault_row in self.faults:
            return
        migration = Migration(self.cluster, VM, SOURCE, TARGET, attempt)
        self.faults[fault_row] = fault = fault_row.make(migration)
        if fault_row.fault == "evict":
            self.cluster.checker.expected_members.discard(migration.node(fault_row.actor))
        if fault.inject():
            self.active_faults += 1
            self.cluster.world.after(fault_row.duration_s, self._heal_fault, fault)
        else:
            self.injection_error = f"{fault_row.name} could not be injected at that moment"

    def _heal_fault(self, fault: Fault) -> None:
        fault.heal()
        self.active_faults -= 1
        self.ended_at = self.cluster.world.now

    # ---- verdict

    def _check_owner(self, decision: str, owner: str) -> str:
        """Return a message if the VM is not where the decision put it and the fault cannot explain
        that.
        """
        if self.cell.moment.name == Step.PULL.value and self.row.may_lose_vm:
            return ""  # the target may have lost the VM along with the missing pages
        expected_owner, actor = (
            (TARGET, "target") if decision == "committed" else (SOURCE, "source")
        )
        if actor not in self.row.may_lose_vm and owner != expected_owner:
            return (
                f"{decision}: the VM is on {owner} instead of {expected_owner}, which had no fault"
            )
        return ""

    def _check_record(self) -> str:
        if self.recorder is None:
            return ""
        numbered = (replace(line, number=at) for at, line in enumerate(self.lines, start=1))
        findings = check_record(Record(numbered)).findings
        error = [checked for checked in findings if checked.verdict is finding.Verdict.VIOLATED]
        return "; ".join(
            f"{checked.invariant.id}: {checked.counterexamples[0].text}" for checked in error
        )

    def _inconclusive_reason(self) -> str:
        if self.row not in self.faults:
            return "the migration never reached this moment"
        if self.injection_error:
            return self.injection_error
        return "" if self.faults[self.row].took_effect() else "the fault had no effect"
