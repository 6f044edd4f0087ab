"""Build a node's answers to validation requests.

A validation tries reservations on disks, so a disk that this node uses is refused whoever asks.
"""

from agent.validation.actions import TakeMeasure
from protocol.messages import Measure, Measured
from protocol.messages.validations import DiskSaid, Found, Trial, Tried

IN_USE = "This node uses the disk for its cluster."


def refused(action: TakeMeasure, trial: Trial) -> Tried | None:
    """The answer to a trial that is not even begun; None if it may be."""
    if trial.disk not in action.used:
        return None
    return Tried(trial.disk, trial.deed, DiskSaid.FAILED, reason=IN_USE)


def answer(order: Measure, found: Found) -> Measured:
    """Whoever asked finds his question by its number."""
    who = (order.cluster, order.term, order.incarnation, order.request)
    return Measured(*who, found)
