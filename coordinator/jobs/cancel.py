"""The request to cancel a job of any kind."""

from dataclasses import dataclass
from typing import Any

from coordinator.jobs.listing import open_jobs
from coordinator.requests import Declined, Request
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.error_codes import ErrorCode


@dataclass(frozen=True, slots=True)
class CancelJob(Request):
    job: str


class CancelJobPlan(Operation[CancelJob]):
    """Record the cancel.

    A job that its node commits may still complete before the node hears of the cancel.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        job = next((job for job in open_jobs(core_state) if job.id == self.body.job), None)
        if job is None:
            message = (
                f"There is no open job {self.body.job!r}: it may have ended. See `hvlab job list`."
            )
            return Declined(ErrorCode.UNKNOWN_JOB, message)
        message = f"Job {job.id} has committed and cannot be cancelled: wait for it to finish."
        return job.cancel(core_state) or Declined(ErrorCode.JOB_COMMITTED, message)

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"id": self.body.job}
