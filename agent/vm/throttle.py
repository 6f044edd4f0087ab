"""CPU throttling of a guest by a duty cycle.

A guest step cannot be interrupted. Overruns and oversleeping are carried over to later periods, so
the long-run share is accurate to the microsecond.
"""

from agent.policies.interface import THROTTLE_MAX

PERIOD_S = 0.01
_GAP_MAX_S = 2 * PERIOD_S
"""Longer gaps are capped, since the guest may not have had the CPU during them."""


def withheld_share(throttle: float, processor_limit: int) -> float:
    """Return the share of the time for which a guest may not run.

    A migration's `throttle` takes its share of what the limit, a percentage, leaves.
    """
    if processor_limit == 100:
        return throttle
    return min(THROTTLE_MAX, 1 - (1 - throttle) * processor_limit / 100)


class CpuThrottle:
    """A credit-based gate that alternates between running the guest (open) and pausing it.

    While it is open, credit falls by the throttled share of the elapsed time. While it is closed,
    credit grows by the remaining share.
    """

    def __init__(self, now_ns: int) -> None:
        self.is_open = True
        self._last_ns = now_ns
        self._share = 0.0
        self._credit_s = 0.0
        self._credit_max_s = 0.0

    def advance(self, now_ns: int, share: float) -> float:
        """Advance to `now_ns`, with `share` of the guest's time throttled.

        Returns the seconds since the last call during which the guest was allowed to run.
        """
        elapsed_s = min((now_ns - self._last_ns) / 1e9, _GAP_MAX_S)
        self._last_ns = now_ns
        running_s = elapsed_s if self.is_open else 0.0
        if share != self._share:
            self._share, self._credit_max_s = share, share * (1 - share) * PERIOD_S
            self._credit_s = min(self._credit_s, self._credit_max_s)
        if not share:
            self.is_open, self._credit_s = True, 0.0
        elif self.is_open:
            self._credit_s -= elapsed_s * share
            self.is_open = self._credit_s > 0
        else:
            self._credit_s += elapsed_s * (1 - share)
            self.is_open = self._credit_s >= self._credit_max_s
        return running_s

    @property
    def opens_in_s(self) -> float:
        """Seconds until the gate opens, or 0 if it is open."""
        if self.is_open:
            return 0.0
        return (self._credit_max_s - self._credit_s) / (1 - self._share)
