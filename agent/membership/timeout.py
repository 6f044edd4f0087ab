"""A timeout that tolerates the process being frozen."""

from dataclasses import dataclass


@dataclass(slots=True)
class Patience:
    """A timeout that started at `since_s`.

    If it is first checked more than `slack_s` after its deadline, the process itself was frozen and
    the awaited input may be unread. The timeout then restarts instead of expiring.
    """

    since_s: float

    def is_over(self, end_s: float, now: float, slack_s: float) -> bool:
        if now <= end_s + slack_s:
            return now >= end_s
        self.since_s = now
        return False
