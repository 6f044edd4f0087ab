"""What was known of nodes when they were made a cluster, and what needs somebody's decision.

Nodes that nobody has validated are taken, as in the field. Those whose last validation has failed
are taken only by who says so. Either way it is written down.
"""

from collections.abc import Collection

from coordinator.requests import Declined
from coordinator.store.validation_row import Approval, Judged
from coordinator.txn.state import CoreState
from protocol.names import NodeName


def last_of(state: CoreState, nodes: Collection[NodeName]) -> Judged | None:
    """The newest validation that has tested all of these nodes together and came to its end."""
    known = [row.judged for row in state.cache.validations.values()]
    fitting = [
        one
        for one in (*known, *state.neighbours.judged)
        if one is not None and one.nodes.issuperset(nodes)
    ]
    return max(fitting, key=lambda one: one.at, default=None)


def check_decided(found: Judged | None, force: bool) -> Declined | None:
    """Why nodes are not taken yet: their last validation has failed, and nobody has said that they
    are wanted all the same.
    """
    if found is None or found.result != Approval.NOT_APPROVED.value or force:
        return None
    message = (
        f"The last validation of these nodes has failed ({found.report}): put right what its report"
        " shows and validate again, or say that they are wanted all the same (force)."
    )
    return Declined(409, "validation-failed", message)


def kept(found: Judged | None) -> tuple[str, str]:
    """What the row of a node keeps of it: the report and the result."""
    return ("", "") if found is None else (found.report, found.result)


def told(found: Judged | None) -> str:
    """The same for the event log."""
    if found is None:
        return "It was not validated before."
    return f"The last validation before ended with {found.result}: {found.report}."
