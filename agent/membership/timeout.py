"""A timeout that tolerates the process being frozen."""

from dataclasses import dataclass


@dataclass(slots=True)
class FreezeAwareTimeout:
    """A timeout that started at `since_s`.

    If it is first checked more than `slack_s` after its deadline, the process itself was frozen and
    the awaited input may be unread. The timeout then restarts instead of expiring.
    """

    since_s: float

    def has_expired(self, deadline_s: float, now: float, slack_s: float) -> bool:
        if now <= deadline_s + slack_s:
            return now >= deadline_s
        self.since_s = now
        return False
