"""Tells a guest that cannot boot, and resets again and again, from one that reboots."""

import collections

RESETS_MIN = 8
WINDOW_MS = 5000
"""So many resets in so much running time are more than a guest that boots can make."""

LASTING_MS = 5000
"""How long that rate must last.

One reboot takes two resets, because the firmware restores itself and resets again. On a busy host
it can repeat that a dozen times or more, but only for a moment.
"""


class BootLoopDetector:
    def __init__(self) -> None:
        self._resets_ms: collections.deque[int] = collections.deque(maxlen=RESETS_MIN)
        self._frequent_since_ms: int | None = None

    def on_reset(self, ran_ms: int) -> bool:
        """Note a reset after this much running time. Return whether the guest is in a boot loop."""
        self._resets_ms.append(ran_ms)
        if len(self._resets_ms) < RESETS_MIN or ran_ms - self._resets_ms[0] >= WINDOW_MS:
            self._frequent_since_ms = None
            return False
        if self._frequent_since_ms is None:
            self._frequent_since_ms = ran_ms
        return ran_ms - self._frequent_since_ms >= LASTING_MS
