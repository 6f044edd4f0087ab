"""A simulated machine: a clock, a disk, workers, and an agent that can be killed or frozen."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from random import Random
from typing import TYPE_CHECKING

from agent import actions
from agent.actions import NodeRecord
from agent.config import AgentConfig, Limits
from lab.verify.simulation.agent import SimAgent
from lab.verify.simulation.guest import SimWorker
from lab.verify.simulation.violation import Violation
from lab.verify.simulation.vms import SimVm
from lab.verify.simulation.world import Clock
from protocol.names import Endpoint, Hold, Incarnation, NodeName
from protocol.processors import Processor

if TYPE_CHECKING:
    from lab.verify.simulation.cluster import SimCluster

HEARTBEAT_PORT, MIGRATION_PORT = 3343, 6600

MAX_ROUNDS = 30
"""Round limit.

Simulated links are slow, so a policy that does not converge must end within a run.
"""


class SimMachine:
    """What outlives an agent: the node's name, clock and disk."""

    def __init__(
        self,
        cluster: "SimCluster",
        node: NodeName,
        clock: Clock,
        memory_bytes: int,
        processor: Processor,
    ) -> None:
        self.cluster = cluster
        self.node = node
        self.clock = clock
        self.random: Random = cluster.world.stream(f"machine {node}")
        self.disk = NodeRecord()
        self.start_count = 0
        self.agent: SimAgent | None = None
        self.workers: list[SimWorker] = []
        """Every worker process on this machine, including orphans."""

        self._boot = 0
        self.workers_frozen = False
        self.storage_failures_left = 0
        """How many of the next storage handovers (S10) to this machine fail."""

        self.storage_failure_count = 0
        networks = cluster.networks_of(node)
        default = AgentConfig(
            node=node,
            endpoint=Endpoint(
                tuple((network, cluster.address(node, network)) for network in networks),
                HEARTBEAT_PORT,
                MIGRATION_PORT,
            ),
            memory_bytes=memory_bytes,
            tracker="simulated",
            limits=Limits(bound_rounds=MAX_ROUNDS),
            processor=processor,
        )
        self.config = cluster.configure_agent(default)

    def start(
        self,
        ended: actions.Rejoin | None = None,
        kept: Sequence[SimVm] = (),
        *,
        rejoins: bool = False,
    ) -> None:
        """Start a new agent incarnation unless one is running. It inherits the VMs in `kept`."""
        if self.agent is None:
            self.start_count += 1
            if not rejoins:
                self._boot = self.start_count
            suffix = f".{self.start_count}" if rejoins else ""
            self.agent = SimAgent(self, Incarnation(f"{self.node}-{self._boot}{suffix}"))
            self.cluster.log(f"{self.node} starts as {self.agent.incarnation}")
            if ended is not None:
                alive = {vm.order.vm for vm in kept}
                guests = tuple(guest for guest in ended.kept if guest.vm in alive)
                self.agent.core.inherit(replace(ended, kept=guests))
                self.agent.vms.inherit(kept)
            self.agent.start()

    def kill(self, spared: Collection[SimWorker | None] = ()) -> None:
        """SIGKILL the agent. Only its disk survives; its workers exit within milliseconds."""
        agent, self.agent = self.agent, None
        if agent is None:
            return
        self.cluster.log(f"{agent.incarnation} is killed")
        agent.terminate()
        for worker in self.workers:
            if worker not in spared:
                self.orphan(worker)

    def orphan(self, worker: SimWorker) -> None:
        """Schedule the exit of a worker whose agent has died."""
        delay_s = self.random.uniform(0.0001, 0.005)
        self.cluster.world.after(delay_s, self._end_orphan, worker)

    def _end_orphan(self, worker: SimWorker) -> None:
        if worker.frozen:
            self.cluster.world.after(0.05, self._end_orphan, worker)
        else:
            self.end_worker(worker)

    def end_worker(self, worker: SimWorker) -> None:
        if worker.alive:
            worker.end()
            self.cluster.checker.on_guest_ended(worker)
            self.workers.remove(worker)

    def freeze(self, with_workers: bool) -> None:
        if self.agent is not None:
            self.agent.frozen = True
        if with_workers:
            self.workers_frozen = True
            for worker in self.workers:
                worker.freeze()

    def thaw(self) -> None:
        """Resume the machine.

        Workers go first, so they check the lease before the agent can renew it.
        """
        if self.workers_frozen:
            self.workers_frozen = False
            for worker in list(self.workers):
                worker.thaw()
        if self.agent is not None and self.agent.frozen:
            self.agent.thaw()

    def _check_processor(self, guest_processor: Processor | None) -> None:
        """Raise Violation if this processor has another vendor than the guest's or lacks one of its
        features.
        """
        host_processor = self.config.processor
        if guest_processor and (
            guest_processor.maker is not host_processor.maker
            or {*guest_processor.features} - {*host_processor.features}
        ):
            raise Violation(
                "I30",
                f"a guest with processor {guest_processor.name} was placed on {self.node}, which "
                f"has {host_processor.name}",
            )

    def new_worker(self, agent: "SimAgent", order: actions.CreateVm | actions.Reserve) -> SimWorker:
        self._check_processor(order.spec.processor)
        holds = order.holds if isinstance(order, actions.CreateVm) else Hold.ATTEMPT
        worker = SimWorker(
            self.cluster.world,
            self.clock,
            agent.lease,
            agent.incarnation,
            order.vm,
            order.epoch,
            order.spec,
            holds,
        )
        worker.on_start = self.cluster.checker.on_guest_start
        worker.on_stop = self.cluster.checker.running_guests.invalidate
        self.workers.append(worker)
        self.cluster.checker.on_guest_created(worker)
        return worker
