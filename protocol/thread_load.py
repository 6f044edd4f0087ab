"""How much processor time the threads of a transfer had to spare."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ThreadLoad:
    """Shares of a period, each the highest of any one thread."""

    busy_share: float = 0.0
    """It ran, or waited for a processor."""

    waiting_share: float = 0.0
    """It waited for a processor."""

    def highest(self, other: "ThreadLoad | None") -> "ThreadLoad":
        if other is None:
            return self
        return ThreadLoad(
            max(self.busy_share, other.busy_share), max(self.waiting_share, other.waiting_share)
        )
