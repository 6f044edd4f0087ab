"""Run one cell: start a migration in a healthy cluster, inject the fault at its moment, heal it,
and check the run record.
"""

import enum
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace

from coordinator.requests import CreateVm, MigrateVm
from lab.checker import finding
from lab.checker.judge import judged
from lab.checker.record import Line, Record
from lab.matrix.cells import Cell
from lab.matrix.rows import HURTS, Aim, Hurt, Needs
from lab.recording.simulated import SimRecorder
from lab.simulation.cluster import Setting, SimCluster
from lab.simulation.faults.catalog import Fault
from lab.simulation.faults.unhealed import wounds
from lab.simulation.operators import wave_vm
from lab.simulation.runners.storage_seeds import ledger_vm
from lab.simulation.storage.volume_operators import make_volumes, put_right, volume_complaints
from protocol.names import AttemptId, NodeName, QuorumMode, Step, Timing, VmName

SEED = 3
TIMING = Timing(1.0, 3, grace_s=6.0)
VM = VmName("vm1")
SOURCE, TARGET = NodeName("node1"), NodeName("node2")
STEPS_PER_S = 30
"""The guest's write rate. It is close to the link's, so that dirty pages remain at switchover."""

PLAYED_S = 12.0
WELL_MAX_S = 45.0
"""Time within which the cluster must recover after the last fault has healed."""

PUT_RIGHT_EVERY_S = 5.0
PEACE_S = 35.0
"""How long recording continues after recovery, so that the checker can see leftovers."""


class Verdict(enum.Enum):
    KEPT = "kept"
    BROKEN = "broken"
    INCONCLUSIVE = "inconclusive"


@dataclass(frozen=True, slots=True)
class Played:
    """The result of a cell: the attempt's decision, the VM's owner and the recovery time.

    `reason` explains a failed or inconclusive verdict.
    """

    cell: Cell
    verdict: Verdict
    decision: str
    owner: str
    well_s: float
    why: str = ""


def play(cell: Cell, seed: int = SEED, *, is_recorded: bool = True) -> Played:
    """Run one cell.

    Without `is_recorded`, only the simulation's checks apply and not the record checker.
    """
    return _Play(cell, seed, is_recorded).play()


def setting_of(needs: Collection[Needs]) -> Setting:
    return Setting(
        timing=TIMING,
        mode=QuorumMode.NODE_AND_DISK if Needs.WITNESS in needs else QuorumMode.NODE_MAJORITY,
        spares=("node4",) if Needs.SPARE in needs else (),
        networks=("lan", "migration") if Needs.NETWORKS in needs else ("lan",),
        luns=int(Needs.SAN in needs),
    )


class _Play:
    def __init__(self, cell: Cell, seed: int, is_recorded: bool) -> None:
        self.cell, self.hurt, self.road = cell, HURTS[cell.hurt], cell.moment.road
        self.first = HURTS[self.road.first] if self.road.first else None
        needs = {self.hurt.needs} | ({self.first.needs} if self.first else set())
        self.has_disk = Needs.SAN in needs
        self.cluster = SimCluster(seed, setting_of(needs))
        self.lines: list[Line] = []
        self.recorder = SimRecorder(self.cluster, self.lines.append) if is_recorded else None
        self.faults: dict[Hurt, Fault] = {}
        self.looks: Callable[..., object] = self.cluster.world.after_event
        self.refused = ""
        self.hurting = 0
        """The number of faults that have not healed yet."""

        self.ended_at = 0.0

    def play(self) -> Played:
        well_s, trouble = 0.0, ""
        try:
            self._make()
            self._migrate()
            well_s, trouble = self._heal()
            if self.recorder is not None:
                self.recorder.end(PEACE_S)
        except Exception as broken:
            trouble = f"{type(broken).__name__}: {broken}"
        attempts, row = self.cluster.checker.attempts, self.cluster.checker.vms.get(VM)
        decision = attempts[1]["decision"] if attempts else "never opened"
        owner = "" if row is None else row["owner"]
        verdict = Verdict.KEPT
        if trouble := trouble or self._wrong_end(decision, owner) or self._broken_promises():
            verdict = Verdict.BROKEN
        elif trouble := self._doubt():
            verdict = Verdict.INCONCLUSIVE
        return Played(self.cell, verdict, decision, owner, well_s, trouble)

    # ---- phases

    def _make(self) -> None:
        cluster = self.cluster
        cluster.start()
        spec = ledger_vm(VM, make_volumes(cluster)[0], 1) if self.has_disk else wave_vm(STEPS_PER_S)
        cluster.ask(CreateVm(VM, spec, SOURCE, start=True))
        cluster.run(4.0)
        cluster.on_step.append(self._reached)
        if self.cell.moment.end:
            self.looks = cluster.world.after_event
            cluster.world.after_event = self._look

    def _migrate(self) -> None:
        cluster, road = self.cluster, self.road
        cluster.ask(MigrateVm(VM, TARGET, road.policy, road.verify))
        if self.cell.moment.name == Step.REQUEST.value:
            self._strike(self.hurt, AttemptId(0))
        cluster.run(PLAYED_S)

    def _heal(self) -> tuple[float, str]:
        """Wait for healing and recovery. Return the recovery time and the remaining problems."""
        cluster = self.cluster
        lasts_s = max((hurt.lasts_s for hurt in self.faults), default=0.0)
        cluster.world.run_while(lambda: self.hurting > 0, cluster.world.now + lasts_s)
        until_s = cluster.world.now + WELL_MAX_S
        if self.has_disk:
            self._put_right()
        cluster.world.run_while(lambda: bool(self._complaints()), until_s)
        return cluster.world.now - self.ended_at, "; ".join(self._complaints())

    def _put_right(self) -> None:
        if self._complaints():
            put_right(self.cluster)
            self.cluster.world.after(PUT_RIGHT_EVERY_S, self._put_right)

    def _complaints(self) -> list[str]:
        of_volumes = volume_complaints(self.cluster) if self.has_disk else []
        return [*wounds(self.cluster), *self.cluster.checker.complaints(), *of_volumes]

    # ---- injection

    def _reached(self, step: Step, attempt: AttemptId) -> None:
        if step is self.road.at and self.first is not None:
            self.cluster.world.after(0.0, self._strike, self.first, attempt)
        if step.value == self.cell.moment.name:
            if self.hurt.fault.startswith("kill"):
                self._strike(self.hurt, attempt)  # between two actions of the process at this step
            else:
                self.cluster.world.after(0.0, self._strike, self.hurt, attempt)

    def _look(self) -> None:
        """Run the previous after-event hook, then inject the fault if the awaited state is
        reached.
        """
        self.looks()
        moment = self.cell.moment
        agent = self.cluster.machines[SOURCE if moment.end == "source" else TARGET].agent
        if agent is not None and self.hurt not in self.faults:
            for attempt, side in agent.core.attempts.sides.items():
                if type(side.state) is moment.state_type:
                    self._strike(self.hurt, attempt)

    def _strike(self, hurt: Hurt, attempt: AttemptId) -> None:
        if hurt in self.faults:
            return
        aim = Aim(self.cluster, VM, SOURCE, TARGET, attempt)
        self.faults[hurt] = fault = hurt.make(aim)
        if hurt.fault == "evict":
            self.cluster.checker.expected.discard(aim.node(hurt.actor))
        if fault.begin():
            self.hurting += 1
            self.cluster.world.after(hurt.lasts_s, self._end, fault)
        else:
            self.refused = f"{hurt.name} could not be injected at that moment"

    def _end(self, fault: Fault) -> None:
        fault.end()
        self.hurting -= 1
        self.ended_at = self.cluster.world.now

    # ---- verdict

    def _wrong_end(self, decision: str, owner: str) -> str:
        """Return a message if the VM is not where the decision put it and the fault cannot explain
        that.
        """
        if self.cell.moment.name == Step.PULL.value and self.hurt.moves:
            return ""  # the target may have lost the VM along with the missing pages
        keeper, actor = (TARGET, "target") if decision == "committed" else (SOURCE, "source")
        if actor not in self.hurt.moves and owner != keeper:
            return f"{decision}: the VM is on {owner} instead of {keeper}, which had no fault"
        return ""

    def _broken_promises(self) -> str:
        if self.recorder is None:
            return ""
        numbered = (replace(line, number=at) for at, line in enumerate(self.lines, start=1))
        found = judged(Record(numbered)).findings
        broken = [one for one in found if one.verdict is finding.Verdict.BROKEN]
        return "; ".join(f"{one.invariant.id}: {one.contradictions[0].text}" for one in broken)

    def _doubt(self) -> str:
        if self.hurt not in self.faults:
            return "the migration never reached this moment"
        if self.refused:
            return self.refused
        return "" if self.faults[self.hurt].took_effect() else "the fault had no effect"
