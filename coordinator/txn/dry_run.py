"""Dry runs: whether a request would be accepted now, without carrying it out."""

from dataclasses import dataclass
from typing import Any

from coordinator.events import RequestId
from coordinator.requests import Declined, Request
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan, RequestPlan, WriteSet


@dataclass(frozen=True, slots=True)
class DryRun(Request):
    of: Request


@dataclass(frozen=True, slots=True)
class DryRunPlan(RequestPlan):
    """Prepare another plan, and keep only its refusal."""

    request: RequestId
    plan: Plan

    def prepare(self, core_state: CoreState) -> WriteSet | Declined | None:
        writes = self.plan.prepare(core_state)
        if isinstance(writes, WriteSet):
            return writes.answer or WriteSet()  # the empty transaction confirms leadership
        return writes or WriteSet()  # a plan that asks the nodes first has passed so far

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {}
