"""Checkpoint jobs, which the node commits by writing the VM's tree of checkpoints."""

from dataclasses import dataclass, replace

from coordinator.connectivity.agents import Agent
from coordinator.jobs.job import FileJob, JobSummary
from coordinator.requests import Declined
from coordinator.storage.vm import expectations
from coordinator.store.rows import VmRow
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan, WriteSet
from coordinator.vms.checkpoints import workers
from coordinator.vms.checkpoints.endings import AbandonJob
from protocol.checkpoints.jobs import Job
from protocol.messages import (
    ToAgent,
)
from protocol.messages.checkpoints import RunCheckpointJob


@dataclass(frozen=True)
class CheckpointJob(FileJob):
    vm: VmRow
    job: Job

    @property
    def id(self) -> str:
        return f"checkpoint-{self.job.number}-{self.vm.name}"

    def summary(self, state: CoreState) -> JobSummary:
        worker = self.vm.checkpoints.worker
        subject = f"{self.vm.name} is busy with its checkpoints ({self.job.kind.value})"
        node = None if worker is None else worker.node
        return JobSummary(self.id, "checkpoint", subject, self.vm.name, node)

    def next_plan(self, state: CoreState) -> Plan | None:
        worker = self.vm.checkpoints.worker
        if workers.abandon_reason(state, self.vm):
            return AbandonJob(self.vm.name)
        if worker is None or workers.is_lost(state, self.vm, worker):
            return workers.AssignJob(self.vm.name)
        return None

    def worker(self, state: CoreState) -> Agent | None:
        worker = self.vm.checkpoints.worker
        return (
            None if worker is None else state.agents.by_incarnation(worker.node, worker.incarnation)
        )

    def orders(self, context: CoreContext, agent: Agent) -> tuple[ToAgent, ...]:
        vm, worker = self.vm, self.vm.checkpoints.worker
        assert worker is not None, vm.name
        order = RunCheckpointJob(
            *context.header(agent),
            vm=vm.name,
            epoch=worker.epoch,
            spec=expectations.for_vm(context.state, vm.spec),
            job=self.job,
            attempt=worker.attempt,
            is_live=worker.is_live,
            merges=workers.may_merge(context.state, vm),
            tree=None if vm.spec.home else vm.checkpoints.tree,
            is_cancelled=vm.checkpoints.is_cancelled,
        )
        return (order,)

    def cancel(self, state: CoreState) -> WriteSet | Declined:
        """Only the node knows whether the job has committed, in which case it finishes."""
        cancelled = replace(self.vm.checkpoints, is_cancelled=True)
        return workers.write(state, replace(self.vm, checkpoints=cancelled))
