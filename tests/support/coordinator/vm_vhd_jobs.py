"""Shared set-up for tests of `coordinator/storage/vm/vhd_jobs.py`."""

from coordinator.requests import Accepted
from coordinator.status.storage import vhds_of
from coordinator.vms.lifecycle import StopVm
from protocol.messages import DiskJobEnded, RemoveFiles, RunDiskJob
from tests.coordinator.storage.clusters import SQL
from tests.support.coordinator.vm_moves import with_two_volumes

MIB, GIB = 1 << 20, 1 << 30
BASE, CHILD, OWN = "Volume1/base.vhdx", "Volume2/child.vhdx", "Volume1/sql01/disk1.vhd"


class Lab:
    """Two volumes of 1 GiB, sql01 off on Volume1, and nodes whose jobs the test ends."""

    def __init__(self):
        self.world, self.san, _ = with_two_volumes()
        for agent in self.world.agents.values():
            agent.creates_disks = False
        self.world.ask(StopVm(SQL))
        self.world.after(2)

    @property
    def order(self):
        return self.world.sent(RunDiskJob)[-1].message

    @property
    def worker(self):
        agents = self.world.agents.values()
        return next(agent for agent in agents if agent.incarnation == self.order.incarnation)

    def end(self, *result):
        order = self.order
        self.worker.send(
            DiskJobEnded(order.cluster, order.term, order.incarnation, order.job, *result)
        )
        self.world.drain()

    def run(self, request, *result):
        """Return the answer to a request, after its job has ended with `result`."""
        answer, number = self.world.ask(request), self.world._requests
        if answer is None:
            self.end(*result)
        return self.world.answers[number]

    def do(self, *requests):
        for request in requests:
            answer = self.run(request)
            assert isinstance(answer, Accepted), answer
        return answer.body

    def disks(self):
        state = self.world.core.snapshot().state
        rows = [row for _, row in vhds_of(state, list(state.cache.vms.values()), detached=True)]
        return {f"{row['volume']}/{row['path']}": row for row in rows}

    def removed(self):
        self.world.after(2)
        return {send.message.vm for send in self.world.sent(RemoveFiles)}


def steps(lab):
    return [(step.action.value, step.disk.path) for step in lab.order.steps]
