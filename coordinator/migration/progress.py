"""Estimates how much of a live migration is done."""

from protocol.messages import Progress
from protocol.names import Step

FIRST_ROUND_SHARE = 0.9
"""Nobody knows how many rounds follow the first, so they do not count."""

FRACTION_MAX = 0.99


def fraction_done(progress: Progress, has_first_round: bool) -> float:
    """Return the share that is done. A pure post-copy has no first round."""
    if progress.step is not Step.PULL:
        return FIRST_ROUND_SHARE * min(1.0, progress.pages_sent / max(1, progress.pages_total))
    before = FIRST_ROUND_SHARE if has_first_round else 0.0
    return before + (FRACTION_MAX - before) * progress.fetched_share
