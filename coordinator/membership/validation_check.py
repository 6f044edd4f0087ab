"""The validation precondition for forming a cluster or adding a node.

As in Windows, nodes that were never validated are accepted. Nodes whose last validation failed are
accepted only with `force`. The result is recorded in either case.
"""

from collections.abc import Collection

from coordinator.requests import Declined
from coordinator.store.validation_row import Approval, Judged
from coordinator.txn.state import CoreState
from protocol.names import NodeName


def last_of(state: CoreState, nodes: Collection[NodeName]) -> Judged | None:
    """Return the latest completed validation that covered all of `nodes` together."""
    known = [row.judged for row in state.cache.validations.values()]
    fitting = [
        one
        for one in (*known, *state.neighbours.judged)
        if one is not None and one.nodes.issuperset(nodes)
    ]
    return max(fitting, key=lambda one: one.at, default=None)


def check_decided(found: Judged | None, force: bool) -> Declined | None:
    """Decline if the last validation failed, unless `force` is set."""
    if found is None or found.result != Approval.NOT_APPROVED.value or force:
        return None
    message = (
        f"The last validation of these nodes failed ({found.report}): fix the problems in its "
        "report and validate again, or use force to proceed anyway."
    )
    return Declined(409, "validation-failed", message)


def kept(found: Judged | None) -> tuple[str, str]:
    """Return the report name and result to store in a node's row."""
    return ("", "") if found is None else (found.report, found.result)


def told(found: Judged | None) -> str:
    """Describe the validation in one sentence for the event log."""
    if found is None:
        return "No validation was run beforehand."
    return f"The last validation ended with {found.result}: {found.report}."
