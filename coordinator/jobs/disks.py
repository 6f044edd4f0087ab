"""Jobs on virtual disks. The node commits them."""

from dataclasses import dataclass, replace

from coordinator.connectivity.agents import Agent
from coordinator.jobs.job import FileJob, JobSummary
from coordinator.requests import Declined
from coordinator.storage.disks import fencing, queries
from coordinator.storage.vm import expectations, jobs, requirements
from coordinator.store.vhd_rows import DiskJobRow
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan, WriteSet
from protocol.messages import (
    RunDiskJob,
    ToAgent,
)
from protocol.messages.disk_jobs import CANCELLED, Effect


@dataclass(frozen=True)
class DiskJob(FileJob):
    row: DiskJobRow

    @property
    def id(self) -> str:
        return f"disk-{self.row.number}"

    def summary(self, state: CoreState) -> JobSummary:
        subject = f"{jobs.subject_of(state, self.row)} is being {self.row.verb}"
        return JobSummary(self.id, "disk", subject, vm=None, node=self.row.node)

    def next_plan(self, state: CoreState) -> Plan | None:
        job = self.row
        if state.in_committed_view(job.node, job.incarnation):
            return None
        names = {disk.volume for step in job.steps for disk in step.files}
        volumes = [queries.volume_row(state, name) for name in names]
        if any(volume and fencing.pending_fences(state, volume) for volume in volumes):
            return None  # the lost node may still be writing
        if job.is_cancelled:
            reason = f"{CANCELLED} while node {job.node} was not responding"
        elif None in volumes:
            reason = f"node {job.node} was evicted"
        elif requirements.is_inherited(state, job.number):
            reason = "the cluster was restarted or restored meanwhile"
        else:
            return jobs.ReassignJob(job.number)
        return jobs.EndJob(job.number, job.incarnation, reason, Effect.UNKNOWN)

    def worker(self, state: CoreState) -> Agent | None:
        if not state.in_committed_view(self.row.node, self.row.incarnation):
            return None
        return state.agents.by_incarnation(self.row.node, self.row.incarnation)

    def orders(self, context: CoreContext, agent: Agent) -> tuple[ToAgent, ...]:
        order = RunDiskJob(
            *context.header(agent),
            job=self.row.number,
            steps=expectations.for_job(context.state, self.row.steps),
            is_inherited=requirements.is_inherited(context.state, self.row.number),
            is_cancelled=self.row.is_cancelled,
        )
        return (order,)

    def cancel(self, state: CoreState) -> WriteSet | Declined:
        return WriteSet(puts=((self.row.key, replace(self.row, is_cancelled=True).data()),))

    def may_leave_unknown_files(self, state: CoreState, ending: Plan) -> bool:
        return isinstance(ending, jobs.EndJob) and bool(ending.reason)
