"""The requests that wait for the end of a disk job, or for a node to read a virtual disk."""

import math
from dataclasses import dataclass
from typing import Any

from coordinator.connectivity.agents import Agent
from coordinator.requests import Accepted, Declined, Response, Unknown
from coordinator.storage.vm import jobs
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.pending import Cause, Responses, Waiter
from coordinator.txn.writer import Plan, WriteSet
from coordinator.vms.lifecycle import CreateVmPlan
from protocol.error_codes import ErrorCode
from protocol.messages import (
    DiskJobEnded,
    RunDiskJob,
)
from protocol.messages.disk_jobs import Effect

QUERY_TIMEOUT_S = 25.0


LEADERSHIP_LOST = Unknown("The coordinator lost leadership, but the request may still take effect.")


@dataclass(frozen=True)
class _Query(Waiter):
    plan: jobs.QueryPlan[Any]

    def give_up(self, cause: Cause) -> Responses:
        message = "The node that was to read the virtual disk did not respond: try again."
        silent = Declined(ErrorCode.NO_ANSWER, message)
        return [(self.plan.request, silent if cause is Cause.NO_REPLY else LEADERSHIP_LOST)]


@dataclass(frozen=True)
class _JobEnd(Waiter):
    """Waits for a job to end, without a timeout.

    After a loss of leadership, the next leader ends the job.
    """

    plan: jobs.JobPlan[Any] | CreateVmPlan
    job: int

    def give_up(self, cause: Cause) -> Responses:
        return [(self.plan.request, LEADERSHIP_LOST)]


class DiskRequests(Component):
    def __init__(self, context: CoreContext) -> None:
        self._context = context

    def subscribe(self, to: Subscriptions) -> None:
        to.message(DiskJobEnded, self.on_ended)

    def on_commit(self, plan: Plan, write_set: WriteSet) -> None:
        state = self._context.state
        if isinstance(plan, jobs.QueryPlan):
            self._ask(plan)
        elif isinstance(plan, jobs.JobPlan | CreateVmPlan):
            keys = dict(write_set.puts)
            job = next((job for job in state.cache.disk_jobs.values() if job.key in keys), None)
            if job is not None:
                self._context.pending.add(_JobEnd(plan, job.number), timeout_s=math.inf)
            elif isinstance(plan, jobs.JobPlan):
                self._context.answer(plan.request, Accepted(plan.result(state)))
        elif isinstance(plan, jobs.EndJob):
            self._answer(plan, write_set)

    def _answer(self, ending: jobs.EndJob, write_set: WriteSet) -> None:
        for number, waiter in self._context.pending.of_kind(_JobEnd).items():
            if waiter.job != ending.number:
                continue
            if ending.reason:
                is_undone = isinstance(waiter.plan, CreateVmPlan)
                effect = Effect.NONE if is_undone else ending.effect
                response = _failure(effect, write_set.log_entries[0].text)
            else:
                response = Accepted(waiter.plan.result(self._context.state))
            self._context.pending.remove(number)
            self._context.answer(waiter.plan.request, response)

    def _ask(self, plan: jobs.QueryPlan[Any]) -> None:
        state = self._context.state
        step = plan.step(state)
        if isinstance(step, Declined):
            return self._context.answer(plan.request, step)
        agent = jobs.choose_agent(state, (step,))
        if isinstance(agent, Declined):
            return self._context.answer(plan.request, agent)
        number = self._query_base - self._context.pending.add(_Query(plan), QUERY_TIMEOUT_S, agent)
        order = RunDiskJob(*self._context.header(agent), job=number, steps=(step,))
        self._context.send(agent, order)

    def on_ended(self, agent: Agent, report: DiskJobEnded) -> None:
        if query := self._context.pending.take(_Query, self._query_base - report.job, agent):
            response = query.plan.result(self._context.state, report)
            self._context.answer(query.plan.request, response)
        elif job := self._context.state.cache.disk_jobs.get(report.job):
            is_in_doubt = job.is_repeated and report.reason and report.effect is Effect.NONE
            effect = Effect.UNKNOWN if is_in_doubt else report.effect
            ending = jobs.EndJob(report.job, agent.incarnation, report.reason, effect)
            self._context.writer.put(ending)

    @property
    def _query_base(self) -> int:
        """Queries count down from here, unlike any job and any query of an earlier leader."""
        return -(self._context.state.term << 32)


def _failure(effect: Effect, message: str) -> Response:
    if effect is Effect.UNKNOWN:
        return Unknown(message)
    return Declined(
        ErrorCode.PARTLY_DONE if effect is Effect.PARTIAL else ErrorCode.VHD_JOB_FAILED, message
    )
