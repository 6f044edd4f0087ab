"""The validation precondition for forming a cluster or adding a node.

As in Windows, nodes that were never validated are accepted. Nodes whose last validation failed are
accepted only with `force`. The result is recorded in either case.
"""

from collections.abc import Collection

from coordinator.requests import Declined
from coordinator.store.validation_row import Approval, ValidationSummary
from coordinator.txn.state import CoreState
from protocol.error_codes import ErrorCode
from protocol.names import NodeName


def latest_validation(state: CoreState, nodes: Collection[NodeName]) -> ValidationSummary | None:
    """Return the latest completed validation that covered all of `nodes` together."""
    known = [row.summary for row in state.cache.validations.values()]
    matching = [
        summary
        for summary in (*known, *state.neighbours.validations)
        if summary is not None and summary.nodes.issuperset(nodes)
    ]
    return max(matching, key=lambda summary: summary.at, default=None)


def check_passed(validation: ValidationSummary | None, force: bool) -> Declined | None:
    """Decline if the last validation failed, unless `force` is set."""
    if validation is None or validation.result != Approval.NOT_APPROVED.value or force:
        return None
    message = (
        f"The last validation of these nodes failed ({validation.report}): fix the problems in its "
        "report and validate again, or use force to proceed anyway."
    )
    return Declined(ErrorCode.VALIDATION_FAILED, message)


def report_and_result(validation: ValidationSummary | None) -> tuple[str, str]:
    """Return the report name and result to store in a node's row."""
    return ("", "") if validation is None else (validation.report, validation.result)


def describe(validation: ValidationSummary | None) -> str:
    """Describe the validation in one sentence for the event log."""
    if validation is None:
        return "No validation covered all members together."
    return f"The last validation ended with {validation.result}: {validation.report}."
