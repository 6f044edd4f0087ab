"""A simulated machine: a clock, a disk, workers, and an agent that can be killed or frozen."""

from random import Random
from typing import TYPE_CHECKING

from agent import actions
from agent.actions import NodeRecord
from agent.config import AgentConfig, Limits
from lab.simulation.agent import SimAgent
from lab.simulation.guest import SimWorker
from lab.simulation.invariants.votes import Violation
from lab.simulation.world import Clock
from protocol.names import Endpoint, Hold, Incarnation, NodeName
from protocol.processors import Processor

if TYPE_CHECKING:
    from lab.simulation.cluster import SimCluster

HEARTBEAT_PORT, MIGRATION_PORT = 3343, 6600

BOUND_ROUNDS = 30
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
        self.lives = 0
        self.agent: SimAgent | None = None
        self.workers: list[SimWorker] = []
        """Every worker process on this machine, including orphans."""

        self.workers_frozen = False
        self.fails_storage = 0
        """How many of the next storage handovers (S10) to this machine fail."""

        self.storage_failed = 0
        self.config = AgentConfig(
            node=node,
            endpoint=Endpoint(
                tuple((network, cluster.address(node, network)) for network in cluster.networks),
                HEARTBEAT_PORT,
                MIGRATION_PORT,
            ),
            memory_bytes=memory_bytes,
            tracker="simulated",
            limits=Limits(bound_rounds=BOUND_ROUNDS),
            processor=processor,
        )

    def start(self) -> None:
        """Start a new agent incarnation unless one is running."""
        if self.agent is None:
            self.lives += 1
            self.agent = SimAgent(self, Incarnation(f"{self.node}-{self.lives}"))
            self.cluster.tell(f"{self.node} starts as {self.agent.incarnation}")
            self.agent.begin()

    def kill(self) -> None:
        """SIGKILL the agent. Only its disk survives; its workers exit within milliseconds."""
        agent, self.agent = self.agent, None
        if agent is None:
            return
        self.cluster.tell(f"{agent.incarnation} is killed")
        agent.die()
        for worker in self.workers:
            self.orphan(worker)

    def orphan(self, worker: SimWorker) -> None:
        """Schedule the exit of a worker whose agent has died."""
        delay_s = self.random.uniform(0.0001, 0.005)
        self.cluster.world.after(delay_s, self._end_orphan, worker)

    def _end_orphan(self, worker: SimWorker) -> None:
        if worker.frozen:
            self.cluster.world.after(0.05, self._end_orphan, worker)
        else:
            self.end(worker)

    def end(self, worker: SimWorker) -> None:
        if worker.alive:
            worker.end()
            self.cluster.checker.guest_ended(worker)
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

    def _check_processor(self, given: Processor | None) -> None:
        """Raise Violation if this processor has another vendor than the guest's or lacks one of its
        features.
        """
        has = self.config.processor
        if given and (given.maker is not has.maker or {*given.features} - {*has.features}):
            raise Violation(
                "I30",
                f"a guest with processor {given.name} was placed on {self.node}, which has "
                f"{has.name}",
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
        worker.begins = self.cluster.checker.guest_begins
        worker.stops = self.cluster.checker.steppers.turned
        self.workers.append(worker)
        self.cluster.checker.guest_made(worker)
        return worker
