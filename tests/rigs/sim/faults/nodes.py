"""Node faults: a killed or frozen agent, a crashed worker, a wiped state folder."""

from dataclasses import dataclass

from agent.actions import NodeRecord
from coordinator.vms.lifecycle import StartVm, StopVm
from lab.verify.simulation.cluster import SimCluster
from protocol.names import NodeName, VmName

KILL_DELAY_MAX_S = 8.0
"""Longest time that a process stays frozen before it is killed."""

ORPHAN_FREEZE_MAX_S = 1.5
"""Longest time that workers stay frozen after their agent was killed and restarted."""


@dataclass(slots=True)
class KillAgent:
    """SIGKILL the agent. Healing restarts it with its state intact."""

    cluster: SimCluster
    node: NodeName
    killed: bool = False

    def inject(self) -> bool:
        agent = self.cluster.machines[self.node].agent
        if agent is None or agent.frozen:
            return False
        self.killed = True
        self.cluster.machines[self.node].kill()
        return True

    def heal(self) -> None:
        self.cluster.machines[self.node].start()

    def took_effect(self) -> bool:
        return self.killed


@dataclass(slots=True)
class Freeze:
    """SIGSTOP the agent, and with `with_workers` its workers too."""

    cluster: SimCluster
    node: NodeName
    with_workers: bool
    before: int = 0

    def inject(self) -> bool:
        machine = self.cluster.machines[self.node]
        if machine.agent is None or machine.agent.frozen:
            return False
        self.before = self.cluster.delayed[self.node]
        machine.freeze(self.with_workers)
        return True

    def heal(self) -> None:
        self.cluster.machines[self.node].thaw()

    def took_effect(self) -> bool:
        return self.cluster.delayed[self.node] > self.before


@dataclass(slots=True)
class StorageFails:
    """Fail the next storage handover (S10) to this node."""

    cluster: SimCluster
    node: NodeName
    before: int = 0

    def inject(self) -> bool:
        machine = self.cluster.machines[self.node]
        self.before = machine.storage_failure_count
        machine.storage_failures_left = 1
        return True

    def heal(self) -> None:
        self.cluster.machines[self.node].storage_failures_left = 0

    def took_effect(self) -> bool:
        return self.cluster.machines[self.node].storage_failure_count > self.before


@dataclass(slots=True)
class KillFrozen:
    """Freeze the agent, then SIGKILL it.

    With `with_workers`, its workers stay frozen until after the next incarnation has started.
    """

    cluster: SimCluster
    node: NodeName
    with_workers: bool
    killed: bool = False
    is_over: bool = False

    def inject(self) -> bool:
        machine = self.cluster.machines[self.node]
        if machine.agent is None or machine.agent.frozen:
            return False
        machine.freeze(self.with_workers)
        after_s = machine.random.choice([0.0, machine.random.uniform(0.0, KILL_DELAY_MAX_S)])
        self.cluster.world.after(after_s, self._kill, machine.agent.incarnation)
        return True

    def _kill(self, incarnation: str) -> None:
        machine = self.cluster.machines[self.node]
        agent = machine.agent
        if (
            not self.is_over
            and agent is not None
            and agent.incarnation == incarnation
            and agent.frozen
        ):
            self.killed = True
            machine.kill()

    def heal(self) -> None:
        self.is_over = True
        machine = self.cluster.machines[self.node]
        if not self.killed:
            machine.thaw()
        machine.start()
        if machine.workers_frozen:
            after_s = machine.random.uniform(0.0, ORPHAN_FREEZE_MAX_S)
            self.cluster.world.after(after_s, machine.thaw)

    def took_effect(self) -> bool:
        return self.killed


@dataclass(slots=True)
class WipeState:
    """Kill the agent and wipe its state folder.

    It rejoins from scratch if the coordinator admits it.
    """

    cluster: SimCluster
    node: NodeName
    lost: NodeRecord | None = None

    def inject(self) -> bool:
        machine = self.cluster.machines[self.node]
        if machine.agent is None or machine.agent.frozen or machine.disk.cluster is None:
            return False
        machine.kill()
        self.lost, machine.disk = machine.disk, NodeRecord()
        return True

    def heal(self) -> None:
        self.cluster.machines[self.node].start()

    def took_effect(self) -> bool:
        return self.lost is not None


@dataclass(slots=True)
class CrashWorker:
    """Crash a worker. With probability 0.5 an operator then stops and starts the VM at once."""

    cluster: SimCluster
    node: NodeName
    vm: VmName | None = None

    def inject(self) -> bool:
        machine = self.cluster.machines[self.node]
        if machine.agent is None or not machine.workers:
            return False
        self.vm = machine.random.choice(machine.workers).vm
        # Defer it, so that it does not fall between two actions of the agent, which learns of a
        # crash through an event.
        self.cluster.world.after(0.0, self._crash, machine.agent.incarnation)
        return True

    def _crash(self, incarnation: str) -> None:
        machine, vm = self.cluster.machines[self.node], self.vm
        agent = machine.agent
        if (
            agent is None
            or vm is None
            or agent.incarnation != incarnation
            or not agent.vms.crash_worker(vm)
        ):
            self.vm = None
        elif machine.random.random() < 0.5:
            self.cluster.submit(StopVm(vm))
            after_s = machine.random.uniform(0.0, 0.1)
            self.cluster.world.after(after_s, self.cluster.submit, StartVm(vm))

    def heal(self) -> None:
        """Do nothing: the coordinator restarts the VM."""

    def took_effect(self) -> bool:
        return self.vm is not None
