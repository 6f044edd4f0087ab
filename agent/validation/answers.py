"""A node's replies to validation requests.

Validation changes reservations, so a disk that this node uses is never tested, whoever asks.
"""

from agent.validation.actions import TakeMeasure
from protocol.messages import Measure, Measured
from protocol.messages.validations import DiskSaid, Found, Trial, Tried

IN_USE = "This node's cluster is using the disk."


def refused(action: TakeMeasure, trial: Trial) -> Tried | None:
    """Return a failed result if the disk is in use, or None if the test may run."""
    if trial.disk not in action.used:
        return None
    return Tried(trial.disk, trial.deed, DiskSaid.FAILED, reason=IN_USE)


def answer(order: Measure, found: Found) -> Measured:
    """Build the reply, with the request's number so that the coordinator can match it."""
    who = (order.cluster, order.term, order.incarnation, order.request)
    return Measured(*who, found)
