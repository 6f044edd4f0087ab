"""Reports a bug in a plan to the request, the event log and the coordinator's log."""

from coordinator.actions import LogPlanError
from coordinator.eventlog import entries
from coordinator.requests import Declined, Unknown
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.writer import Plan
from protocol.error_codes import ErrorCode

REPORT_INTERVAL_S = 60.0
"""How often one kind of internal plan is reported. Reconcilers queue it again on every tick."""


def partly_applied(reason: str) -> Unknown:
    """Return the response to a request that ended after some of its parts were committed."""
    return Unknown(f"The request was applied only in part: repeat it to finish. {reason}")


class PlanErrors:
    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._reported_at: dict[str, float] = {}

    def report(self, plan: Plan, error: Exception) -> Declined:
        """Log the error and return a refusal that describes it, or raise it if so configured."""
        context, name = self._context, type(plan).__name__
        if not context.state.config.survives_plan_errors:
            raise error
        summary = f"{type(error).__name__}: {str(error)[:200]!r}"
        last_at = self._reported_at.get(name, float("-inf"))
        if plan.request is not None or context.state.now - last_at >= REPORT_INTERVAL_S:
            self._reported_at[name] = context.state.now
            context.actions.append(LogPlanError(name, error))
            context.writer.put(LogEvents((entries.plan_failed(name, summary),)))
        message = (
            f"Internal error in the operation {name} ({summary}). This is a bug in hvlab: the "
            "coordinator's log has the details."
        )
        return Declined(ErrorCode.INTERNAL, message)
